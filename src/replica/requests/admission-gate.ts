/**
 * Decides when a client's request begins: at once below the limit, after a wait above it, and never after too
 * long a wait.
 *
 * A refusal costs nearly as much as an answer, and the client comes back at once. A node that refuses all
 * excess requests spends itself on refusals. Here they wait instead, and a waiting client sends nothing.
 *
 * First come, first served, while the oldest request is in time. A request is late when it has waited for
 * most of the time that clients usually wait. Clients that left tell how long that is; if none leave, the
 * gate assumes `admissionWaitMsMax`. When the oldest is late, the newest goes first, since its client is the
 * most likely to be still there (adaptive LIFO, "Fail at Scale", Maurer 2015). The order does not change
 * sooner, because a client without a turn gives up, and a new connection costs more than a request.
 *
 * A request is refused once it has waited for `admissionWaitMsMax`, or for as long as its client allows. The
 * age of the wait decides, not the length of the queue, since only the age shows overload (CoDel, Nichols and
 * Jacobson 2012). While this process stands still, no request can have its turn, so a sweep that comes late does
 * not refuse by `admissionWaitMsMax`. A request whose client has gone is dropped at its turn or at the next sweep.
 *
 * Invariants: no request begins while the limit is reached, none waits while there is room, none begins after
 * its client's time, and at most `admissionQueueMax` wait.
 *
 * The gate measures the time from a request's beginning to its outcome. That includes disk, peers and this
 * process' own turns, but not the wait here or the client's socket. One request in `measuredOneIn` is enough.
 * Requests that missed their quorum and long values are left out, since their times do not show the load.
 */

import { AdmissionLimit } from '../../core/admission-limit.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Span } from '../../ports/tracing.ts';

/** The client that waits for an answer. The gate reads it again at each look. */
export interface WaitingClient {
  /** True if the client has closed its connection, and can't get the answer. */
  readonly isGone: boolean;
  /**
   * The time until which the client waits, in wall milliseconds by the nodes' clocks; undefined if it has not
   * told. Its writes are stamped by then at the latest.
   */
  readonly waitsUntilMs?: number | undefined;
  /**
   * The number of stalls of this process (`standstill.ts`) that are known to have ended before the client sent its request.
   * Undefined if the frontend can't tell.
   */
  readonly sentAfterStalls?: number | undefined;
  /** The span of the client's present request, if that is traced. The request object takes it when it is made. */
  readonly span?: Span | undefined;
}

export type Admission =
  | { readonly kind: 'admitted'; readonly waitedMs: number }
  /**
   * - `too-late`: it waited for as long as it could.
   * - `full`: too many wait.
   * - `client-gone`: the client has closed its connection.
   * - `no-peers`: the gate was closed for as long as it could wait.
   * - `stopping`: the node is stopping.
   */
  | { readonly kind: 'refused'; readonly reason: RefusalReason; readonly waitedMs: number };

export type RefusalReason = 'too-late' | 'full' | 'client-gone' | 'no-peers' | 'stopping';

export interface AdmissionStatus {
  /** How many requests may be under way, are under way, and wait. */
  readonly limit: number;
  readonly inFlight: number;
  readonly queued: number;
  /** How long the oldest request has waited. */
  readonly oldestMs: number;
  /**
   * How long requests took on average in the latest window, take under light load, and may take. The first
   * two are undefined until measured.
   */
  readonly averageMs: number | undefined;
  readonly usualMs: number | undefined;
  readonly targetMs: number;
}

interface WaitingRequest {
  readonly sinceMs: number;
  /** When the client's own time ends. */
  readonly untilMs: number;
  readonly client: WaitingClient | undefined;
  readonly resolve: (admission: Admission) => void;
}

/** Read once, because every request needs it. */
const { admissionCrowdedFrom: crowdedFrom } = replicaLimits;
/**
 * Reading the clock costs half of the gate's work. The number is odd, so that both reads and writes are
 * measured if a client alternates between them.
 */
const measuredOneIn = 7;
/** A request that has waited for this share of its client's patience would be answered too late anyway. */
const lateShare = 0.8;
/**
 * One client may leave for its own reasons. Some tens of clients that leave show how long clients wait, for a
 * few seconds.
 */
const goneWeight = 0.05;
const patienceWeight = 0.02;
/** Marks a request whose time is not measured. */
export const notMeasured = -1;

