# two nodes increment one key at the same time, and neither increment is lost
#
# Each message is shown when it is sent, and waits until the story delivers or drops it. Ballots are named t1, t2, and so on.
# The rules (F3, …) are those of docs/internals/consensus.md.

cluster 3 n=3 r=2 w=2 strict
add n1 visits 10
    10
intercept

# Both nodes take the fast path. Each builds on its own copy, promises the ballot to itself (F2), and proposes 11.

add n1 visits 1
    n1 → n2: fast accept visits = 11 at t1
    n1 → n3: fast accept visits = 11 at t1
add n3 visits 1
    n3 → n1: fast accept visits = 11 at t2
    n3 → n2: fast accept visits = 11 at t2

# The proposal of n1 reaches n2 first. That of n3 has the higher ballot, but is built on a version that n2 has replaced (F3).

deliver n1 n2
    n2 → n1: accepted
deliver n3 n2
    n2 → n3: nack

# n1 now stores its version too (F4). Two of three replicas hold it, so it is chosen.

deliver n2 n1
    n1 → client: 11

# Each proposer refuses the other: n3 because of its own promise, and n1 because it holds a later version than the base.

deliver n1 n3
    n3 → n1: nack
deliver n3 n1
    n1 → n3: nack
deliver n3 n1

# n3 has lost. It takes the key's lease, so that the two nodes do not keep preempting each other, and starts a full round.

deliver n2 n3
deliver n1 n3
    n3 → n1: take lease
deliver n3 n1
    n1 → n3: lease granted
deliver n1 n3
    n3 → n1: prepare visits at t3
    n3 → n2: prepare visits at t3

# Prepare: the promises of n3 and n2 are a quorum, and the highest version among them is the base (P1). Its history does not
# contain t2, so the first attempt has had no effect, and n3 applies the increment again (P4).

drop n3 n1
deliver n3 n2
    n2 → n3: promised; has visits = 11 at t1
deliver n2 n3
    n3 → n1: accept visits = 12 at t3
    n3 → n2: accept visits = 12 at t3

# Accept: n3 answers once two replicas hold the result (P2).

stabilize
    n1 → n3: accepted
    n2 → n3: accepted
    n3 → n1: release lease
    n3 → client: 12
    n1 → n3: lease released
held visits
    n1: 12
    n2: 12
    n3: 12
release
