/**
 * Per-key queues of the updates that this node coordinates. An update waits in the queue of each record (key or key group) that it uses.
 * The queues are only an optimisation: they keep this node's Paxos rounds from preempting each other. Safety comes from Paxos alone.
 *
 * The Redis frontend has queues of its own in front of these (redis/engine/operation-queues.ts), which merge commands into one update.
 * The queues here order every update of the node, also those of HTTP, of transactions and of recovery, but treat its function as opaque.
 *
 * - At the end of an event loop iteration, an update starts if it is at the head of all its queues and none of them is locked. Updates that
 *   have a record in common form a `Batch` and share a round.
 * - A record whose replicas are down must not block other records. So a batch of several records unlocks its queues after a short time, or
 *   somewhat later if it waits for leases or its replicas still answer. Also, while a slow batch holds up an update in one queue, later
 *   updates can overtake that update in its other queues.
 */

import { assert } from '../../core/errors.ts';
import { append } from '../../core/append.ts';
import { ShortLivedMap } from '../../core/async/short-lived-map.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { PendingUpdate } from '../consensus/pending-update.ts';
import { extraRoundMs } from '../quorum/quorum-sizes.ts';

export type QueuedUpdate = Pick<
  PendingUpdate,
  'isSettled' | 'runsAlone' | 'needsPrepare' | 'extendDeadline'
> & {
  readonly purpose?: PendingUpdate['purpose'];
  readonly records: readonly { readonly name: string }[];
};

interface KeyQueue<Update extends QueuedUpdate> {
  readonly name: string;
  waiting: Update[];
  batch: Batch<Update> | undefined;
  /** The update that was first in `waiting` when `tryLock` or `addAhead` last passed it. */
  overtaken?: Update | undefined;
}

/** What one pass over the queues has learnt about a multi-record update. Without it, each of the update's queues would check all others. */
interface UpdateProgress<Update extends QueuedUpdate> {
  readonly queues: readonly KeyQueue<Update>[];
  readonly waitsForSlowBatch: boolean;
  /** The update is known to be next in this many of `queues`, counted from the start. */
  readyCount: number;
  /** Whether the update did not fit into the batch that is forming on its queues. */
  isLeftOut: boolean;
}

export class KeyQueues<Update extends QueuedUpdate> {
  readonly #clock: Clock;
  readonly #runBatch: (batch: Batch<Update>) => void;
  /** The queues that are locked or not empty, by record name. */
  readonly #queues = new ShortLivedMap<string, KeyQueue<Update>>();
  /** The queues to check at the end of this event loop iteration, because an update in them may be able to start. */
  #scheduledQueues: KeyQueue<Update>[] = [];
  /** Unlocked queues whose first update cannot start because it is waiting in another record's queue. */
  readonly #blockedQueues = new Set<KeyQueue<Update>>();
  readonly #host: BatchHost<Update>;
  /** Set only during `#startReadyBatches`. */
  #progress: Map<Update, UpdateProgress<Update>> | undefined;

