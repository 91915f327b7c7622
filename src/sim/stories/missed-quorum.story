# a write that misses its quorum has an unknown outcome, and may still take effect
#
# Only one of three nodes is up. It stores the write, reports too few acknowledgements, and cannot undo it: a write on one
# disk may still reach the other replicas. A client that needs to know the outcome must read the key, or write again. A strict quorum
# would refuse this write, and leaves an unknown outcome only if replicas fail between its two round trips.

cluster 3 n=3 r=2 w=2 sloppy
kill n2 n3
sleep 1s
put n1 cart/1 apples
    unknown, QUORUM_NOT_MET: 1 of 2 acknowledged
get n1 cart/1
    unavailable, QUORUM_NOT_MET: 1 of 2 answered

start n2 n3
sleep 5s
get n2 cart/1
    apples

# A node with a full disk does not acknowledge a write either, and W = 3 needs that node.

disk n3 full
put n1 cart/2 pears w=3
    unknown, DISK_FULL: 2 of 3 acknowledged
health n3
    DISK_FULL
disk n3 well
put n1 cart/2 pears w=3
    stored

# The node reports a full disk until it has had free space for some seconds.

sleep 10s
health n3
    ok
