/**
 * Detects that this process has stalled, and then delays each write until it is known whether its client has disconnected.
 *
 * While a process is paused, clients time out, close their connections, and write again through other nodes. Their old requests are still
 * in the socket buffers, each followed by an EOF. If they ran immediately, they would get current timestamps and overwrite newer values.
 *
 * So for some seconds after a stall each write waits a few ticks, in which the EOF of its connection is read if there is one. New
 * connections are accepted one per tick, so their requests may come late. If a frontend knows that a request was sent after the stall, the
 * request runs even though its client has disconnected.
 */

import { nextTurn, sleep, type CancelTimer, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { WaitingClient } from './admission-gate.ts';

/** An idle process reads the clock this often. */
const tickMs = 100;
/** The shortest gap between two clock readings that counts as a stall. A shorter gap may be just a busy moment or a late timer. */
const standstillMsMin = 250;
/** After a pause of the whole machine, the EOF may arrive a little later than the request before it. */
const readWithinMs = 50;
/** Event-loop ticks from reading a request to reading the EOF after it, with one to spare. */
const readWithinTurns = 3;
const suspiciousMs = 5_000;

export class Standstill {
  readonly #clock: Clock;
  readonly #observer: Pick<Observer, 'count'>;
  /** When this process was last seen running. After a suspend of the machine, only the wall clock shows the gap. */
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
   * Resolves once any EOF that follows an already received request has been read. Undefined if this process has not stalled recently. Call
   * it before a request gets a timestamp.
   */
  endsRead(): Promise<void> | undefined {
    this.#look();
    return this.#isSuspicious ? this.#readOn() : undefined;
  }

  /** True if the client has disconnected, and its request may have been sent before a recent stall was over. */
  isLeftBehind(client: WaitingClient | undefined): boolean {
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
      for (let turn = 0; turn < readWithinTurns; turn++) await nextTurn(this.#clock);
      // The process may have stalled again.
      this.#look();
    } while (endedAtMs !== this.#endedAtMs);
  }
}
