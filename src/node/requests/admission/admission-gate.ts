/**
 * Admission control for client requests. A request starts immediately while the node is below its concurrency limit. Otherwise the request
 * is queued, and it is refused if it waits too long.
 *
 * A refusal costs nearly as much as a reply, and the client retries immediately. A node that refused all excess requests would spend its
 * CPU on refusals. So requests are queued instead, since a waiting client sends nothing. They may wait far longer than CoDel's 5 ms,
 * which suits packets that cost nothing to drop.
 *
 * The queue is FIFO until its oldest request has waited for most of the typical client timeout. From then on the newest request is admitted
 * first, since its client is the most likely to be still connected (adaptive LIFO, "Fail at Scale", Maurer 2015). The order does not switch
 * sooner, because a starved client disconnects, and a new connection costs more than a request. The typical timeout is estimated from how
 * long clients wait before they disconnect. It is `admissionWaitMsMax` if no client disconnects.
 *
 * A request is refused once it has waited for `admissionWaitMsMax`, or for as long as its client allows. The criterion is waiting time
 * rather than queue length, since only waiting time indicates overload (CoDel, Nichols and Jacobson 2012). A timer sweeps the queue for
 * such requests. If the timer fires late, this process was paused and could admit nothing. In that case the sweep ignores
 * `admissionWaitMsMax`. A request whose client may have given up is dropped when it is dequeued, or by the next sweep.
 *
 * Invariants: No request starts while the node is at the limit, or after its client's deadline. No request waits while the node is below
 * the limit. At most `admissionQueueMax` requests are queued.
 *
 * The gate measures latency from admission to outcome. That includes disk, peers and event-loop delay, but not time in this queue or in the
 * client's socket. It samples one request in `sampleInterval`. Requests that failed to reach a quorum or have large values are excluded,
 * since their latency does not reflect the load.
 */

import { assert } from '../../../core/errors.ts';
import { AdmissionLimit } from '../../../core/latency/admission-limit.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import type { CancelTimer, Clock } from '../../../ports/clock.ts';
import type { Observer } from '../../../ports/observer.ts';
import { findDropCause, type WaitingClient } from './departed-clients.ts';

export type Admission =
  | { readonly kind: 'admitted'; readonly waitedMs: number }
  /**
   * - `too-late`: the request timed out in the queue.
   * - `full`: the queue is full.
   * - `client-gone`: the client has closed its connection.
   * - a `Closure`: the request timed out while the gate was closed for that reason.
   * - `stopping`: the node is stopping.
   */
  | { readonly kind: 'refused'; readonly reason: RefusalReason; readonly waitedMs: number };

export type RefusalReason = 'too-late' | 'full' | 'client-gone' | Closure | 'stopping';

/** Why the gate is closed: the node has yet to reach its peers, or it is switching to another placement. */
type Closure = 'no-peers' | 'switching';

export interface AdmissionStatus {
  /** The concurrency limit, and the numbers of requests in flight and queued. */
  readonly limit: number;
  readonly inFlight: number;
  readonly queued: number;
  /** How long the oldest queued request has waited. */
  readonly oldestMs: number;
  /**
   * Request latencies: the average in the latest measurement window, the baseline under light load, and the target. The first two are
   * undefined until measured.
   */
  readonly averageMs: number | undefined;
  readonly baselineMs: number | undefined;
  readonly targetMs: number;
}

interface QueuedRequest {
  readonly queuedAtMs: number;
  /** The client's deadline. */
  readonly deadlineMs: number;
  readonly client: WaitingClient | undefined;
  readonly resolve: (admission: Admission) => void;
}

/** Looked up once here, because the value is needed for every request. */
const { admissionSaturatedLength: saturatedLength } = replicaLimits;
/**
 * Latency is measured for one in this many requests, because reading the clock accounts for half of the gate's cost. The number is odd, so
 * that both reads and writes are measured if a client alternates between them.
 */
const sampleInterval = 7;
/**
 * The queue switches to LIFO once its oldest request has waited for this fraction of the client timeout. That request would be answered too
 * late anyway.
 */
const lifoThresholdFraction = 0.8;
/**
 * Smoothing weights for the estimated client timeout. One disconnect barely changes the estimate, but a few dozen change it substantially.
 * The effect of disconnects decays within a few seconds.
 */
const disconnectWeight = 0.05;
const timeoutDecayWeight = 0.02;
/** Marks a request whose latency is not sampled. */
export const notSampled = -1;

