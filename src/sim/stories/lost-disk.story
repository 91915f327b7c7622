# a node that comes back with an empty disk is not mistaken for a new node
#
# An empty disk looks like a first start. But the peers remember the node, and know that it has acknowledged writes that
# this disk does not hold.

cluster 3 n=3 r=2 w=2 strict
put n1 cart/1 apples w=3
    stored
kill n2 n3
replace-disk n3
start n3
incarnation n3
    2
evidence n3
    no, lost

# Peers may remember different incarnations: n2 is down while n1 sees two more incarnations of n3. When n3 comes back with
# another empty disk, it first skips past the incarnation that n2 knows, and then past the incarnation that n1 knows.

kill n3
start n3
incarnation n3
    3
kill n1 n3
replace-disk n3
start n2
start n3
incarnation n3
    2
start n1
incarnation n3
    4

get n2 cart/1
    apples
put n3 cart/1 pears w=3
    stored
get n1 cart/1
    pears
