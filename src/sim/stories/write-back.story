# once a read has returned a value, no later read returns an older value
#
# A coordinator that is not an owner crashes when only one of three owners has received its write. The write was never
# acknowledged, so a read may return the old or the new value. But once a read has returned the new value, no later read
# may return the old value. The quorum is sloppy, so that the write starts although its coordinator reaches only one owner.

cluster 5 n=3 r=2 w=2 sloppy
owners cart/1
    n3 n4 n5, then n2 n1
put n1 cart/1 apples
    stored
sleep 1s
partition n1 | n4 n5
begin-put n1 cart/1 pears
sleep 50ms
kill n1
heal
sleep 500ms
held cart/1
    n1: (down)
    n2: -
    n3: pears
    n4: apples
    n5: apples

# The read finds that only one owner has the new value, and writes it back to a second owner before it replies.

get n3 cart/1
    pears
count n3 reads.written-back
    1

# Now the first of these two owners may fail: the next read finds the value on the second.

kill n3
sleep 1s
get n4 cart/1
    pears
get n5 cart/1
    pears
get n2 cart/1
    pears
