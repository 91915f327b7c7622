/**
 * Per-key queues of the updates that this node coordinates. An update waits in the queue of each record (key or key group) that it uses.
 * The queues are only an optimisation: they keep this node's Paxos rounds from preempting each other. Safety comes from Paxos alone.
 *
 * The Redis frontend has queues of its own in front of these (frontends/redis/engine/operation-queues.ts), which merge commands into one update.
 * The queues here order every update of the node, also those of HTTP, of transactions and of recovery, but treat its function as opaque.
 *
 * - At the end of an event loop iteration, an update starts if it is at the head of all its queues and none of them is locked. Updates that
 *   have a record in common form a `Batch` and share a round.
 * - A record whose replicas are down must not block other records. So a batch of several records unlocks its queues after a short time.
 *   Also, while a slow batch holds up an update in one queue, later updates can overtake that update in its other queues.
 */

import { append } from '../../core/append.ts';
import { RenewedMap } from '../../core/async/short-lived-map.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { PendingUpdate } from './pending-update.ts';

export type QueuedUpdate = Pick<PendingUpdate, 'isSettled' | 'isSolitary' | 'needsPrepare' | 'renew'> & {
  readonly records: readonly { readonly name: string }[];
};

interface Queue<Change extends QueuedUpdate> {
  readonly name: string;
  waiting: Change[];
  batch: Batch<Change> | undefined;
}

export class KeyQueues<Change extends QueuedUpdate> {
  readonly #clock: Clock;
  readonly #begin: (batch: Batch<Change>) => void;
  /** The queues that are locked or not empty, by record name. */
  readonly #queues = new RenewedMap<string, Queue<Change>>();
  /** The queues to check at the end of this event loop iteration, because an update in them may be able to start. */
  #due: Queue<Change>[] = [];
  /** Unlocked queues whose first update cannot start because it is waiting in another record's queue. */
  readonly #blocked = new Set<Queue<Change>>();
  readonly #ofBatches: LockedQueues<Change>;

