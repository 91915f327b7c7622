# a node never retries a failed fsync
#
# After a failed fsync, the page cache shows data that is not on the disk (Rebello et al. 2020). The node refuses the
# write and exits. After its restart it trusts only data that is on the disk.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples w=3
    stored
disk n3 syncs-fail
put n1 cart/1 pears w=3
    unknown, QUORUM_NOT_MET: 2 of 3 acknowledged
sleep 1s
running
    n1 n2

# The other two replicas have the write, and a hint waits for the third replica.

get n1 cart/1
    pears
hints
    n1 has 1 hint for n3
disk n3 well
start n3
sleep 10s
held cart/1
    n1: pears
    n2: pears
    n3: pears
