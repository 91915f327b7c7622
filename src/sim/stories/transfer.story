# a transfer writes an intent to both keys, and commits with one write to its transaction record
#
# This is two-phase commit. Three healthy nodes would commit directly, so the cluster has four. Each message is shown when it
# is sent, and waits until the story delivers or drops it. The rules (T1, …) are those of docs/internals/consensus.md.

cluster 4 n=3 r=2 w=2 strict
owners alice
    n1 n4 n2, then n3
owners bob
    n2 n1 n4, then n3
add n1 alice 100
    100
add n1 bob 100
    100
intercept

# Phase 1: n1 proposes an intent for each key (T1). An intent holds the value before and after the transaction. The ballot,
# t1, is also the transaction's id.

transfer n1 alice bob 30
    n1 → n2: fast accept alice = intent(100, 70) at t1, bob = intent(100, 130) at t1
    n1 → n4: fast accept alice = intent(100, 70) at t1, bob = intent(100, 130) at t1
deliver n1 n2
    n2 → n1: accepted
deliver n1 n4
    n4 → n1: accepted

# Phase 2: with one acceptance and its own copy, n1 knows that both intents are chosen. It proposes the transaction record
# (T2). That record is stored in a ledger: a key of n1's own, which is replicated like any other.

deliver n2 n1
    n1 → n2: fast accept ledger(n1) = [t1 committed] at t2
    n1 → n4: fast accept ledger(n1) = [t1 committed] at t2
deliver n4 n1
deliver n1 n2
    n2 → n1: accepted

# The transaction is committed once two replicas hold its record. The client has waited for two round trips.

deliver n2 n1
    n1 → client: 70 and 130
stabilize
    n4 → n1: accepted

# The keys still hold intents. The record makes both after-images valid at once.

held alice
    n1: intent(100, 70)
    n2: intent(100, 70)
    n3: -
    n4: intent(100, 70)
held bob
    n1: intent(100, 130)
    n2: intent(100, 130)
    n3: -
    n4: intent(100, 130)

# In the background, n1 replaces the intents with their after-images.

sleep 20ms
    n1 → n2: fast accept alice = 70 at t3, bob = 130 at t3
    n1 → n4: fast accept alice = 70 at t3, bob = 130 at t3
stabilize
    n2 → n1: accepted
    n4 → n1: accepted
held alice
    n1: 70
    n2: 70
    n3: -
    n4: 70

# No intent needs the record any more, so n1 removes it (T5).

sleep 1s
    n1 → n2: fast accept ledger(n1) = [] at t4
    n1 → n4: fast accept ledger(n1) = [] at t4
stabilize
    n2 → n1: accepted
    n4 → n1: accepted
release