  /** `begin` is called to run each batch, and must eventually call the batch's `end`. */
  constructor(clock: Clock, begin: (batch: Batch<Change>) => void) {
    this.#clock = clock;
    this.#begin = begin;
    this.#ofBatches = {
      clock,
      putBack: (change) => this.#enqueue(change, 'unshift'),
      onFree: (queue) => this.#lookAt(queue),
    };
  }

  get isIdle(): boolean {
    return this.#queues.size === 0;
  }

  add(change: Change): void {
    this.#enqueue(change, 'push');
  }

  #enqueue(change: Change, place: 'push' | 'unshift'): void {
    for (const { name } of change.records) {
      let queue = this.#queues.get(name);
      if (queue === undefined)
        this.#queues.set(name, (queue = { name, waiting: [change], batch: undefined }));
      else queue.waiting[place](change);
      this.#lookAt(queue);
    }
  }

  #lookAt(queue: Queue<Change>): void {
    if (queue.batch !== undefined) return;
    if (queue.waiting.length > 0) {
      if (this.#due.push(queue) === 1) this.#clock.nextTurn(this.#beginDue);
    } else if (this.#queues.get(queue.name) === queue) this.#queues.delete(queue.name);
  }

  readonly #beginDue = (): void => {
    const due = this.#due;
    this.#due = [];
    const nowMs = this.#clock.monotonicNow();
    const batches: Batch<Change>[] = [];
    // `due` grows during the loop, because starting an update may unblock the next update in each of its other queues.
    for (const queue of due) {
      for (
        let change = this.#firstOf(queue, nowMs);
        change !== undefined;
        change = this.#firstOf(queue, nowMs)
      ) {
        const queues = this.#queuesOf(change, queue);
        if (!this.#isFirstInOthers(change, queues, queue, nowMs)) break;
        if (!this.#take(change, queues, batches)) break;
        for (const other of queues) if (other !== queue) due.push(other);
      }
    }
    for (const queue of due) if (queue.batch === undefined) this.#leaveFree(queue);
    for (const batch of batches) if (batch.begin(nowMs)) this.#begin(batch);
  };

  #isFirstInOthers(
    change: Change,
    queues: readonly Queue<Change>[],
    known: Queue<Change>,
    nowMs: number,
  ): boolean {
    for (const other of queues) if (other !== known && this.#firstOf(other, nowMs) !== change) return false;
    return true;
  }

  #queuesOf({ records }: Change, known: Queue<Change>): readonly Queue<Change>[] {
    return records.length === 1 ? [known] : records.flatMap(({ name }) => this.#queues.get(name) ?? []);
  }

  /**
   * Returns the next update to start from a queue, skipping updates that wait for a slow batch in another queue. Returns undefined if a
   * running batch has locked the queue.
   */
  #firstOf(queue: Queue<Change>, nowMs: number): Change | undefined {
    if (queue.batch?.hasBegun === true) return undefined;
    while (queue.waiting[0]?.isSettled === true) queue.waiting.shift();
    for (const change of queue.waiting) {
      const isPassed = change.records.length > 1 && this.#waitsForSlowBatch(change, queue, nowMs);
      if (!change.isSettled && !isPassed) return change;
    }
    return undefined;
  }

  #waitsForSlowBatch(change: Change, known: Queue<Change>, nowMs: number): boolean {
    return this.#queuesOf(change, known).some(({ batch }) => batch?.isSlow(nowMs));
  }

  /**
   * Adds an update to the batch that is forming on its queues, creating or merging batches as needed. Returns false if the update does not
   * fit.
   */
  #take(change: Change, queues: readonly Queue<Change>[], batches: Batch<Change>[]): boolean {
    let batch = queues.find((queue) => queue.batch !== undefined)?.batch;
    if (batch === undefined) batches.push((batch = new Batch(this.#ofBatches)));
    return batch.take(change, queues);
  }

  /**
   * Handles a queue in which no update could start. An empty queue is deleted. Any other queue is checked again after `keyLeaseMsMax`. By
   * then the blocking batch may count as slow, which lets later updates overtake the blocked update.
   */
  #leaveFree(queue: Queue<Change>): void {
    if (queue.waiting.length === 0) return this.#lookAt(queue);
    if (this.#blocked.size === 0) {
      this.#clock.startTimer(replicaLimits.keyLeaseMsMax, () => {
        for (const blocked of this.#blocked) this.#lookAt(blocked);
        this.#blocked.clear();
      });
    }
    this.#blocked.add(queue);
  }
}

interface LockedQueues<Change extends QueuedUpdate> {
  readonly clock: Clock;
  readonly putBack: (change: Change) => void;
  readonly onFree: (queue: Queue<Change>) => void;
}

/** A set of updates that share Paxos rounds. The batch locks their queues while it runs. */
export class Batch<Change extends QueuedUpdate> {
  readonly #all: LockedQueues<Change>;
  #changes: Change[] = [];
  #queues: Queue<Change>[] = [];
  /** When the batch started, in monotonic time. */
  #startedAtMs: number | undefined;
  #cancelTimer: CancelTimer | undefined;

  constructor(all: LockedQueues<Change>) {
    this.#all = all;
  }