export class AdmissionGate {
  readonly #clock: Clock;
  readonly #observer: Pick<Observer, 'count'>;
  readonly #limit: AdmissionLimit;
  #limitNow: number;
  #inFlight = 0;
  /** In the order of arrival, from `#first` on. */
  #queue: WaitingRequest[] = [];
  #first = 0;
  #cancelSweep: CancelTimer | undefined;
  /** The number of `close` calls that `open` has yet to undo. */
  #closed = 0;
  #isStopping = false;
  // The window that is being measured, and the average of the one before.
  #windowEndsMs = 0;
  #inFlightMax = 0;
  #begun = 0;
  #served = 0;
  #measured = 0;
  #measuredMs = 0;
  #averageMs: number | undefined;
  /** How long clients wait, learned from those that left lately. */
  #patienceMs: number = replicaLimits.admissionWaitMsMax;

  constructor(options: {
    readonly clock: Clock;
    readonly observer: Pick<Observer, 'count'>;
    readonly limit?: AdmissionLimit;
  }) {
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#limit = options.limit ?? new AdmissionLimit();
    this.#limitNow = this.#limit.value;
  }

  get inFlight(): number {
    return this.#inFlight;
  }

  get queued(): number {
    return this.#queue.length - this.#first;
  }

  /** True if so many requests wait that a connection with a request here should not be read any further. */
  get isCrowded(): boolean {
    return this.queued >= crowdedFrom;
  }

  get status(): AdmissionStatus {
    const oldest = this.#queue[this.#first];
    return {
      limit: this.#limitNow,
      inFlight: this.#inFlight,
      queued: this.queued,
      oldestMs: oldest === undefined ? 0 : this.#clock.monotonicNow() - oldest.sinceMs,
      averageMs: this.#averageMs,
      usualMs: this.#limit.usualMs,
      targetMs: this.#limit.targetMs,
    };
  }

  /** Makes all requests wait until each call of `close` is undone by a call of `open`. */
  close(): void {
    this.#closed++;
    this.#limitNow = 0;
  }

