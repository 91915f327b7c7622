# two buyers want the last apple, and one gets it
#
# Both look, and both see one apple. What they do next decides whether the shop sells it twice.

cluster 3 n=3 r=2 w=2
put n1 stock/apples 1
    stored
both get n1 stock/apples | get n3 stock/apples
    n1: 1
    n3: 1

# Each writes what is left after its purchase. Both are told that this is stored, and one apple was sold to two buyers.

both put n1 stock/apples 0 | put n3 stock/apples 0
    n1: stored
    n3: stored

# Now they write only if one apple is still there. The owners of the key vote, and a majority can agree on one buyer alone.

put n2 stock/apples 1
    stored
both cas n1 stock/apples 1 0 | cas n3 stock/apples 1 0
    n1: refused: there is 0
    n3: stored

# It is shorter to take one away, unless less than nothing would be left.

add n2 stock/apples 1
    1
both add n1 stock/apples -1 least=0 | add n3 stock/apples -1 least=0
    n1: 0
    n3: refused: -1 would be left
get n2 stock/apples
    0

# Who needs more time than one step takes a lock first. It ends by itself, should its holder die.

both lock n1 lock/apples ada | lock n3 lock/apples linus
    n1: refused: linus has it
    n3: linus has it

# With one owner left there is no majority. So nobody is told that the apple is theirs.

kill n1 n2
sleep 1s
add n3 stock/apples 1
    refused, QUORUM_NOT_MET: 2 owners of the key must be up to agree (n1, n2, n3; down: n1, n2); nothing was changed
