# under a strict quorum, a hint does not count in place of an owner
#
# The same five nodes, with the same two owners down. A strict quorum counts only owners, because a read from the owners
# would miss a write that only fallbacks have. Hints are still stored, so the write may take effect later.

cluster 5 n=3 r=2 w=2 strict
owners cart/1
    n3 n4 n5, then n2 n1
put n1 cart/1 apples
    stored
sleep 1s
kill n3 n4
sleep 1s

put n1 cart/1 pears
    unknown, QUORUM_NOT_MET: 1 of 2 acknowledged
get n1 cart/1
    unavailable, QUORUM_NOT_MET: 1 of 2 answered
sleep 1s
hints
    n1 has 1 hint for n4
    n2 has 1 hint for n3

start n3 n4
sleep 10s
get n1 cart/1
    pears
held cart/1
    n1: -
    n2: -
    n3: pears
    n4: pears
    n5: pears
