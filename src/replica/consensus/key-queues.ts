/**
 * Per-key queues of the updates that this node coordinates. An update waits in the queue of each of its records. The queues are only an
 * optimization, since concurrent rounds of one node would refuse each other. Safety comes from Paxos alone.
 *
 * - At the end of a tick, every update starts that is at the head of all its queues, if none of them is locked. Updates with a common
 *   record form one batch (`Hold`), which shares a round.
 * - A record whose replicas are down must not block other records. So a batch of several records unlocks its queues after a short time, and
 *   an update that waits for a slow batch lets later updates pass in its other queues.
 */

import { RenewedMap } from '../../core/renewed-map.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { PendingUpdate } from './pending-update.ts';

export type LinedChange = Pick<PendingUpdate, 'isSettled' | 'isSolitary' | 'needsPrepare' | 'renew'> & {
  readonly records: readonly { readonly name: string }[];
};

interface Line<Change extends LinedChange> {
  readonly name: string;
  waiting: Change[];
  hold: Hold<Change> | undefined;
}

export class KeyLines<Change extends LinedChange> {
  readonly #clock: Clock;
  readonly #begin: (hold: Hold<Change>) => void;
  /** The queues that are locked or not empty, by record name. */
  readonly #lines = new RenewedMap<string, Line<Change>>();
  /** Queues in which an update may be able to start. */
  #due: Line<Change>[] = [];
  /** Unlocked queues whose first update waits for another record. */
  readonly #blocked = new Set<Line<Change>>();
  readonly #ofHolds: HeldLines<Change>;