export class AdmissionGate {
  readonly #clock: Clock;
  readonly #observer: Pick<Observer, 'count'>;
  readonly #adaptiveLimit: AdmissionLimit;
  #effectiveLimit: number;
  #inFlightCount = 0;
  /** Queued requests in order of arrival. Entries before `#headIndex` have already been dequeued. */
  #queue: QueuedRequest[] = [];
  #headIndex = 0;
  #cancelSweep: CancelTimer | undefined;
  /** The reasons of the `close` calls that `open` has yet to undo, oldest first. */
  readonly #closures: Closure[] = [];
  #isStopping = false;
  // The current measurement window, and the average of the previous one.
  #windowEndsMs = 0;
  #inFlightPeak = 0;
  #startedCount = 0;
  #servedCount = 0;
  #sampleCount = 0;
  #sampledTotalMs = 0;
  #averageMs: number | undefined;
  /** The estimated client timeout, learned from recent disconnects. */
  #clientTimeoutMs: number = replicaLimits.admissionWaitMsMax;

  constructor(options: {
    readonly clock: Clock;
    readonly observer: Pick<Observer, 'count'>;
    readonly limit?: AdmissionLimit;
  }) {
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#adaptiveLimit = options.limit ?? new AdmissionLimit();
    this.#effectiveLimit = this.#adaptiveLimit.value;
  }

  get inFlight(): number {
    return this.#inFlightCount;
  }

  get queueLength(): number {
    return this.#queue.length - this.#headIndex;
  }

  /** True if the queue is so long that each connection should run only one request at a time. */
  get isSaturated(): boolean {
    return this.queueLength >= saturatedLength;
  }

  get status(): AdmissionStatus {
    const oldest = this.#queue[this.#headIndex];
    return {
      limit: this.#effectiveLimit,
      inFlight: this.#inFlightCount,
      queued: this.queueLength,
      oldestMs: oldest === undefined ? 0 : this.#clock.monotonicNow() - oldest.queuedAtMs,
      averageMs: this.#averageMs,
      baselineMs: this.#adaptiveLimit.baselineMs,
      targetMs: this.#adaptiveLimit.targetMs,
    };
  }

  /** Suspends admission: all requests are queued until each call of `close` is undone by a call of `open`. */
  close(reason: Closure): void {
    this.#closures.push(reason);
    this.#effectiveLimit = 0;
  }

