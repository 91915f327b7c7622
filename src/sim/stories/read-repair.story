# a read that finds a stale replica repairs it
#
# A replica misses a write, and the node that keeps the hint for it dies. So hinted handoff cannot help.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples w=3
    stored
partition n3 | n1 n2
put n1 cart/1 pears
    stored
kill n1
heal
held cart/1
    n1: (down)
    n2: pears
    n3: apples

# The read compares the versions of n2 and n3. It returns the newer one, and sends that to the stale replica. This is read
# repair. Keys that nobody reads are repaired later, by anti-entropy.

get n2 cart/1
    pears
held cart/1
    n1: (down)
    n2: pears
    n3: pears