  /** The updates that have no outcome yet. */
  get pending(): readonly Change[] {
    if (this.#changes.some(isSettled)) this.#changes = this.#changes.filter((change) => !change.isSettled);
    return this.#changes;
  }

  get hasBegun(): boolean {
    return this.#startedAtMs !== undefined;
  }

  get isFree(): boolean {
    return this.#queues.length === 0;
  }

  isSlow(nowMs: number): boolean {
    return nowMs - (this.#startedAtMs ?? nowMs) >= replicaLimits.keyLeaseMsMax;
  }

  /**
   * Moves an update from its queues into this batch, and merges in any other batches that have locked those queues. Returns false if the
   * merged batch could not run as one round.
   */
  take(change: Change, queues: readonly Queue<Change>[]): boolean {
    const others: Batch<Change>[] = [];
    let changes = this.#changes.length + 1;
    let records = this.#queues.length;
    for (const { batch } of queues) {
      if (batch === undefined) records++;
      else if (batch !== this && !others.includes(batch)) {
        others.push(batch);
        changes += batch.#changes.length;
        records += batch.#queues.length;
      }
    }
    if (changes > 1) {
      if (changes > replicaLimits.updatesPerRound || records > replicaLimits.recordsPerTransaction)
        return false;
      const hasSolitary = (batch: Batch<Change>): boolean => batch.#changes.some(isSolitary);
      if (records > 1 && (change.isSolitary || [this, ...others].some(hasSolitary))) return false;
    }
    for (const other of others) {
      this.#changes.push(...other.#changes.splice(0));
      for (const queue of other.#queues) this.#lock(queue);
    }
    for (const queue of queues) {
      if (queue.batch !== this) this.#lock(queue);
      if (queue.waiting[0] === change) queue.waiting.shift();
      else queue.waiting.splice(queue.waiting.indexOf(change), 1);
    }
    this.#changes = append(this.#changes, change);
    return true;
  }

  #lock(queue: Queue<Change>): void {
    queue.batch = this;
    this.#queues = append(this.#queues, queue);
  }

  /** Marks the batch as started. Returns false if it is empty because it was merged into another batch. */
  begin(nowMs: number): boolean {
    if (this.#changes.length === 0) return false;
    this.#startedAtMs = nowMs;
    this.#freeLater();
    return true;
  }

  /**
   * Adds queued updates to the running batch, unless they need other records or their own prepare phase. Returns true if any were added.
   */
  addQueued(): boolean {
    const before = this.pending.length;
    const held = new Map(this.#queues.map((queue) => [queue.name, queue]));
    for (const change of new Set(this.#queues.flatMap(({ waiting }) => waiting))) {
      const queues = change.records.flatMap(({ name }) => held.get(name) ?? []);
      if (queues.length < change.records.length || change.needsPrepare || change.isSettled) continue;
      if (!this.take(change, queues)) break;
    }
    return this.#changes.length > before;
  }

  /** Called when a round has succeeded. Extends the timeouts of the queued updates. */
  onDone(): void {
    for (const { waiting } of this.#queues) {
      if (waiting.length === 0) continue;
      const nowMs = this.#all.clock.monotonicNow();
      for (const change of waiting) change.renew(nowMs, 'short');
    }
  }

  /**
   * Called while a slow update function is running, on this node or another. Extends the timeouts of the batched and queued updates, and
   * postpones unlocking the queues.
   */
  onLong(): void {
    const nowMs = this.#all.clock.monotonicNow();
    for (const change of this.#changes) change.renew(nowMs, 'own');
    for (const { waiting } of this.#queues) for (const change of waiting) change.renew(nowMs, 'long');
    this.#freeLater();
  }

  /** Unlocks the queues. Updates without an outcome return to the head of their queues. */
  end(): void {
    if (!this.#changes.every(isSettled))
      for (const change of this.pending.toReversed()) this.#all.putBack(change);
    this.free();
  }

  #freeLater(): void {
    if (this.#queues.length < 2) return;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#all.clock.startTimer(replicaLimits.keyLeaseMsMax, this.free.bind(this));
  }

  /** Unlocks the queues while this batch continues, so that other updates can start. */
  free(): void {
    this.#cancelTimer?.();
    const queues = this.#queues;
    this.#queues = [];
    for (const queue of queues) {
      queue.batch = undefined;
      this.#all.onFree(queue);
    }
  }
}

function isSettled(change: QueuedUpdate): boolean {
  return change.isSettled;
}

function isSolitary(change: QueuedUpdate): boolean {
  return change.isSolitary;
}