  /** Lets requests begin again; waiting ones go first. */
  open(): void {
    this.#closed--;
    if (this.#closed > 0) return;
    this.#limitNow = this.#limit.value;
    this.#admitWaiting(this.#clock.monotonicNow());
  }

  /** Returns true if a request may begin now; then `leave` must be called once. */
  tryEnter(): boolean {
    if (this.#inFlight >= this.#limitNow) return false;
    if (++this.#inFlight > this.#inFlightMax) this.#inFlightMax = this.#inFlight;
    return true;
  }

  /**
   * Waits, for less than `waitMsMax`, until a request that could not enter may begin. If it was admitted,
   * `leave` must be called.
   */
  wait(options: {
    readonly client: WaitingClient | undefined;
    readonly waitMsMax: number;
  }): Promise<Admission> {
    if (this.#isStopping) return refusedAtOnce('stopping');
    if (this.queued >= replicaLimits.admissionQueueMax) {
      this.#observer.count('admission.refused.full');
      return refusedAtOnce('full');
    }
    this.#observer.count('admission.queued');
    const sinceMs = this.#clock.monotonicNow();
    const untilMs = sinceMs + options.waitMsMax;
    this.#sweepLater(sinceMs);
    return new Promise((resolve) => {
      this.#queue.push({ sinceMs, untilMs, client: options.client, resolve });
    });
  }

  /** Called when an admitted request begins; pass the result to `leave`. */
  begin(): number {
    return ++this.#begun % measuredOneIn === 0 ? this.#clock.monotonicNow() : notMeasured;
  }

  /** Called when a request has its outcome. `isTypical`: the time that it took shows the load. */
  leave(beganAtMs: number, isTypical: boolean): void {
    this.#inFlight--;
    if (isTypical) this.#served++;
    const isMeasured = beganAtMs !== notMeasured;
    if (!isMeasured && this.queued === 0) return;
    const nowMs = this.#clock.monotonicNow();
    if (isMeasured) {
      if (isTypical) {
        this.#measured++;
        this.#measuredMs += nowMs - beganAtMs;
      }
      if (nowMs >= this.#windowEndsMs) this.#endWindow(nowMs);
    }
    this.#admitWaiting(nowMs);
  }

  /** Refuses all waiting requests, and every later request that would have to wait. */
  stop(): void {
    this.#isStopping = true;
    this.#cancelSweep?.();
    this.#cancelSweep = undefined;
    const nowMs = this.#clock.monotonicNow();
    for (let waiter = this.#takeOldest(); waiter !== undefined; waiter = this.#takeOldest()) {
      refuse(waiter, 'stopping', nowMs);
    }
  }

  #endWindow(nowMs: number): void {
    // Some requests were served but none of them was measured: the window goes on.
    if (this.#served > 0 && this.#measured === 0) return;
    this.#patienceMs += patienceWeight * (replicaLimits.admissionWaitMsMax - this.#patienceMs);
    this.#averageMs = this.#measured === 0 ? undefined : this.#measuredMs / this.#measured;
    this.#limit.endWindow({ averageMs: this.#averageMs, inFlightMax: this.#inFlightMax });
    if (this.#closed === 0) this.#limitNow = this.#limit.value;
    this.#windowEndsMs = nowMs + replicaLimits.admissionWindowMs;
    this.#inFlightMax = this.#inFlight;
    this.#served = 0;
    this.#measured = 0;
    this.#measuredMs = 0;
  }

  #admitWaiting(nowMs: number): void {
    while (this.#inFlight < this.#limitNow) {
      const waiter = this.#isNewestFirst(nowMs) ? this.#takeNewest() : this.#takeOldest();
      if (waiter === undefined) return;
      if (this.#mayBegin(waiter, nowMs)) {
        this.tryEnter();
        waiter.resolve({ kind: 'admitted', waitedMs: nowMs - waiter.sinceMs });
      }
    }
  }

  #isNewestFirst(nowMs: number): boolean {
    const oldest = this.#queue[this.#first];
    return oldest !== undefined && nowMs - oldest.sinceMs >= lateShare * this.#patienceMs;
  }

  /**
   * Returns true if the client still waits and has time. Otherwise refuses the request, also if it came
   * before `tooOldMs`.
   */
  #mayBegin(waiter: WaitingRequest, nowMs: number, tooOldMs = Number.NEGATIVE_INFINITY): boolean {
    if (waiter.client?.isGone === true) {
      this.#observer.count('admission.dropped');
      this.#patienceMs += goneWeight * (nowMs - waiter.sinceMs - this.#patienceMs);
      refuse(waiter, 'client-gone', nowMs);
      return false;
    }
    if (nowMs < waiter.untilMs && waiter.sinceMs > tooOldMs) return true;
    this.#observer.count('admission.refused.late');
    refuse(waiter, this.#closed > 0 ? 'no-peers' : 'too-late', nowMs);
    return false;
  }

  #takeOldest(): WaitingRequest | undefined {
    const waiter = this.#queue[this.#first];
    if (waiter === undefined) return undefined;
    this.#first++;
    // Frees the taken entries when they make up half of the array.
    if (this.#first * 2 >= this.#queue.length) {
      this.#queue.splice(0, this.#first);
      this.#first = 0;
    }
    return waiter;
  }

  #takeNewest(): WaitingRequest | undefined {
    const waiter = this.#queue.pop();
    if (this.queued === 0) {
      this.#queue = [];
      this.#first = 0;
    }
    return waiter;
  }

  #sweepLater(nowMs: number): void {
    const dueMs = nowMs + replicaLimits.admissionSweepMs;
    this.#cancelSweep ??= this.#clock.startTimer(replicaLimits.admissionSweepMs, () => this.#sweep(dueMs));
  }

  /**
   * Refuses requests that are too old or whose clients have gone. Also ends the window and admits waiting
   * requests, because no request does so while all of them hang.
   */
  #sweep(dueMs: number): void {
    this.#cancelSweep = undefined;
    const nowMs = this.#clock.monotonicNow();
    const stoodStill = nowMs - dueMs > replicaLimits.admissionSweepMs;
    const isHeldUp = stoodStill || this.#closed > 0;
    const tooOldMs = isHeldUp ? undefined : nowMs - replicaLimits.admissionWaitMsMax;
    const waiting = this.#queue.slice(this.#first);
    this.#queue = waiting.filter((waiter) => this.#mayBegin(waiter, nowMs, tooOldMs));
    this.#first = 0;
    if (nowMs >= this.#windowEndsMs) this.#endWindow(nowMs);
    this.#admitWaiting(nowMs);
    if (this.queued > 0) this.#sweepLater(nowMs);
  }
}

function refuse(waiter: WaitingRequest, reason: RefusalReason, nowMs: number): void {
  waiter.resolve({ kind: 'refused', reason, waitedMs: nowMs - waiter.sinceMs });
}

function refusedAtOnce(reason: RefusalReason): Promise<Admission> {
  return Promise.resolve({ kind: 'refused', reason, waitedMs: 0 });
}
