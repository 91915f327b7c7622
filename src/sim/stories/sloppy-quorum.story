# with two of three owners down, fallback nodes accept writes, which a later read may miss
#
# The cluster has five nodes. When an owner is down, the next node in the key's preference list takes its place. It stores
# the write as a durable hint, which counts toward W (always writable, §4.6 of the Dynamo paper).

cluster 5 n=3 r=2 w=2 sloppy
owners cart/1
    n3 n4 n5, then n2 n1
kill n3 n4
sleep 1s

put n1 cart/1 apples
    stored
sleep 1s
held cart/1
    n1: -
    n2: -
    n3: (down)
    n4: (down)
    n5: apples
hints
    n1 has 1 hint for n4
    n2 has 1 hint for n3
get n2 cart/1
    apples

# The last owner goes down too, and the fallbacks alone still serve the read.

kill n5
sleep 1s
get n2 cart/1
    apples

# The owners are back, the hints are delivered, and only the owners hold the key.

start n3 n4 n5
sleep 10s
held cart/1
    n1: -
    n2: -
    n3: apples
    n4: apples
    n5: apples
hints
    none

# The cost: a read and a write need not meet. During a partition, the two fallbacks acknowledge a write on their own. The
# owners know nothing of it, so a later read returns the old value.

partition n1 n2 | n3 n4 n5
sleep 10s
put n1 cart/1 pears
    stored
get n3 cart/1
    apples

# The write is not lost. Once the hints are delivered, every read returns it.

heal
sleep 10s
get n3 cart/1
    pears
