# a strict write asks for the key's timestamp, and then writes above it
#
# After "intercept", each message is shown when it is sent, and waits until the story delivers or drops it. Timestamps are
# named t1, t2, and so on. The rules (Q1, …) are those of docs/internals/consensus.md.

cluster 3 n=3 r=2 w=2 strict
intercept

# First round trip: n1 asks two replicas for their version (Q1). It is a replica itself, so it needs one message.

put n1 cart/1 apples
    n1 → n3: which version?
deliver n1 n3
    n3 → n1: has nothing

# Second round trip: n1 gives the write a timestamp above both answers, and sends it to all replicas.

deliver n3 n1
    n1 → n2: write cart/1 = apples at t1
    n1 → n3: write cart/1 = apples at t1

# The write to n3 is lost. The copies on n1 and n2 are a quorum, so the client gets its reply.

drop n1 n3
deliver n1 n2
    n2 → n1: stored
deliver n2 n1
    n1 → client: stored
held cart/1
    n1: apples
    n2: apples
    n3: -

# The next write goes through n3, which has not stored t1. If its clock were behind, it could choose an earlier timestamp,
# and the write would be acknowledged and lost. But any two replicas include one that has t1.

put n3 cart/1 pears
    n3 → n2: which version?
deliver n3 n2
    n2 → n3: has t1
deliver n2 n3
    n3 → n1: write cart/1 = pears at t2
    n3 → n2: write cart/1 = pears at t2

# "stabilize" delivers all remaining messages, oldest first.

stabilize
    n1 → n3: stored
    n2 → n3: stored
    n3 → client: stored
held cart/1
    n1: pears
    n2: pears
    n3: pears
release
