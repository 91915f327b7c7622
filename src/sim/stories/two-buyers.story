# two buyers want the last apple, and one gets it
#
# Both buyers read the stock, and both see one apple. Their next request decides whether the shop sells it twice.

cluster 3 n=3 r=2 w=2 strict
put n1 stock/apples 1
    stored
both get n1 stock/apples | get n3 stock/apples
    n1: 1
    n3: 1

# Each buyer writes the remaining stock with a plain write. Both writes succeed, and one apple is sold to two buyers.

both put n1 stock/apples 0 | put n3 stock/apples 0
    n1: stored
    n3: stored

# Now they use compare-and-set: write only if the stock is still 1. The owners of the key vote (Paxos), and only one buyer
# can win.

put n2 stock/apples 1
    stored
both cas n1 stock/apples 1 0 | cas n3 stock/apples 1 0
    n1: refused: the key holds 0
    n3: stored

# An atomic decrement is simpler: subtract one, unless the stock would fall below zero.

add n2 stock/apples 1
    1
both add n1 stock/apples -1 least=0 | add n3 stock/apples -1 least=0
    n1: 0
    n3: refused: the result would be -1
get n2 stock/apples
    0

# A client that needs several requests takes a lock first. The lock expires automatically, in case its holder dies.

both lock n1 lock/apples ada | lock n3 lock/apples linus
    n1: ada holds the lock
    n3: refused: ada holds the lock

# With one owner left there is no majority, so atomic updates are refused.

kill n1 n2
sleep 1s
add n3 stock/apples 1
    refused, QUORUM_NOT_MET: no quorum: 2 replicas of the key must be up (n1, n2, n3; down: n1, n2); nothing was changed
