/**
 * Detects stalls of writes: a pause of this process, or a long wait for the disk. After a stall, each write is delayed until it is known
 * whether its client has disconnected.
 *
 * While a process is paused, clients time out, close their connections, and write again through other nodes. Their old requests are still
 * in the socket buffers, each followed by an EOF. If those requests ran immediately, they would get current timestamps and overwrite newer
 * values.
 *
 * So for some seconds after a stall, each write waits a few event-loop ticks, which is enough to read a pending EOF on its connection. That
 * period lasts seconds because only one new connection is accepted per tick, so old requests may surface well after the stall.
 * departed-clients.ts then decides which writes are dropped.
 *
 * A long wait for the disk before writes can start counts as a stall too, since it gives their clients the same time to leave.
 */

import { yieldToEventLoop, sleep, type CancelTimer, type Clock } from '../../../ports/clock.ts';
import type { Observer } from '../../../ports/observer.ts';
import type { FreezeDetector } from '../../peers/clock/freeze-detector.ts';
import {
  findDropCause,
  mayHaveSentBefore,
  recordDrop,
  unattendedWaitMsMax,
  type Stall,
  type WaitingClient,
} from './departed-clients.ts';

/** The interval at which the clock is read to detect stalls while the process is idle. */
const checkIntervalMs = 100;
/** The shortest gap between two clock readings that counts as a stall. A shorter gap may be caused by a burst of load or a late timer. */
const stallMsMin = 250;
/** The minimum wait after a stall. If the whole machine was paused, an EOF may arrive slightly later than the request that precedes it. */
const eofWaitMs = 50;
/** The number of event-loop ticks between reading a request and reading the EOF that follows it, plus one as a margin. */
const eofWaitTicks = 3;
/** The length of the period after a stall during which writes are delayed. */
const postStallPeriodMs = 5_000;
/** This many pauses last longer than any write that a departed client may still expect to run. */
const pausesKeptMax = unattendedWaitMsMax / stallMsMin + 1;

interface StallDetectorOptions {
  readonly clock: Clock;
  readonly observer: Observer;
  /** Reports the pauses that neither clock shows (B6 in docs/internals/clocks-and-rebuilds.md). */
  readonly nodeClock?: { readonly freezeDetector: Pick<FreezeDetector, 'freezeCount'> };
}

export class StallDetector {
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #freezeDetector: Pick<FreezeDetector, 'freezeCount'>;
  #seenFreezeCount: number;
  /** When this process was last seen running, by the monotonic and the wall clock. Either may miss a pause. */
  #lastSeenMs: number;
  #lastSeenWallMs: number;
  #stallEndedAtMs = Number.NEGATIVE_INFINITY;
  #stallCount = 0;
  #latestStall: Stall | undefined;
  /** The latest pauses of the process, each with the value of `#stallCount` after it. */
  #pauses: readonly { readonly stallCount: number; readonly startedAtMs: number }[] = [];
  #stallCountAtFreeze = 0;
  readonly #listeners: ((stallCount: number) => void)[] = [];
  #cancelCheck: CancelTimer = () => undefined;
  #isWatchingSave = false;

  constructor({ clock, observer, nodeClock }: StallDetectorOptions) {
    this.#clock = clock;
    this.#observer = observer;
    this.#freezeDetector = nodeClock?.freezeDetector ?? { freezeCount: 0 };
    this.#seenFreezeCount = this.#freezeDetector.freezeCount;
    this.#lastSeenMs = clock.monotonicNow();
    this.#lastSeenWallMs = clock.wallNow();
    this.#scheduleCheck();
  }

  /**
   * Returns a promise that resolves once this process has read any pending EOFs on the connections that have sent requests. Returns
   * undefined if this process has not stalled recently. Call it before giving a request its timestamp.
   */
  waitForPendingEofs(): Promise<void> | undefined {
    this.#checkForStall();
    return this.#hasRecentStall ? this.#drainEofs() : undefined;
  }

  /** Whether `waitForPendingEofs` would wait. */
  pollRecentStall(): boolean {
    this.#checkForStall();
    return this.#hasRecentStall;
  }

  /** The number of stalls so far, for a later call of `dropIfDisconnected`. */
  pollStallCount(): number {
    this.#checkForStall();
    return this.#stallCount;
  }

