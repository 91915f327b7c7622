/**
 * Notices that this process stood still, and then delays each write until it is known whether its client has gone.
 *
 * While a process is paused, clients give up, close their connections, and write anew through other nodes. Their
 * requests still lie in the sockets, each before the end of its connection. Carried out at once, they would get a present
 * stamp, and replace newer values.
 *
 * So for some seconds each write waits for a few turns of the event loop, in which the end of its connection is read if
 * there is one. New connections are accepted one in a turn, so their requests may come late. A frontend that
 * knows that a request was sent after the stall says so, and the request then runs although its client has gone.
 */

import { nextTurn, sleep, type CancelTimer, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { WaitingClient } from './admission-gate.ts';

/** An idle process looks at the clock this often. */
const tickMs = 100;
/** A shorter silence may be a busy moment, or a late timer. */
const standstillMsMin = 250;
/** After a pause of the whole machine, the end of a connection may come a little later than the request before it. */
const readWithinMs = 50;
/** Turns of the event loop from a request to the end of its connection, with one to spare. */
const readWithinTurns = 3;
const suspiciousMs = 5_000;

export class Standstill {
  readonly #clock: Clock;
  readonly #observer: Pick<Observer, 'count'>;
  /** When this process was last seen running. A machine that was suspended shows it by its wall clock alone. */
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
   * Resolves once the end of a connection has been read if it lay behind a request that is here now; undefined if this
   * process has not stood still lately. Call it before a request gets a stamp.
   */
  endsRead(): Promise<void> | undefined {
    this.#look();
    return this.#isSuspicious ? this.#readOn() : undefined;
  }

  /** True if the client has gone, and its request may be older than the end of a recent stall. */
  isLeftBehind(client: WaitingClient | undefined): boolean {
    return client?.isGone === true && this.#isSuspicious && client.sentAfterStalls !== this.#stalls;
  }

  /** Calls `listener` with the number of stalls so far: now, and after each further one. */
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
      // The process may have stood still again.
      this.#look();
    } while (endedAtMs !== this.#endedAtMs);
  }
}
