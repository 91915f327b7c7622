# a read that finds an intent looks up the transaction record, and never waits for the transaction
#
# Each message is shown when it is sent, and waits until the story delivers or drops it. The rules (T6, …) are those of
# docs/internals/consensus.md.

cluster 4 n=3 r=2 w=2 strict
add n1 alice 100
    100
add n1 bob 100
    100
intercept

# The intents reach both peers. Their replies are still on the way, so n1 has not committed.

transfer n1 alice bob 30
    n1 → n2: fast accept alice = intent(100, 70) at t1, bob = intent(100, 130) at t1
    n1 → n4: fast accept alice = intent(100, 70) at t1, bob = intent(100, 130) at t1
deliver n1 n2
    n2 → n1: accepted
deliver n1 n4
    n4 → n1: accepted

# A read finds the intent on two replicas. The intent names its ledger, so n2 looks there for the outcome.

get n2 alice
    n2 → n4: which version?
deliver n2 n4
    n4 → n2: has t1
deliver n4 n2
    n2 → n4: read ledger(n1)

# The ledger has no record of t1. Either the transaction has not committed, or it has finished and its record is removed (T5).
# In the second case the intent has been replaced, so n2 reads the key again (T6).

deliver n2 n4
    n4 → n2: has nothing
deliver n4 n2
    n2 → n4: read alice

# The intent is still there. So the transaction had not committed when n2 read the ledger, and the before-image is right.

deliver n2 n4
    n4 → n2: has alice = intent(100, 70) at t1
deliver n4 n2
    n2 → client: 100

# The read has not disturbed the transaction, which now commits.

stabilize
    n1 → n2: fast accept ledger(n1) = [t1 committed] at t2
    n1 → n4: fast accept ledger(n1) = [t1 committed] at t2
    n2 → n1: accepted
    n4 → n1: accepted
    n1 → client: 70 and 130

# The next read finds an intent too. This time the ledger shows the commit, so it returns the after-image.

get n2 bob
    n2 → n1: which version?
stabilize
    n1 → n2: has t1
    n2 → n4: read ledger(n1)
    n4 → n2: has ledger(n1) = [t1 committed] at t2
    n2 → client: 130
release