  /** `runBatch` is called to run each batch, and must eventually call the batch's `finish`. */
  constructor(clock: Clock, runBatch: (batch: Batch<Update>) => void) {
    this.#clock = clock;
    this.#runBatch = runBatch;
    this.#host = {
      clock,
      requeue: (update) => this.#enqueue(update, this.#mustGiveWay(update) ? 'push' : 'unshift'),
      onUnlock: (queue) => this.#schedule(queue),
      ensureQueue: (name) => {
        const queue = this.#queues.get(name) ?? { name, waiting: [], batch: undefined };
        this.#queues.set(name, queue);
        return queue;
      },
    };
  }

  get isIdle(): boolean {
    return this.#queues.size === 0;
  }

  /** Whether an update of the record is running or waiting. */
  has(name: string): boolean {
    return this.#queues.has(name);
  }

  /** The updates that wait for their turn on the record. */
  listWaiting(name: string): readonly Update[] {
    return this.#queues.get(name)?.waiting ?? [];
  }

  add(update: Update): void {
    this.#enqueue(update, 'push');
  }

  /** Adds an update at the head of its queues, unless that would pass an update that was overtaken before. */
  addAhead(update: Update): void {
    const queues = update.records.flatMap(({ name }) => this.#queues.get(name) ?? []);
    if (queues.some(({ overtaken, waiting }) => overtaken !== undefined && waiting.includes(overtaken)))
      return this.add(update);
    for (const queue of queues) queue.overtaken = queue.waiting[0];
    this.#enqueue(update, 'unshift');
  }

  /** Whether a rerun would pass an update that was overtaken before. The retry of a failed round keeps its place. */
  #mustGiveWay({ records, needsPrepare }: Update): boolean {
    if (records.length === 1 || needsPrepare) return false;
    return records.some(({ name }) => isFirstOvertaken(this.#queues.get(name)));
  }

  #enqueue(update: Update, method: 'push' | 'unshift'): void {
    for (const { name } of update.records) {
      let queue = this.#queues.get(name);
      if (queue === undefined)
        this.#queues.set(name, (queue = { name, waiting: [update], batch: undefined }));
      else queue.waiting[method](update);
      this.#schedule(queue);
    }
  }

  #schedule(queue: KeyQueue<Update>): void {
    if (queue.batch !== undefined) return;
    if (queue.waiting.length > 0) {
      if (this.#scheduledQueues.push(queue) === 1) this.#clock.setImmediate(this.#startReadyBatches);
    } else if (this.#queues.get(queue.name) === queue) this.#queues.delete(queue.name);
  }

  readonly #startReadyBatches = (): void => {
    const scheduledQueues = this.#scheduledQueues;
    this.#scheduledQueues = [];
    const nowMs = this.#clock.monotonicNow();
    const batches: Batch<Update>[] = [];
    // `scheduledQueues` grows during the loop, because starting an update may unblock the next update in each of its other queues.
    for (const queue of scheduledQueues) {
      for (
        let update = this.#findNextUpdate(queue, nowMs);
        update !== undefined;
        update = this.#findNextUpdate(queue, nowMs)
      ) {
        const progress = update.records.length > 1 ? this.#progressOf(update, nowMs) : undefined;
        const queues = progress?.queues ?? [queue];
        if (progress !== undefined && !this.#isReady(update, progress, nowMs)) break;
        if (!this.#addToBatch(update, queues, batches)) {
          if (progress !== undefined) progress.isLeftOut = true;
          break;
        }
        for (const other of queues) if (other !== queue) scheduledQueues.push(other);
      }
    }
    this.#progress = undefined;
    for (const queue of scheduledQueues) if (queue.batch === undefined) this.#deleteOrRecheck(queue);
    for (const batch of batches) if (batch.start(nowMs)) this.#runBatch(batch);
  };

  /** Whether a multi-record update is next in all its queues, and may still fit into a batch. */
  #isReady(update: Update, progress: UpdateProgress<Update>, nowMs: number): boolean {
    for (; ; progress.readyCount++) {
      const queue = progress.queues[progress.readyCount];
      if (queue === undefined) return !progress.isLeftOut;
      if (this.#findNextUpdate(queue, nowMs) !== update) return false;
    }
  }

  #progressOf(update: Update, nowMs: number): UpdateProgress<Update> {
    let progress = this.#progress?.get(update);
    if (progress === undefined) {
      const queues = update.records
        .map(({ name }) => this.#queues.get(name))
        .filter((queue) => queue !== undefined);
      const waitsForSlowBatch = queues.some(({ batch }) => batch?.isSlow(nowMs));
      progress = { queues, waitsForSlowBatch, readyCount: 0, isLeftOut: false };
      (this.#progress ??= new Map()).set(update, progress);
    }
    return progress;
  }

  /**
   * Returns the next update to start from a queue, skipping updates that wait for a slow batch in another queue. Returns undefined if a
   * running batch has locked the queue.
   */
  #findNextUpdate(queue: KeyQueue<Update>, nowMs: number): Update | undefined {
    if (queue.batch?.isStarted === true) return undefined;
    while (queue.waiting[0]?.isSettled === true) queue.waiting.shift();
    for (const update of queue.waiting) {
      const canBeOvertaken = update.records.length > 1 && this.#progressOf(update, nowMs).waitsForSlowBatch;
      if (!update.isSettled && !canBeOvertaken) return update;
    }
    return undefined;
  }

  /**
   * Adds an update to the batch that is forming on its queues, creating or merging batches as needed. Returns false if the update does not
   * fit.
   */
  #addToBatch(update: Update, queues: readonly KeyQueue<Update>[], batches: Batch<Update>[]): boolean {
    let batch = queues.find((queue) => queue.batch !== undefined)?.batch;
    if (batch === undefined) batches.push((batch = new Batch(this.#host)));
    return batch.tryAdd(update, queues);
  }

  /**
   * Handles a queue in which no update could start. An empty queue is deleted. Any other queue is checked again after `keyLeaseMsMax`. By
   * then the blocking batch may count as slow, which lets later updates overtake the blocked update.
   */
  #deleteOrRecheck(queue: KeyQueue<Update>): void {
    if (queue.waiting.length === 0) return this.#schedule(queue);
    if (this.#blockedQueues.size === 0) {
      this.#clock.startTimer(replicaLimits.keyLeaseMsMax, () => {
        for (const blocked of this.#blockedQueues) this.#schedule(blocked);
        this.#blockedQueues.clear();
      });
    }
    this.#blockedQueues.add(queue);
  }
}

interface BatchHost<Update extends QueuedUpdate> {
  readonly clock: Clock;
  readonly requeue: (update: Update) => void;
  readonly onUnlock: (queue: KeyQueue<Update>) => void;
  readonly ensureQueue: (name: string) => KeyQueue<Update>;
}

/** A set of updates that share Paxos rounds. The batch locks their queues while it runs. */
export class Batch<Update extends QueuedUpdate> {
  readonly #host: BatchHost<Update>;
  #updates: Update[] = [];
  #queues: KeyQueue<Update>[] = [];
  /** When the batch started, in monotonic time. */
  #startedAtMs: number | undefined;
  #cancelUnlockTimer: CancelTimer | undefined;
  #isSealed = false;
  #isAwaitingLeases = false;
  /** Set once the batch has its leases. */
  #isQuorumAnswering: (() => boolean) | undefined;

  constructor(host: BatchHost<Update>) {
    this.#host = host;
  }

  /** The updates that have no outcome yet. */
  get pending(): readonly Update[] {
    if (this.#updates.some(isSettled)) this.#updates = this.#updates.filter((update) => !update.isSettled);
    return this.#updates;
  }

  get isStarted(): boolean {
    return this.#startedAtMs !== undefined;
  }

  get isUnlocked(): boolean {
    return this.#queues.length === 0;
  }

  get isMultiRecord(): boolean {
    return this.#queues.length > 1;
  }

  isSlow(nowMs: number): boolean {
    return nowMs - (this.#startedAtMs ?? nowMs) >= replicaLimits.keyLeaseMsMax;
  }

  /**
   * Moves an update from its queues into this batch, and merges in any other batches that have locked those queues. Returns false if the
   * merged batch could not run as one round.
   */
  tryAdd(update: Update, queues: readonly KeyQueue<Update>[]): boolean {
    const otherBatches: Batch<Update>[] = [];
    let updateCount = this.#updates.length + 1;
    let recordCount = this.#queues.length;
    for (const { batch } of queues) {
      if (batch === undefined) recordCount++;
      else if (batch !== this && !otherBatches.includes(batch)) {
        otherBatches.push(batch);
        updateCount += batch.#updates.length;
        recordCount += batch.#queues.length;
        if (updateCount > replicaLimits.updatesPerRound) return false;
      }
    }
    if (updateCount > 1) {
      if (updateCount > replicaLimits.updatesPerRound || recordCount > replicaLimits.recordsPerBatch)
        return false;
      const hasUnbatchable = (batch: Batch<Update>): boolean => batch.#updates.some(runsAlone);
      if (recordCount > 1 && (update.runsAlone || [this, ...otherBatches].some(hasUnbatchable))) return false;
    }
    for (const other of otherBatches) {
      this.#updates.push(...other.#updates.splice(0));
      for (const queue of other.#queues) this.#lock(queue);
    }
    for (const queue of queues) {
      if (queue.batch !== this) this.#lock(queue);
      if (queue.waiting[0] === update) queue.waiting.shift();
      else {
        const index = queue.waiting.indexOf(update);
        assert(index >= 0, 'an update must wait in the queue of each of its records');
        queue.waiting.splice(index, 1);
      }
    }
    this.#updates = append(this.#updates, update);
    return true;
  }

  /** Locks one more queue for the running batch. Returns false instead of waiting, so it cannot deadlock. */
  tryLock(name: string): boolean {
    const { recordsPerBatch, recordsPerTransaction } = replicaLimits;
    const countMax = this.#updates.length > 1 ? recordsPerBatch : recordsPerTransaction;
    if (this.isUnlocked || this.#queues.length >= countMax || this.#updates.some(runsAlone)) return false;
    const queue = this.#host.ensureQueue(name);
    if (queue.batch !== undefined) return queue.batch === this;
    // An update of only this record is about to start, and keeps its place.
    if (queue.waiting.some(({ records }) => records.length === 1)) return false;
    // Any other update is overtaken only once, or its queues might never be free at the same time.
    if (isFirstOvertaken(queue)) return false;
    queue.overtaken = queue.waiting[0];
    this.#lock(queue);
    if (this.#queues.length === 2) this.#scheduleUnlock();
    return true;
  }

  #lock(queue: KeyQueue<Update>): void {
    queue.batch = this;
    this.#queues = append(this.#queues, queue);
  }

  /** Marks the batch as started. Returns false if it is empty because it was merged into another batch. */
  start(nowMs: number): boolean {
    if (this.#updates.length === 0) return false;
    this.#startedAtMs = nowMs;
    this.#scheduleUnlock();
    return true;
  }

  /**
   * Adds queued updates to the running batch, unless they need other records or their own prepare phase, or `mayJoin` refuses them.
   * Returns true if any were added.
   */
  addQueued(mayJoin: (update: Update) => boolean = () => true): boolean {
    if (this.#isSealed) return false;
    const previousCount = this.pending.length;
    const lockedQueues = new Map(this.#queues.map((queue) => [queue.name, queue]));
    // Updates that run alone keep their order, because they include the pipelined plain writes of a client.
    let hasSkippedAlone = false;
    for (const update of new Set(this.#queues.flatMap(({ waiting }) => waiting))) {
      if (!mayJoin(update)) break;
      hasSkippedAlone ||= update.runsAlone && update.needsPrepare && !update.isSettled;
      if (hasSkippedAlone && update.runsAlone) continue;
      if (update.records.length > lockedQueues.size) continue;
      const queues = update.records.flatMap(({ name }) => lockedQueues.get(name) ?? []);
      if (queues.length < update.records.length || update.needsPrepare || update.isSettled) continue;
      if (!this.tryAdd(update, queues)) break;
    }
    return this.#updates.length > previousCount;
  }

  /** Admits no more updates. */
  seal(): void {
    this.#isSealed = true;
  }

  /** Called when a round has succeeded, and while a wide one runs. Extends the timeouts of the queued updates. */
  onRoundDone(): void {
    for (const { waiting } of this.#queues) {
      if (waiting.length === 0) continue;
      const nowMs = this.#host.clock.monotonicNow();
      for (const update of waiting) update.extendDeadline(nowMs, 'fast-queue');
    }
  }

  /**
   * Called while a slow update function is running, on this node or another. Extends the timeouts of the batched and queued updates, and
   * postpones unlocking the queues.
   */
  onSlow(cause: 'slow-batch' | 'slow-round' = 'slow-batch'): void {
    const nowMs = this.#host.clock.monotonicNow();
    for (const update of this.#updates) update.extendDeadline(nowMs, cause);
    for (const { waiting } of this.#queues)
      for (const update of waiting) update.extendDeadline(nowMs, 'slow-queue');
    this.#scheduleUnlock();
  }

  /**
   * The queues stay locked for a few lease terms of this wait. A second batch would ask for the same leases, and take a turn of its own,
   * whereas its updates can otherwise join this one. The limit keeps a slow holder of the leases from holding up this node's other updates.
   */
  onLeaseWait(): void {
    this.#isAwaitingLeases = true;
    this.#scheduleUnlock();
  }

  /** For the same reason, the queues stay locked for a few more lease terms while `isQuorumAnswering` shows that the round is only slow. */
  onLeasesHeld(isQuorumAnswering: () => boolean): void {
    this.#isAwaitingLeases = false;
    this.#isQuorumAnswering = isQuorumAnswering;
    this.#scheduleUnlock();
  }

  /** Called when other nodes have had their turn on the records. Extends the timeouts of the batched and queued updates. */
  onTurn(): void {
    const nowMs = this.#host.clock.monotonicNow();
    for (const update of this.#updates) update.extendDeadline(nowMs, 'fast-queue');
    this.onRoundDone();
  }

  /** Unlocks the queues. Updates without an outcome return to their queues, usually to the head. */
  finish(): void {
    if (!this.#updates.every(isSettled))
      for (const update of this.pending.toReversed()) this.#host.requeue(update);
    this.unlock();
  }

  #scheduleUnlock(termCount: number = replicaLimits.lockedLeaseTermsMax): void {
    if (this.#queues.length < 2) return;
    this.#cancelUnlockTimer?.();
    this.#cancelUnlockTimer = this.#host.clock.startTimer(
      replicaLimits.keyLeaseMsMax + extraRoundMs(this.#queues.length),
      () => {
        if (termCount > 1 && this.#mayStayLocked()) this.#scheduleUnlock(termCount - 1);
        else this.unlock();
      },
    );
  }

  /** A client's update of one record does not wait for another lease term, because it needs none of this batch's other records. */
  #mayStayLocked(): boolean {
    const delaysOneRecord = this.#queues.some(({ waiting }) =>
      waiting.some(({ purpose, records }) => purpose === 'request' && records.length === 1),
    );
    return !delaysOneRecord && (this.#isAwaitingLeases || this.#isQuorumAnswering?.() === true);
  }

  /** Unlocks the queues while this batch continues, so that other updates can start. */
  unlock(): void {
    this.#cancelUnlockTimer?.();
    const queues = this.#queues;
    this.#queues = [];
    for (const queue of queues) {
      assert(queue.batch === this, 'only the batch that has locked a queue may unlock it');
      queue.batch = undefined;
      this.#host.onUnlock(queue);
    }
  }
}

function isFirstOvertaken<Update extends QueuedUpdate>(queue: KeyQueue<Update> | undefined): boolean {
  return queue?.overtaken !== undefined && queue.overtaken === queue.waiting[0];
}

function isSettled(update: QueuedUpdate): boolean {
  return update.isSettled;
}

function runsAlone(update: QueuedUpdate): boolean {
  return update.runsAlone;
}
