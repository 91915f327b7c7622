# the coordinator of a transfer dies before its commit, and the next update aborts the transfer
#
# Each message is shown when it is sent, and waits until the story delivers or drops it. The rules (T3, …) are those of
# docs/internals/consensus.md.

cluster 4 n=3 r=2 w=2 strict
add n1 alice 100
    100
add n1 bob 100
    100
intercept

# Both intents are chosen. But n1 dies before any replica has received the transaction record.

transfer n1 alice bob 30
    n1 → n2: fast accept alice = intent(100, 70) at t1, bob = intent(100, 130) at t1
    n1 → n4: fast accept alice = intent(100, 70) at t1, bob = intent(100, 130) at t1
deliver n1 n2
    n2 → n1: accepted
deliver n1 n4
    n4 → n1: accepted
deliver n2 n1
    n1 → n2: fast accept ledger(n1) = [t1 committed] at t2
    n1 → n4: fast accept ledger(n1) = [t1 committed] at t2
kill n1
    n1 → client: no answer: n1 died
sleep 1s
held alice
    n1: (down)
    n2: intent(100, 70)
    n3: -
    n4: intent(100, 70)

# A deposit finds the intent as its base. It cannot simply use the before-image: n1 may only be slow, and may still commit.
# So n2 polls the ledger for a moment, marks the transaction as aborted there, and only then adds to the before-image (T3).

add n2 alice 5
    n2 → n4: prepare alice at t3
stabilize
    n4 → n2: promised; has alice = intent(100, 70) at t1
    n2 → n4: read ledger(n1)
    n4 → n2: has nothing
    n2 → n4: read ledger(n1)
    n4 → n2: has nothing
    n2 → n4: read ledger(n1)
    n4 → n2: has nothing
    n2 → n4: fast accept ledger(n1) = [t1 aborted] at t4
    n4 → n2: accepted
    n2 → n4: accept alice = 105 at t3
    n4 → n2: accepted
    n2 → client: 105

# The intent on bob is still there. It names the same record, so no part of the transfer can ever appear (T6).

held bob
    n1: (down)
    n2: intent(100, 130)
    n3: -
    n4: intent(100, 130)
get n4 bob
    n4 → n2: which version?
stabilize
    n2 → n4: has t1
    n4 → n2: read ledger(n1)
    n2 → n4: has ledger(n1) = [t1 aborted] at t4
    n4 → n2: read bob
    n2 → n4: has bob = intent(100, 130) at t1
    n4 → client: 100
release
