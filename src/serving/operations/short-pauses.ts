/**
 * Notices pauses of the process that are too short to count as a stall (node/requests/admission/stall-detector.ts). A client with a short
 * timeout can still send a request, give up and close during one, and the node then reads the request together with the EOF.
 */

import type { CancelTimer, Clock } from '../../ports/clock.ts';

/** A pause is overestimated by at most this. */
const checkIntervalMs = 20;
/** A shorter gap between two checks cannot hide a client's timeout. */
const pauseMsMin = 50;
/** Input that is read this long after a pause has arrived after it. A new connection takes a few ticks until it is read. */
const catchUpMs = 50;

export class ShortPauses {
  readonly #clock: Pick<Clock, 'monotonicNow' | 'startTimer'>;
  /** Undefined while not watching. */
  #checkedAtMs: number | undefined;
  /** The check before that. The sockets have been polled since. */
  #polledAfterMs = 0;
  /** The gap between the last two checks by the timer, if it was a pause. Input may stay unread through two pauses in a row. */
  #precedingPauseMs = 0;
  #latest = { startMs: Number.NEGATIVE_INFINITY, endMs: Number.NEGATIVE_INFINITY };
  /** The pause before the latest one. It is kept because the work on a request can itself count as a new pause. */
  #previous = this.#latest;
  #cancelCheck: CancelTimer = () => undefined;

  constructor(clock: Pick<Clock, 'monotonicNow' | 'startTimer'>) {
    this.#clock = clock;
  }

  /** Watches until `stop`. */
  watch(): void {
    const nowMs = this.#check();
    const gapMs = nowMs - (this.#checkedAtMs ?? nowMs);
    this.#precedingPauseMs = gapMs < pauseMsMin ? 0 : gapMs;
    this.#polledAfterMs = this.#checkedAtMs ?? nowMs;
    this.#checkedAtMs = nowMs;
    this.#cancelCheck = this.#clock.startTimer(checkIntervalMs, () => this.watch());
  }

  stop(): void {
    this.#cancelCheck();
    this.#checkedAtMs = undefined;
  }

  /** How long a pause may have kept input unread, if that input was read `agoMs` ago. */
  measureUnreadMs(agoMs: number): number {
    if (this.#checkedAtMs === undefined) return 0;
    const readAtMs = this.#check() - agoMs;
    const recent = [this.#previous, this.#latest].filter(({ endMs }) => readAtMs < endMs + catchUpMs);
    return Math.max(0, ...recent.map(({ startMs, endMs }) => Math.min(readAtMs, endMs) - startMs));
  }

  /** For how long an EOF that is read now may have been pending. */
  measureUnpolledMs(): number {
    return this.#checkedAtMs === undefined ? 0 : this.#clock.monotonicNow() - this.#polledAfterMs;
  }

  /** Returns the time. Only the timer ends a pause, since the sockets may not have been polled before it fires. */
  #check(): number {
    const nowMs = this.#clock.monotonicNow();
    const startMs = this.#checkedAtMs ?? nowMs;
    if (nowMs - startMs < pauseMsMin) return nowMs;
    if (this.#latest.endMs <= startMs) this.#previous = this.#latest;
    this.#latest = { startMs: startMs - this.#precedingPauseMs, endMs: nowMs };
    return nowMs;
  }
}
