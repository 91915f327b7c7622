/**
 * The core of a simulation: a single event queue, ordered by virtual time.
 *
 * A run is one synchronous call. It takes the earliest event, runs it, drains all microtasks, and repeats. No other code runs in between,
 * so the seed determines the history. Events due in the same microsecond run in a random order derived from the seed. If the queue empties
 * before the work is done, `run` reports this deadlock to its caller. Technique: FoundationDB (Zhou et al. 2021), TigerBeetle's VOPR.
 */

import { StoreError } from '../../core/errors.ts';
import type { DrainMicrotasks } from './drain.ts';
import type { SimRandom } from './sim-random.ts';
import type { TraceHash } from './trace-hash.ts';

/** Cancels an event; has no effect if the event has already run. */
export type CancelEvent = () => void;

interface SimEvent {
  readonly atMicros: number;
  readonly tieBreaker: number;
  readonly sequence: number;
  /** Undefined if the event was cancelled; it is then skipped. */
  callback: (() => void) | undefined;
}

/** Maximum number of events at the same virtual time. Exceeding it is reported as a livelock. */
const eventsPerMicrosecondMax = 100_000;
/** Cancelled events are removed from the heap in bulk only once there are more than this many. */
const cancelledCountMax = 1_024;

export class Scheduler {
  readonly trace: TraceHash;
  readonly #random: SimRandom;
  readonly #drain: DrainMicrotasks;
  #heap: SimEvent[] = [];
  #cancelledCount = 0;
  #sequence = 0;
  #nowMicros = 0;
  #eventCount = 0;
  #stopped = false;

  constructor(options: {
    readonly random: SimRandom;
    readonly drain: DrainMicrotasks;
    readonly trace: TraceHash;
  }) {
    this.#random = options.random;
    this.#drain = options.drain;
    this.trace = options.trace;
  }

  /** Virtual time since the start of the run, in whole microseconds. */
  get nowMicros(): number {
    return this.#nowMicros;
  }

  get eventCount(): number {
    return this.#eventCount;
  }

  /** The number of scheduled events, excluding cancelled events. */
  get pendingCount(): number {
    return this.#heap.length - this.#cancelledCount;
  }

  /** Runs `callback` after a delay; fractions of a microsecond are rounded up. */
  after(delayMicros: number, callback: () => void): CancelEvent {
    return this.at(this.#nowMicros + Math.max(0, Math.ceil(delayMicros)), callback);
  }

  /** Runs `callback` at `timeMicros`, or at the current virtual time if that is later. */
  at(timeMicros: number, callback: () => void): CancelEvent {
    const event: SimEvent = {
      atMicros: Math.max(timeMicros, this.#nowMicros),
      tieBreaker: this.#random.next(),
      sequence: this.#sequence++,
      callback,
    };
    this.#push(event);
    return () => {
      if (event.callback === undefined) return;
      event.callback = undefined;
      this.#cancelledCount += 1;
      if (this.#cancelledCount > cancelledCountMax && this.#cancelledCount * 2 > this.#heap.length)
        this.#removeCancelled();
    };
  }

  /** Makes `run` return after the current event. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Runs events until `until` returns true, `stop` is called, the queue is empty or `deadlineMicros` is
   * reached. Returns which of these happened.
   */
  run(
    options: { readonly until?: () => boolean; readonly deadlineMicros?: number } = {},
  ): 'done' | 'stopped' | 'empty' | 'deadline' {
    const deadline = options.deadlineMicros ?? Number.POSITIVE_INFINITY;
    this.#stopped = false;
    this.#drain();
    let eventsAtSameTime = 0;
    for (;;) {
      if (options.until?.() === true) return 'done';
      const event = this.#heap[0];
      if (event === undefined) return 'empty';
      if (event.atMicros > deadline) {
        this.#nowMicros = Math.max(this.#nowMicros, deadline);
        return 'deadline';
      }
      this.#popFirst();
      const { callback } = event;
      if (callback === undefined) {
        this.#cancelledCount -= 1;
        continue;
      }
      eventsAtSameTime = event.atMicros === this.#nowMicros ? eventsAtSameTime + 1 : 0;
      if (eventsAtSameTime > eventsPerMicrosecondMax) {
        throw new StoreError(
          'INTERNAL',
          `livelock at ${this.#nowMicros} µs: events keep running without advancing virtual time`,
        );
      }
      this.#nowMicros = event.atMicros;
      this.#eventCount += 1;
      this.trace.add(event.atMicros);
      event.callback = undefined;
      callback();
      this.#drain();
      if (this.#stopped) return 'stopped';
    }
  }

  #removeCancelled(): void {
    const liveEvents = this.#heap.filter((event) => event.callback !== undefined);
    // A sorted array is a valid heap, and sorting is simpler than sifting each event.
    this.#heap = liveEvents.sort((left, right) => (isBefore(left, right) ? -1 : 1));
    this.#cancelledCount = 0;
  }

  #push(event: SimEvent): void {
    const heap = this.#heap;
    let index = heap.length;
    heap.push(event);
    while (index > 0) {
      const parentIndex = (index - 1) >>> 1;
      const parent = heap[parentIndex];
      if (parent === undefined || !isBefore(event, parent)) break;
      heap[index] = parent;
      index = parentIndex;
    }
    heap[index] = event;
  }

  #popFirst(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let index = 0;
    for (;;) {
      let childIndex = 2 * index + 1;
      let child = heap[childIndex];
      if (child === undefined) break;
      const right = heap[childIndex + 1];
      if (right !== undefined && isBefore(right, child)) {
        child = right;
        childIndex += 1;
      }
      if (!isBefore(child, last)) break;
      heap[index] = child;
      index = childIndex;
    }
    heap[index] = last;
  }
}

function isBefore(left: SimEvent, right: SimEvent): boolean {
  if (left.atMicros !== right.atMicros) return left.atMicros < right.atMicros;
  if (left.tieBreaker !== right.tieBreaker) return left.tieBreaker < right.tieBreaker;
  return left.sequence < right.sequence;
}
