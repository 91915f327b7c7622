# both sides of a network partition accept writes, and converge after it heals
#
# These writes use W = 1, so even an isolated node may acknowledge them. That is a choice per request, and it means that
# the two sides may differ for as long as the partition lasts.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples
    stored
partition n1 | n2 n3
sleep 3s

put n1 cart/1 pears w=1
    stored
put n2 cart/1 plums w=1
    stored
sleep 1s
held cart/1
    n1: pears
    n2: plums
    n3: plums
get n1 cart/1 r=1
    pears
get n3 cart/1 r=1
    plums

# With W = 2 the isolated node cannot learn the key's timestamp from a quorum, so it refuses the write. The other side has its
# quorum.

put n1 cart/2 lonely
    refused, QUORUM_NOT_MET: too few replicas reported the key's latest version (no answer from n2, n3); nothing was changed. Try again when more nodes are up.
put n3 cart/2 together
    stored
get n1 cart/2
    unavailable, QUORUM_NOT_MET: 1 of 2 answered
get n3 cart/2
    together

# When the partition heals, the hints are delivered, and all replicas converge on the last write of each key.

heal
sleep 15s
held cart/1
    n1: plums
    n2: plums
    n3: plums
held cart/2
    n1: together
    n2: together
    n3: together
hints
    none
