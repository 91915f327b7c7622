/** Runs Paxos rounds for one batch of updates. If the keys are contended, it acquires a lease first. It backs off after failed rounds. */

import type { NodeId } from '../../core/config.ts';
import { countJointly } from '../../core/ring/quorum.ts';
import { sleep } from '../../ports/clock.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { Batch } from './key-queues.ts';
import type { Lease } from '../consensus/key-leases.ts';
import {
  collectRecordKeys,
  enterPhase,
  type NamedKey,
  type PendingUpdate,
} from '../consensus/pending-update.ts';
import { extraRoundMs } from '../quorum/quorum-sizes.ts';
import { Round, type RoundDependencies } from './round.ts';
import type { RoundResult, RoundOptions } from '../consensus/round-types.ts';
import { refuseIfUpdatedElsewhere, refuseYielding, yields } from './yielding-updates.ts';

/** The number of consecutive failures before backoff starts. Until then, waiting for the lease provides enough delay. */
const failuresBeforeBackoff = 2;
/** See `#skipsLeases`. */
const failuresBeforeLease = 3;

/** Runs rounds until the batch succeeds or fails, then releases the batch. Updates that are still pending return to their queues. */
export class BatchRounds {
  readonly #batch: Batch<PendingUpdate>;
  readonly #options: RoundDependencies;
  readonly #recordKeys: readonly NamedKey[];
  #leases: readonly Lease[] | undefined;
  /** The monotonic time until which the lease may be used for further rounds; 0 if it may not. */
  #leaseUntilMs = 0;
  #rerunCount = 0;
  #endedRoundCount = 0;

  constructor(batch: Batch<PendingUpdate>, options: RoundDependencies) {
    this.#batch = batch;
    this.#options = options;
    this.#recordKeys = collectRecordKeys(batch.pending);
  }