  /** Undoes one `close`. Once all have been undone, admission resumes, starting with the queued requests. */
  open(reason: Closure): void {
    this.#closures.splice(this.#closures.indexOf(reason), 1);
    if (this.#closures.length > 0) return;
    this.#effectiveLimit = this.#adaptiveLimit.value;
    this.#admitWaiting(this.#clock.monotonicNow());
  }

  /** Admits a request if there is capacity, and returns true if so. The caller must then call `leave` once. */
  tryEnter(): boolean {
    if (this.#inFlightCount >= this.#effectiveLimit) return false;
    if (++this.#inFlightCount > this.#inFlightPeak) this.#inFlightPeak = this.#inFlightCount;
    return true;
  }

  /** Queues a request that `tryEnter` did not admit. It waits for at most `waitMsMax`. If it is admitted, `leave` must be called. */
  wait(options: {
    readonly client: WaitingClient | undefined;
    readonly waitMsMax: number;
  }): Promise<Admission> {
    if (this.#isStopping) return refuseImmediately('stopping');
    assert(
      this.#inFlightCount >= this.#effectiveLimit,
      'no request may wait while the node is below its limit',
    );
    if (this.queueLength >= replicaLimits.admissionQueueMax) {
      this.#observer.count('admission.refused.full');
      return refuseImmediately('full');
    }
    this.#observer.count('admission.queued');
    const queuedAtMs = this.#clock.monotonicNow();
    const deadlineMs = queuedAtMs + options.waitMsMax;
    this.#scheduleSweep(queuedAtMs);
    return new Promise((resolve) => {
      this.#queue.push({ queuedAtMs, deadlineMs, client: options.client, resolve });
    });
  }

  /** Call when an admitted request starts, and pass the result to `leave`. Returns the start time, or `notSampled`. */
  startSample(): number {
    return ++this.#startedCount % sampleInterval === 0 ? this.#clock.monotonicNow() : notSampled;
  }

  /** Call when a request finishes. `reflectsLoad` is true if the request's latency reflects the load. */
  leave(startedAtMs: number, reflectsLoad: boolean): void {
    assert(this.#inFlightCount > 0, 'only an admitted request can leave');
    this.#inFlightCount--;
    if (reflectsLoad) this.#servedCount++;
    const isSampled = startedAtMs !== notSampled;
    if (!isSampled && this.queueLength === 0) return;
    const nowMs = this.#clock.monotonicNow();
    if (isSampled) {
      if (reflectsLoad) {
        this.#sampleCount++;
        this.#sampledTotalMs += nowMs - startedAtMs;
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
    for (let waiter = this.#dequeueOldest(); waiter !== undefined; waiter = this.#dequeueOldest()) {
      refuse(waiter, 'stopping', nowMs);
    }
  }

  #endWindow(nowMs: number): void {
    // Requests were served but none was sampled, so extend the measurement window.
    if (this.#servedCount > 0 && this.#sampleCount === 0) return;
    this.#clientTimeoutMs += timeoutDecayWeight * (replicaLimits.admissionWaitMsMax - this.#clientTimeoutMs);
    this.#averageMs = this.#sampleCount === 0 ? undefined : this.#sampledTotalMs / this.#sampleCount;
    this.#adaptiveLimit.endWindow({ averageMs: this.#averageMs, inFlightMax: this.#inFlightPeak });
    if (this.#closures.length === 0) this.#effectiveLimit = this.#adaptiveLimit.value;
    this.#windowEndsMs = nowMs + replicaLimits.admissionWindowMs;
    this.#inFlightPeak = this.#inFlightCount;
    this.#servedCount = 0;
    this.#sampleCount = 0;
    this.#sampledTotalMs = 0;
  }

  #admitWaiting(nowMs: number): void {
    while (this.#inFlightCount < this.#effectiveLimit) {
      const waiter = this.#isLifo(nowMs) ? this.#dequeueNewest() : this.#dequeueOldest();
      if (waiter === undefined) return;
      if (this.#keepOrRefuse(waiter, nowMs)) {
        const hasEntered = this.tryEnter();
        assert(hasEntered, 'no request may start while the node is at its limit');
        waiter.resolve({ kind: 'admitted', waitedMs: nowMs - waiter.queuedAtMs });
      }
    }
  }

  #isLifo(nowMs: number): boolean {
    const oldest = this.#queue[this.#headIndex];
    return oldest !== undefined && nowMs - oldest.queuedAtMs >= lifoThresholdFraction * this.#clientTimeoutMs;
  }

  /**
   * Returns true if the client has not given up, its deadline has not passed, and the request arrived after `queuedAfterMs`. Otherwise refuses
   * the request.
   */
  #keepOrRefuse(waiter: QueuedRequest, nowMs: number, queuedAfterMs = Number.NEGATIVE_INFINITY): boolean {
    if (findDropCause(waiter.client, 'overload') !== undefined) {
      this.#observer.count('admission.dropped');
      this.#clientTimeoutMs += disconnectWeight * (nowMs - waiter.queuedAtMs - this.#clientTimeoutMs);
      refuse(waiter, 'client-gone', nowMs);
      return false;
    }
    if (nowMs < waiter.deadlineMs && waiter.queuedAtMs > queuedAfterMs) return true;
    this.#observer.count('admission.refused.late');
    refuse(waiter, this.#closures[0] ?? 'too-late', nowMs);
    return false;
  }

  #dequeueOldest(): QueuedRequest | undefined {
    const waiter = this.#queue[this.#headIndex];
    if (waiter === undefined) return undefined;
    this.#headIndex++;
    // Remove the dequeued entries once they make up half of the array.
    if (this.#headIndex * 2 >= this.#queue.length) {
      this.#queue.splice(0, this.#headIndex);
      this.#headIndex = 0;
    }
    return waiter;
  }

  #dequeueNewest(): QueuedRequest | undefined {
    const waiter = this.#queue.pop();
    if (this.queueLength === 0) {
      this.#queue = [];
      this.#headIndex = 0;
    }
    return waiter;
  }

  #scheduleSweep(nowMs: number): void {
    const dueMs = nowMs + replicaLimits.admissionSweepMs;
    this.#cancelSweep ??= this.#clock.startTimer(replicaLimits.admissionSweepMs, () => this.#sweep(dueMs));
  }

  /**
   * Refuses requests that are too old or whose clients have disconnected. Also ends the measurement window if it is due, and admits queued
   * requests. Those two steps normally run in `leave`, but `leave` is not called while all requests in flight hang.
   */
  #sweep(dueMs: number): void {
    this.#cancelSweep = undefined;
    const nowMs = this.#clock.monotonicNow();
    const wasPaused = nowMs - dueMs > replicaLimits.admissionSweepMs;
    const ignoresWaitLimit = wasPaused || this.#closures.length > 0;
    const queuedAfterMs = ignoresWaitLimit ? undefined : nowMs - replicaLimits.admissionWaitMsMax;
    const waiting = this.#queue.slice(this.#headIndex);
    this.#queue = waiting.filter((waiter) => this.#keepOrRefuse(waiter, nowMs, queuedAfterMs));
    this.#headIndex = 0;
    if (nowMs >= this.#windowEndsMs) this.#endWindow(nowMs);
    this.#admitWaiting(nowMs);
    if (this.queueLength > 0) this.#scheduleSweep(nowMs);
  }
}

function refuse(waiter: QueuedRequest, reason: RefusalReason, nowMs: number): void {
  waiter.resolve({ kind: 'refused', reason, waitedMs: nowMs - waiter.queuedAtMs });
}

function refuseImmediately(reason: RefusalReason): Promise<Admission> {
  return Promise.resolve({ kind: 'refused', reason, waitedMs: 0 });
}
