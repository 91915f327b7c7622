# while an owner is down, another node keeps its writes as hints, and delivers them once it is back
#
# Two of three owners are enough for a write, so the client notices nothing. One of these two owners stores a hint on its
# disk: the write that the third owner has missed (hinted handoff, §4.6 of the Dynamo paper).

cluster 3 n=3 r=2 w=2 strict
kill n3
sleep 1s
put n1 cart/1 apples
    stored
sleep 1s
hints
    n1 has 1 hint for n3
held cart/1
    n1: apples
    n2: apples
    n3: (down)

# The node that keeps the hint may crash too: the hint is on disk, so it survives.

kill n1
start n1
hints
    n1 has 1 hint for n3

start n3
sleep 5s
held cart/1
    n1: apples
    n2: apples
    n3: apples
hints
    none