  start(): void {
    const isContended = this.#recordKeys.some(this.#options.leases.isContended);
    const { pending } = this.#batch;
    // The other updates form new batches, without the records of the refused ones.
    if (
      isContended
        ? refuseYielding(pending)
        : refuseIfUpdatedElsewhere(pending, this.#options.phases().nodeContext)
    )
      return this.#finish();
    if (isContended && !pending.some((update) => this.#skipsLeases(update))) void this.#startWithLeases();
    else this.#startRound();
  }

  /**
   * An update that may be chosen does not wait, unless it keeps failing while a replica is silent. Its prepares may then be preempting the
   * recovery of a direct commit, which it needs itself.
   */
  #skipsLeases(update: PendingUpdate): boolean {
    if (!mayBeChosen(update)) return false;
    const { replicaSetOf } = this.#options;
    return (
      update.failureCount < failuresBeforeLease ||
      update.records.every(({ token }) => replicaSetOf(token).replicaIds.every(this.#isAnswering))
    );
  }

  readonly #isAnswering = (id: NodeId): boolean => {
    const { config, isUp, silentMs } = this.#options.phases().nodeContext;
    return id === config.id || (isUp(id) && silentMs(id) < replicaLimits.keyLeaseMsMax);
  };

  async #startWithLeases(): Promise<void> {
    await this.#acquireLeases();
    this.#batch.addQueued();
    // Leases on several records admit no updates after the first round, since other nodes may be waiting for any of them.
    if (this.#recordKeys.length === 1) this.#leaseUntilMs = this.#nowMs + replicaLimits.leaseReuseMs;
    this.#startRound();
  }

  /** A round on thousands of records outlasts a lease, and the timeouts of the updates that wait for it. */
  async #extendWideRound(): Promise<void> {
    const { clock } = this.#options.phases().nodeContext;
    const { keyLeaseMsMax } = replicaLimits;
    const untilMs = this.#nowMs + extraRoundMs(this.#recordKeys.length) - keyLeaseMsMax / 2;
    for (const count = this.#endedRoundCount; count === this.#endedRoundCount && this.#nowMs < untilMs;) {
      this.#options.leases.extend(this.#leases ?? []);
      this.#batch.onRoundDone();
      await sleep(clock, keyLeaseMsMax);
    }
  }

  /**
   * Marks the records as contended that this replica has promised to another node, and returns whether a lease must now be taken. A prepare
   * would preempt that node's round even if it holds the lease, so an occasional writer could starve a long round.
   */
  #detectRival(): boolean {
    if (this.#leases !== undefined) return false;
    const { phases, leases, actor } = this.#options;
    const { promises } = phases().nodeContext.replica;
    const rivalKeys = this.#recordKeys.filter(
      (key) => (promises.promisedBallot(key)?.actor ?? actor) !== actor,
    );
    for (const key of rivalKeys) leases.markContended(key);
    return rivalKeys.length > 0;
  }

  #startRound(): void {
    if (isClockUnchecked(this.#options)) return this.#onRoundEnd('failed');
    if (extraRoundMs(this.#recordKeys.length) > replicaLimits.keyLeaseMsMax / 2) void this.#extendWideRound();
    // The next holder's prepare takes as long as the commit, so it may start meanwhile.
    const onLastWrite = this.#leases && (() => this.#releaseLeases());
    void new Round(this.#options, this.#batch, onLastWrite).start((result) => this.#onRoundEnd(result));
  }

  #onRoundEnd(result: RoundResult): void {
    const batch = this.#batch;
    this.#endedRoundCount++;
    if (result === 'done') batch.onRoundDone();
    else for (const update of batch.pending) update.needsPrepare = true;
    if (result === 'failed') this.#recordFailedRound();
    if (result === 'needs prepare' && !batch.isUnlocked && this.#detectRival()) return this.start();
    if (result !== 'failed' && !batch.isUnlocked) {
      // Resuming takes further leases, which a rerun must not wait for (J3).
      if (result === 'unfinished' && this.#rerunCount === 0 && !refuseYielding(batch.pending))
        return void this.#resumeWithLeases();
      if (result === 'needs prepare' || this.#addQueuedUnderLease()) return this.#startRound();
    }
    if (this.#canRerunUnderLeases(result)) return this.#rerun();
    this.#releaseLeases();
    if (result === 'failed') void this.#backOffAndFinish();
    else this.#finish();
  }

  /** A round fails because of other proposers, unless too few replicas answer. */
  #recordFailedRound(): void {
    const { nodeContext } = this.#options.phases();
    const isResponsive = (id: NodeId): boolean =>
      nodeContext.isUp(id) && !nodeContext.suspicion.isSuspect(id);
    for (const update of this.#batch.pending) {
      update.request.timeline?.discardRound(
        this.#hasQuorum(update.records, isResponsive) ? 'contention' : 'replicas',
      );
      update.onRoundFailed();
    }
  }

  /** Whether each record has a quorum of replicas that satisfy `counts`. */
  #hasQuorum(records: readonly NamedKey[], counts: (id: NodeId) => boolean): boolean {
    const { prepare, accept } = this.#options.phases().quorums;
    const required = Math.max(prepare, accept);
    return records.every(({ token }) => countJointly(this.#options.replicaSetOf(token), counts) >= required);
  }

  #finish(): void {
    enterPhase(this.#batch.pending, 'key-queue');
    this.#batch.finish();
  }

  /**
   * Whether the pending updates may run again before the leases are released (J3). Which keys they have discovered depends on the leased
   * records, so after another node's round they would discover other keys, and might never finish.
   */
  #canRerunUnderLeases(result: RoundResult): boolean {
    // A discovered key has no lease, so a round can fail just because another node is resolving an intent on that key.
    if (result !== 'done' && (result !== 'failed' || this.#batch.isUnlocked)) return false;
    if (this.#leases === undefined || this.#rerunCount >= replicaLimits.rerunsPerLease) return false;
    const { pending } = this.#batch;
    const isFirstFailure = result === 'failed' && this.#rerunCount === 0;
    if (!pending.some((update) => update.hasDiscoveredKeys || (isFirstFailure && mayStarve(update))))
      return false;
    // A yielding update may use the lease that it got while it had one record, but gives way after a conflict.
    if (pending.some((update) => update.runsAlone || (result === 'failed' && yields(update)))) return false;
    // A wide round would outlast the leases. It needs a new batch, which extends them.
    return collectRecordKeys(pending).length <= replicaLimits.intentsPerBatch;
  }

  /** Goes ahead even if a queue is locked: the batch that holds it may be waiting for a node that waits for these leases. */
  #rerun(): void {
    this.#rerunCount++;
    // Otherwise the clients that this batch has served would be served again while other nodes wait.
    this.#batch.seal();
    for (const { name } of collectRecordKeys(this.#batch.pending)) this.#batch.tryLock(name);
    this.#startRound();
  }

  /**
   * While the lease lasts, further rounds run for newly queued updates. These rounds can use the fast path, which has no separate prepare
   * phase. Returns true if updates were added.
   */
  #addQueuedUnderLease(): boolean {
    // A node whose scripts need reruns gets one turn per lease, so a node whose keys have joined the round must get no more.
    if (this.#batch.isMultiRecord) return false;
    const hasLease = this.#leaseUntilMs > 0 && this.#nowMs < this.#leaseUntilMs;
    return hasLease && this.#batch.pending.length === 0 && this.#batch.addQueued();
  }

  /** The update function is slow, so lock other nodes out of the batch's records, for longer than a new lease would. */
  async #resumeWithLeases(): Promise<void> {
    const { leases } = this.#options;
    for (const key of this.#recordKeys) leases.markContended(key);
    if (this.#leases === undefined) await this.#acquireLeases();
    leases.extend(this.#leases ?? []);
    this.#startRound();
  }

  async #acquireLeases(): Promise<void> {
    const [batch, keys] = [this.#batch, this.#recordKeys];
    const { leases } = this.#options;
    enterPhase(batch.pending, 'contention');
    batch.onLeaseWait();
    this.#leases = await leases.acquire(keys, (cause) =>
      cause === 'extended' ? batch.onSlow() : this.#onRivalTurn(),
    );
    batch.onLeasesHeld(() => this.#hasQuorum(keys, this.#isAnswering));
    if (batch.isMultiRecord && keys.some((key) => leases.hasWaitedFor(key))) this.#onRivalTurn();
  }

  /**
   * The turns of other nodes are progress, like the rounds ahead in a queue. Without a quorum they are not, and the updates must time out.
   * So must a script that keeps discovering keys.
   */
  #onRivalTurn(): void {
    if (this.#batch.pending.some((update) => update.hasDiscoveredKeys)) return;
    if (this.#hasQuorum(this.#recordKeys, this.#options.phases().nodeContext.isUp)) this.#batch.onTurn();
  }

  #releaseLeases(): void {
    if (this.#leases !== undefined) this.#options.leases.release(this.#leases);
    this.#leases = undefined;
  }

  async #backOffAndFinish(): Promise<void> {
    await backOff(this.#batch.pending, this.#options.phases().nodeContext);
    this.#finish();
  }

  get #nowMs(): number {
    return this.#options.phases().nodeContext.clock.monotonicNow();
  }
}

/**
 * True if this node has not yet checked its clock against a peer's clock. It must not propose until then, because a ballot from a wrong
 * clock would block later writes.
 */
function isClockUnchecked({ phases }: RoundOptions): boolean {
  const { nodeContext, quorums } = phases();
  return !nodeContext.nodeClock.hasPeerReading && quorums.prepare > 1;
}

/** Sleeps with randomised exponential backoff, so that competing proposers can finish. */
async function backOff(
  failedUpdates: readonly PendingUpdate[],
  { clock, random, observer }: NodeContext,
): Promise<void> {
  const transactionCount = failedUpdates.filter(({ isMultiRecord }) => isMultiRecord).length;
  if (transactionCount > 0) observer.count('steps.repeated', transactionCount);
  const exponent = Math.max(...failedUpdates.map((update) => update.failureCount++)) - failuresBeforeBackoff;
  if (exponent < 0) return;
  const { proposerBackoffMsMin, proposerBackoffMsMax } = replicaLimits;
  const delayMsMax = Math.min(
    proposerBackoffMsMax,
    proposerBackoffMsMin * 2 ** (failedUpdates.some(mayBeChosen) ? 0 : exponent),
  );
  await sleep(clock, 1 + random.below(delayMsMax));
}

/**
 * Whether a client's update gets a second try under its leases. A node whose clock lags learns from a refusal how high its ballot must be,
 * but by its next lease, other nodes have used higher ballots again. An update of one record usually succeeds at its next lease.
 */
function mayStarve(update: PendingUpdate): boolean {
  return (
    update.purpose === 'request' && (update.isMultiRecord || update.failureCount > 0) && !mayBeChosen(update)
  );
}

/**
 * True if the update's last attempt may have been chosen. The update must then retry soon to learn the outcome, because a key remembers
 * only a few recent versions (rule P4 in docs/internals/consensus.md).
 */
function mayBeChosen({ attempts }: PendingUpdate): boolean {
  return attempts.at(-1)?.isRefused === false;
}
