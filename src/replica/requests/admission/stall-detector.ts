/**
 * Detects that this process has stalled. After a stall, each write is delayed until it is known whether its client has disconnected.
 *
 * While a process is paused, clients time out, close their connections, and write again through other nodes. Their old requests are still
 * in the socket buffers, each followed by an EOF. If those requests ran immediately, they would get current timestamps and overwrite newer
 * values.
 *
 * So for some seconds after a stall, each write waits a few event-loop ticks, which is enough to read a pending EOF on its connection. That
 * period lasts seconds because only one new connection is accepted per tick, so old requests may surface well after the stall. If a
 * frontend knows that a request was sent after the stall, the request runs even if its client has disconnected.
 */

import { yieldToEventLoop, sleep, type CancelTimer, type Clock } from '../../../ports/clock.ts';
import type { Observer } from '../../../ports/observer.ts';
import type { WaitingClient } from './admission-gate.ts';

/** The interval at which the clock is read to detect stalls while the process is idle. */
const tickMs = 100;
/** The shortest gap between two clock readings that counts as a stall. A shorter gap may be caused by a burst of load or a late timer. */
const standstillMsMin = 250;
/** The minimum wait after a stall. If the whole machine was paused, an EOF may arrive slightly later than the request that precedes it. */
const readWithinMs = 50;
/** The number of event-loop ticks between reading a request and reading the EOF that follows it, plus one as a margin. */
const readWithinTurns = 3;
/** The length of the period after a stall during which writes are delayed. */
const suspiciousMs = 5_000;

export class Standstill {
  readonly #clock: Clock;
  readonly #observer: Pick<Observer, 'count'>;
  /**
   * When this process was last seen running, by the monotonic and the wall clock. Only the wall clock reveals that the machine was
   * suspended.
   */
  #seenMs: number;
  #seenWallMs: number;
  #endedAtMs = Number.NEGATIVE_INFINITY;
  #stalls = 0;
  readonly #listeners: ((stalls: number) => void)[] = [];
  #cancelTick: CancelTimer = () => undefined;

  constructor({ clock, observer }: { readonly clock: Clock; readonly observer: Pick<Observer, 'count'> }) {
    this.#clock = clock;
    this.#observer = observer;
    this.#seenMs = clock.monotonicNow();
    this.#seenWallMs = clock.wallNow();
    this.#tick();
  }

  /**
   * Returns a promise that resolves once this process has read any pending EOFs on the connections that have sent requests. Returns
   * undefined if this process has not stalled recently. Call it before giving a request its timestamp.
   */
  endsRead(): Promise<void> | undefined {
    this.#look();
    return this.#isSuspicious ? this.#readOn() : undefined;
  }

  /** True if the client has disconnected, and its request may have been sent before or during a recent stall. */
  isAbandoned(client: WaitingClient | undefined): boolean {
    return client?.isGone === true && this.#isSuspicious && client.sentAfterStalls !== this.#stalls;
  }

  /** Calls `listener` with the number of stalls so far: immediately, and after each further stall. */
  follow(listener: (stalls: number) => void): void {
    this.#listeners.push(listener);
    listener(this.#stalls);
  }

  stop(): void {
    this.#cancelTick();
  }

  get #isSuspicious(): boolean {
    return this.#seenMs - this.#endedAtMs < suspiciousMs;
  }

  #tick(): void {
    this.#cancelTick = this.#clock.startTimer(tickMs, () => {
      this.#look();
      this.#tick();
    });
  }

  #look(): void {
    const [nowMs, wallMs] = [this.#clock.monotonicNow(), this.#clock.wallNow()];
    const stoodMs = Math.max(nowMs - this.#seenMs, wallMs - this.#seenWallMs);
    this.#seenMs = nowMs;
    this.#seenWallMs = wallMs;
    if (stoodMs < standstillMsMin) return;
    this.#endedAtMs = nowMs;
    this.#observer.count('standstills');
    this.#stalls++;
    for (const listener of this.#listeners) listener(this.#stalls);
  }

  async #readOn(): Promise<void> {
    let endedAtMs;
    do {
      endedAtMs = this.#endedAtMs;
      const leftMs = endedAtMs + readWithinMs - this.#seenMs;
      if (leftMs > 0) await sleep(this.#clock, leftMs);
      for (let turn = 0; turn < readWithinTurns; turn++) await yieldToEventLoop(this.#clock);
      // The process may have stalled again.
      this.#look();
    } while (endedAtMs !== this.#endedAtMs);
  }
}
