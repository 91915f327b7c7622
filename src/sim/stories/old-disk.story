# a node that comes back with an old disk is detected, and its "not found" does not count toward a read quorum
#
# The copy of n3's disk was made before the pears were written. The peers remember the latest incarnation of n3, and
# refuse an outdated incarnation. n3 then continues under a new identity, and knows that it has lost data.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples w=3
    stored
kill n3
snapshot-disk n3
start n3
incarnation n3
    2
put n1 cart/2 pears w=3
    stored
kill n2 n3
roll-back-disk n3
start n3

# By its disk alone, n3 would have been incarnation 2 again.

incarnation n3
    3
evidence n3
    no, rolled-back

# The read must not report that the key does not exist: n1 has the pears, and the reply of n3 does not count.

get n1 cart/2
    unavailable, QUORUM_NOT_MET: 1 of 2 answered
get n3 cart/2
    unavailable, QUORUM_NOT_MET: 1 of 2 answered
start n2
get n3 cart/2
    pears

# After an ordinary restart, the peers accept n3 without objection.

kill n3
start n3
incarnation n3
    4
put n3 cart/3 plums w=3
    stored