  /** See `AdmissionApi.isAbandoned`. */
  isAbandoned(client: WaitingClient | undefined): boolean {
    return findDropCause(client, this.#recentStall) !== undefined;
  }

  /** See `AdmissionApi.dropIfAbandoned`. */
  dropIfAbandoned(client: WaitingClient | undefined): boolean {
    const cause = findDropCause(client, this.#recentStall);
    if (cause !== undefined) recordDrop(this.#observer, client, cause);
    return cause !== undefined;
  }

  /** Like `dropIfAbandoned` for the stalls after `stallCount`, but does not spare a client that closed right after sending. */
  dropIfDisconnected(client: WaitingClient | undefined, stallCount: number): boolean {
    const stall = this.#latestStall;
    if (client?.isDisconnected !== true || stall === undefined || stall.count <= stallCount) return false;
    if (!mayHaveSentBefore(client, stall)) return false;
    recordDrop(this.#observer, client, stall.cause);
    return true;
  }

  /** See `AdmissionApi.measurePauseAgeMs`. */
  measurePauseAgeMs(stallCount: number): number {
    this.#checkForStall();
    const first = this.#pauses.find((pause) => pause.stallCount > stallCount);
    return first === undefined ? 0 : this.#lastSeenMs - first.startedAtMs;
  }

  /** Counts a stall if a save of the clock's bound takes long. Call it before awaiting `save`, so that the stall is known by then. */
  watchSave(save: Promise<void>): void {
    if (this.#isWatchingSave) return;
    this.#isWatchingSave = true;
    const sinceMs = this.#clock.monotonicNow();
    const onEnd = (): void => {
      this.#isWatchingSave = false;
      this.#checkForStall();
      if (this.#lastSeenMs - sinceMs < stallMsMin) return;
      // A pause of the process during the save is not the disk's fault.
      const tookMs = Math.round(this.#lastSeenMs - Math.max(sinceMs, this.#stallEndedAtMs));
      if (tookMs < stallMsMin) return this.#recordStall('pause');
      this.#observer.count('disk.stalled');
      this.#observer.log(
        'warn',
        'disk.stalled',
        `writes waited ${tookMs} ms for the disk before they could start`,
        { tookMs },
      );
      this.#recordStall('disk');
    };
    save.then(onEnd, onEnd);
  }

  /** Calls `listener` with the number of stalls so far: immediately, and after each further stall. */
  subscribe(listener: (stallCount: number) => void): void {
    this.#listeners.push(listener);
    listener(this.#stallCount);
  }

  stop(): void {
    this.#cancelCheck();
  }

  get #hasRecentStall(): boolean {
    return this.#lastSeenMs - this.#stallEndedAtMs < postStallPeriodMs;
  }

  get #recentStall(): Stall | undefined {
    // The reply that lets an update go on may be the one that reveals a freeze.
    if (this.#freezeDetector.freezeCount > this.#seenFreezeCount) this.#checkForStall();
    return this.#hasRecentStall ? this.#latestStall : undefined;
  }

  #scheduleCheck(): void {
    this.#cancelCheck = this.#clock.startTimer(checkIntervalMs, () => {
      this.#checkForStall();
      this.#scheduleCheck();
    });
  }

  #checkForStall(): void {
    const wallMs = this.#clock.wallNow();
    const nowMs = this.#clock.monotonicNow();
    const wasFrozen = this.#freezeDetector.freezeCount > this.#seenFreezeCount;
    const gapMs = wasFrozen ? Infinity : Math.max(nowMs - this.#lastSeenMs, wallMs - this.#lastSeenWallMs);
    this.#lastSeenMs = nowMs;
    this.#lastSeenWallMs = wallMs;
    this.#seenFreezeCount = this.#freezeDetector.freezeCount;
    if (gapMs < stallMsMin) return;
    this.#observer.count('standstills');
    const stallCount = this.#stallCount + 1;
    this.#pauses = [...this.#pauses, { stallCount, startedAtMs: nowMs - gapMs }].slice(-pausesKeptMax);
    if (wasFrozen) this.#stallCountAtFreeze = stallCount;
    this.#recordStall('pause');
  }

  #recordStall(cause: Stall['cause']): void {
    this.#stallEndedAtMs = this.#lastSeenMs;
    this.#latestStall = { cause, count: ++this.#stallCount, countAtFreeze: this.#stallCountAtFreeze };
    for (const listener of this.#listeners) listener(this.#stallCount);
  }

  async #drainEofs(): Promise<void> {
    let stallEndedAtMs;
    do {
      stallEndedAtMs = this.#stallEndedAtMs;
      const remainingMs = stallEndedAtMs + eofWaitMs - this.#lastSeenMs;
      if (remainingMs > 0) await sleep(this.#clock, remainingMs);
      for (let tick = 0; tick < eofWaitTicks; tick++) await yieldToEventLoop(this.#clock);
      // The process may have stalled again.
      this.#checkForStall();
    } while (stallEndedAtMs !== this.#stallEndedAtMs);
  }
}
