# two regions keep serving when they are cut off from each other, and both accept writes of sessions
#
# The second region is a separate cluster, 40 ms away. It replicates all keys, and serves reads from its own disks.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples
    stored
region us
get us1 cart/1
    apples

# Sessions are active-active: each region writes them locally. All other keys are written in their home region, the first
# one.

home session/ any
sleep 5s
put us2 session/ada signed-in
    stored
sleep 1s
get n3 session/ada
    signed-in

# The network between the regions is partitioned. Both regions keep serving.

partition n1 n2 n3 | us1 us2 us3
sleep 3s
put n1 cart/1 pears
    stored
put us1 cart/1 plums
    refused, HOME_AWAY: writes to this key must be executed in its home region, eu
get us1 cart/1
    apples
put n2 session/ada shopping
    stored
put us2 session/ada signed-out
    stored

# After the partition heals, both regions converge: on the home region's value of the cart, and on the last write of the
# session.

heal
sleep 10s
held cart/1
    n1: pears
    n2: pears
    n3: pears
    us1: pears
    us2: pears
    us3: pears
held session/ada
    n1: signed-out
    n2: signed-out
    n3: signed-out
    us1: signed-out
    us2: signed-out
    us3: signed-out
