# under a strict quorum, a hint does not count in place of an owner
#
# The same five nodes, with the same two owners down. A strict quorum counts only owners, because a read from the owners
# would miss a write that only fallbacks have. The write first asks two owners for the key's timestamp, so it is refused,
# and changes nothing.

cluster 5 n=3 r=2 w=2 strict
owners cart/1
    n3 n4 n5, then n2 n1
put n1 cart/1 apples
    stored
sleep 1s
kill n3 n4
sleep 1s

put n1 cart/1 pears
    refused, QUORUM_NOT_MET: too few replicas reported the key's latest version (no answer from n3, n4); nothing was changed. Try again when more nodes are up.
get n1 cart/1
    unavailable, QUORUM_NOT_MET: 1 of 2 answered
sleep 1s
hints
    none

start n3 n4
sleep 10s
get n1 cart/1
    apples
held cart/1
    n1: -
    n2: -
    n3: apples
    n4: apples
    n5: apples
