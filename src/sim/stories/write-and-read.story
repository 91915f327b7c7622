# any node takes a write, and any other node can read it
#
# There are three nodes, and every key has three owners (replicas). Two of them must acknowledge a write before the client
# gets "stored", and a read asks two. Any two such quorums have at least one node in common.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples
    stored
get n3 cart/1
    apples

# W only determines when the client gets its reply. The third owner still receives the write.

sleep 1s
held cart/1
    n1: apples
    n2: apples
    n3: apples

# The last write wins, whichever node it is sent to.

put n2 cart/1 pears
    stored
get n1 cart/1
    pears
get n2 cart/2
    nothing
