/** Runs Paxos rounds for one batch of updates. If the keys are contended, it acquires a lease first. It backs off after failed rounds. */

import { sleep } from '../../ports/clock.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { Batch } from './key-queues.ts';
import type { Leases } from './key-leases.ts';
import { recordsOf, type PendingUpdate } from './pending-update.ts';
import { Round, type RoundEnd, type RoundOptions } from './round.ts';

/** The number of consecutive failures before backoff starts. Until then, waiting for the lease provides enough delay. */
const failuresWithoutPause = 2;

/**
 * Runs rounds until the batch succeeds or fails, then releases the batch. Updates that are still pending return to their queues. Never
 * rejects.
 */
export async function runRounds(batch: Batch<PendingUpdate>, options: RoundOptions): Promise<void> {
  const { nodeContext } = options.phases();
  const { clock } = nodeContext;
  const records = recordsOf(batch.pending);
  let leases: Leases | undefined;
  const onKept = (): void => batch.onLong();
  let untilMs = 0;
  if (records.some(options.leases.isContended) && !batch.pending.some(isUrgent)) {
    await options.leases.take(records, (leases = new Map()), onKept);
    batch.addQueued();
    // Leases on several records last for one round only, since other nodes may be waiting for any of them.
    if (records.length === 1) untilMs = clock.monotonicNow() + replicaLimits.leaseRoundsMs;
  }
  let end: RoundEnd;
  for (;;) {
    end = isClockUnchecked(options) ? 'failed' : await new Round(options, batch).run();
    if (end === 'done') batch.onDone();
    else for (const change of batch.pending) change.needsPrepare = true;
    if (end === 'failed' || batch.isFree) break;
    if (end === 'unfinished') {
      // The update function is slow, so lock other nodes out of the batch's records. The first `take` acquires the leases. The second
      // extends them, since an extended lease lasts longer than a new one.
      for (const key of records) options.leases.note(key);
      await options.leases.take(records, (leases ??= new Map()), onKept);
      await options.leases.take(records, leases, onKept);
    } else if (end === 'done') {
      // While the lease lasts, run further rounds for newly queued updates. These rounds can use the fast path, which has no separate
      // prepare phase.
      const hasLease = untilMs > 0 && clock.monotonicNow() < untilMs;
      if (!hasLease || batch.pending.length > 0 || !batch.addQueued()) break;
    }
  }
  if (leases !== undefined) for (const release of leases.values()) release();
  if (end === 'failed') await pause(batch.pending, nodeContext);
  batch.end();
}

/**
 * True if this node has not yet checked its clock against a peer's clock. It must not propose until then, because a ballot from a wrong
 * clock would block later writes.
 */
function isClockUnchecked({ phases }: RoundOptions): boolean {
  const { nodeContext, needed } = phases();
  return !nodeContext.nodeClock.hasHeardPeer && needed.toPrepare > 1;
}

/** Sleeps with randomised exponential backoff, so that competing proposers can finish. */
async function pause(
  failed: readonly PendingUpdate[],
  { clock, random, observer }: NodeContext,
): Promise<void> {
  const transactions = failed.filter(({ isOfSeveral }) => isOfSeveral).length;
  if (transactions > 0) observer.count('steps.repeated', transactions);
  const failures = Math.max(...failed.map((change) => change.failures++)) - failuresWithoutPause;
  if (failures < 0) return;
  const { proposerBackoffMsMin, proposerBackoffMsMax } = replicaLimits;
  const longestMs = Math.min(
    proposerBackoffMsMax,
    proposerBackoffMsMin * 2 ** (failed.some(isUrgent) ? 0 : failures),
  );
  await sleep(clock, 1 + random.below(longestMs));
}

/**
 * True if the update's last attempt may have been chosen. The update must then retry soon to learn the outcome, because a key remembers
 * only a few recent versions (rule P4 in docs/internals/consensus.md).
 */
function isUrgent({ attempts }: PendingUpdate): boolean {
  return attempts.at(-1)?.isRefused === false;
}
