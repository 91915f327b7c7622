# a disk copy from a node's most recent run is detected, because its log is too short
#
# n3's disk is copied while n3 runs, and n3 keeps writing. When the copy is restored, n3 increments its incarnation number
# as in any restart. But n1 knows how long n3's log was, and the restored log is shorter.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples w=3
    stored
snapshot-disk n3
put n1 cart/2 pears w=3
    stored
sleep 1s
kill n2 n3
roll-back-disk n3
start n3

# n3 started as incarnation 2, was refused, and is now incarnation 3.

incarnation n3
    3
evidence n3
    no, rolled-back

# n3 has lost the pears and n2 is down. The read must fail instead of reporting that the key does not exist.

get n3 cart/2
    unavailable, QUORUM_NOT_MET: 1 of 2 answered
start n2
get n3 cart/2
    pears
sleep 5s
evidence n3
    yes

# If the same copy is restored again, n3 starts as incarnation 2 again, which its peers know to be outdated.

kill n3
roll-back-disk n3
start n3
incarnation n3
    4
evidence n3
    no, rolled-back