  /** `begin` must eventually call `end` on its batch. */
  constructor(clock: Clock, begin: (hold: Hold<Change>) => void) {
    this.#clock = clock;
    this.#begin = begin;
    this.#ofHolds = {
      clock,
      putBack: (change) => this.#stand(change, 'unshift'),
      onFree: (line) => this.#lookAt(line),
    };
  }

  get isIdle(): boolean {
    return this.#lines.size === 0;
  }

  add(change: Change): void {
    this.#stand(change, 'push');
  }

  #stand(change: Change, place: 'push' | 'unshift'): void {
    for (const { name } of change.records) {
      let line = this.#lines.get(name);
      if (line === undefined) this.#lines.set(name, (line = { name, waiting: [], hold: undefined }));
      line.waiting[place](change);
      this.#lookAt(line);
    }
  }

  #lookAt(line: Line<Change>): void {
    if (line.hold !== undefined) return;
    if (line.waiting.length > 0) {
      if (this.#due.push(line) === 1) this.#clock.nextTurn(() => this.#beginDue());
    } else if (this.#lines.get(line.name) === line) this.#lines.delete(line.name);
  }

  #beginDue(): void {
    const due = this.#due;
    this.#due = [];
    const nowMs = this.#clock.monotonicNow();
    const holds: Hold<Change>[] = [];
    // `due` grows during the loop: starting an update also advances its other queues.
    for (const line of due) {
      for (
        let change = this.#firstOf(line, nowMs);
        change !== undefined;
        change = this.#firstOf(line, nowMs)
      ) {
        const lines = this.#linesOf(change, line);
        if (!lines.every((other) => other === line || this.#firstOf(other, nowMs) === change)) break;
        if (!this.#take(change, lines, holds)) break;
        for (const other of lines) if (other !== line) due.push(other);
      }
    }
    for (const line of due) if (line.hold === undefined) this.#leaveFree(line);
    for (const hold of holds) if (hold.begin(nowMs)) this.#begin(hold);
  }

  #linesOf({ records }: Change, known: Line<Change>): readonly Line<Change>[] {
    return records.length === 1 ? [known] : records.flatMap(({ name }) => this.#lines.get(name) ?? []);
  }

  /** The next update of a queue; undefined while a running batch has locked the queue. */
  #firstOf(line: Line<Change>, nowMs: number): Change | undefined {
    if (line.hold?.hasBegun === true) return undefined;
    while (line.waiting[0]?.isSettled === true) line.waiting.shift();
    for (const change of line.waiting) {
      const isPassed =
        change.records.length > 1 && this.#linesOf(change, line).some(({ hold }) => hold?.isSlow(nowMs));
      if (!change.isSettled && !isPassed) return change;
    }
    return undefined;
  }

  /** Adds an update to the batch of its queues, which may merge several batches. False if the update doesn't fit. */
  #take(change: Change, lines: readonly Line<Change>[], holds: Hold<Change>[]): boolean {
    let hold = lines.find((line) => line.hold !== undefined)?.hold;
    if (hold === undefined) holds.push((hold = new Hold(this.#ofHolds)));
    return hold.take(change, lines);
  }

  /** Drops an empty queue. Checks a blocked queue again once the batch that it waits for counts as slow. */
  #leaveFree(line: Line<Change>): void {
    if (line.waiting.length === 0) return this.#lookAt(line);
    if (this.#blocked.size === 0) {
      this.#clock.startTimer(replicaLimits.keyLeaseMsMax, () => {
        for (const blocked of this.#blocked) this.#lookAt(blocked);
        this.#blocked.clear();
      });
    }
    this.#blocked.add(line);
  }
}

interface HeldLines<Change extends LinedChange> {
  readonly clock: Clock;
  readonly putBack: (change: Change) => void;
  readonly onFree: (line: Line<Change>) => void;
}

/** A batch: updates that share rounds, and the queues that they lock meanwhile. */
export class Hold<Change extends LinedChange> {
  readonly #all: HeldLines<Change>;
  #changes: Change[] = [];
  #lines: Line<Change>[] = [];
  /** In monotonic time. */
  #beganAtMs: number | undefined;
  #cancelTimer: CancelTimer | undefined;

  constructor(all: HeldLines<Change>) {
    this.#all = all;
  }

  /** The updates that have no outcome yet. */
  get left(): readonly Change[] {
    if (this.#changes.some(isSettled)) this.#changes = this.#changes.filter((change) => !change.isSettled);
    return this.#changes;
  }

  get hasBegun(): boolean {
    return this.#beganAtMs !== undefined;
  }

  get isFree(): boolean {
    return this.#lines.length === 0;
  }

  isSlow(nowMs: number): boolean {
    return nowMs - (this.#beganAtMs ?? nowMs) >= replicaLimits.keyLeaseMsMax;
  }

  /** Dequeues an update into this batch, and merges in the other batches of its queues. False if the result would not fit a round. */
  take(change: Change, lines: readonly Line<Change>[]): boolean {
    const others: Hold<Change>[] = [];
    let changes = this.#changes.length + 1;
    let records = this.#lines.length;
    for (const { hold } of lines) {
      if (hold === undefined) records++;
      else if (hold !== this && !others.includes(hold)) {
        others.push(hold);
        changes += hold.#changes.length;
        records += hold.#lines.length;
      }
    }
    if (changes > 1) {
      if (changes > replicaLimits.changesPerRound || records > replicaLimits.recordsPerTransaction)
        return false;
      const hasSolitary = (hold: Hold<Change>): boolean => hold.#changes.some(isSolitary);
      if (records > 1 && (change.isSolitary || [this, ...others].some(hasSolitary))) return false;
    }
    for (const other of others) {
      this.#changes.push(...other.#changes.splice(0));
      for (const line of other.#lines) this.#hold(line);
    }
    for (const line of lines) {
      if (line.hold !== this) this.#hold(line);
      if (line.waiting[0] === change) line.waiting.shift();
      else line.waiting.splice(line.waiting.indexOf(change), 1);
    }
    this.#changes.push(change);
    return true;
  }

  #hold(line: Line<Change>): void {
    line.hold = this;
    this.#lines.push(line);
  }

  /** False if this batch was merged into another. */
  begin(nowMs: number): boolean {
    if (this.#changes.length === 0) return false;
    this.#beganAtMs = nowMs;
    this.#freeLater();
    return true;
  }

  /** Adds updates that were queued meanwhile, if they need no other records and no prepare phase of their own. */
  board(): boolean {
    const before = this.left.length;
    const held = new Map(this.#lines.map((line) => [line.name, line]));
    for (const change of new Set(this.#lines.flatMap(({ waiting }) => waiting))) {
      const lines = change.records.flatMap(({ name }) => held.get(name) ?? []);
      if (lines.length < change.records.length || change.needsPrepare || change.isSettled) continue;
      if (!this.take(change, lines)) break;
    }
    return this.#changes.length > before;
  }

  /** Extends the timeouts of the queued updates, because a round has succeeded. */
  onDone(): void {
    for (const { waiting } of this.#lines) {
      if (waiting.length === 0) continue;
      const nowMs = this.#all.clock.monotonicNow();
      for (const change of waiting) change.renew(nowMs, 'short');
    }
  }

  /** Extends all timeouts while a slow change function runs, here or on another node. The batch keeps its queues locked. */
  onLong(): void {
    const nowMs = this.#all.clock.monotonicNow();
    for (const change of this.#changes) change.renew(nowMs, 'own');
    for (const { waiting } of this.#lines) for (const change of waiting) change.renew(nowMs, 'long');
    this.#freeLater();
  }

  /** Unlocks the queues. Updates without an outcome return to the head of their queues. */
  end(): void {
    if (!this.#changes.every(isSettled))
      for (const change of this.left.toReversed()) this.#all.putBack(change);
    this.free();
  }

  #freeLater(): void {
    if (this.#lines.length < 2) return;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#all.clock.startTimer(replicaLimits.keyLeaseMsMax, () => this.free());
  }

  /** Unlocks the queues while this batch continues, so that other updates can start. */
  free(): void {
    this.#cancelTimer?.();
    const lines = this.#lines;
    this.#lines = [];
    for (const line of lines) {
      line.hold = undefined;
      this.#all.onFree(line);
    }
  }
}

function isSettled(change: LinedChange): boolean {
  return change.isSettled;
}

function isSolitary(change: LinedChange): boolean {
  return change.isSolitary;
}
