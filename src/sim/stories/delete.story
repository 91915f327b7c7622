# a deleted key does not come back through a replica that missed the delete
#
# A delete is a write: it stores a tombstone with a later timestamp than the value. When replicas merge their versions,
# the tombstone wins over the old value.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples
    stored
sleep 1s
kill n3
sleep 1s
delete n1 cart/1
    stored
held cart/1
    n1: tombstone
    n2: tombstone
    n3: (down)

# The old value is still on the disk of the node that was down, and a client reads through that node immediately.

start n3
get n3 cart/1
    nothing
sleep 5s
held cart/1
    n1: tombstone
    n2: tombstone
    n3: tombstone

# The value does not come back after a power loss of all nodes either.

power-loss lose
start all
get n3 cart/1
    nothing
