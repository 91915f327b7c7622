/**
 * Judges a client that closes its connection, by how long it had waited for its oldest unanswered request. That decides whether its writes
 * may be dropped (node/requests/admission/departed-clients.ts).
 *
 *   the client has waited                    it counts as
 *   at most 50 ms                            having left at once
 *   longer, while the node was looking       having given up
 *   for a time that the node cannot tell     having left at once, until its request may be a second old
 *
 * The node cannot tell if the request and its EOF may have sat in a socket buffer: during a pause of the process or in reading, in the listen
 * backlog, or through a long event-loop tick. The wait in the backlog or during a short pause is overestimated, so it counts only if the
 * client could have timed out.
 */

import { unattendedWaitMsMax, type ClientPresence } from '../../node/requests/admission/departed-clients.ts';
import type { EventLoop } from './event-loop.ts';
import type { StallBacklog } from './stall-backlog.ts';

/** The shortest timeout that clients commonly use. */
const clientTimeoutMsMin = 100;
const atOnceMsMax = clientTimeoutMsMin / 2;
/** After reading has resumed, the socket buffers at both ends may deliver old input for this long. */
const backlogMsMax = 250;

export type StallHistory = Pick<StallBacklog, 'drainedStallCount' | 'measurePauseAgeMs' | 'shortPauses'>;

export interface DepartureClock {
  /** Is not read for each request. */
  readonly now: () => number;
  readonly after: EventLoop['after'];
}

export class DepartureTimer {
  readonly presence: ClientPresence;
  readonly #stalls: StallHistory;
  readonly #clock: DepartureClock;
  /** The wait in the listen backlog, and until when input may date from it. */
  readonly #acceptWaitMs: number;
  readonly #earlyInputUntilMs: number;
  /** When the client may have begun to wait, and the number of stalls before that. */
  #sinceMs = Number.NEGATIVE_INFINITY;
  #stallCountBefore = 0;
  /** Until when input may be old: infinite while reading is paused, and undefined once the connection has caught up. */
  #backlogUntilMs: number | undefined;
  #hasEnded = false;

  /** `acceptWaitMs` comes from listen-backlog.ts. */
  constructor(presence: ClientPresence, stalls: StallHistory, clock: DepartureClock, acceptWaitMs: number) {
    this.presence = presence;
    this.#stalls = stalls;
    this.#clock = clock;
    this.#acceptWaitMs = acceptWaitMs;
    this.#earlyInputUntilMs = clock.now() + backlogMsMax;
  }

  /** Called for input that arrives while the connection has no unanswered request. */
  onIdleInput(nowMs: number): void {
    if (this.#backlogUntilMs !== undefined && nowMs < this.#backlogUntilMs) return;
    this.#backlogUntilMs = undefined;
    this.#sinceMs = nowMs;
    this.#stallCountBefore = this.presence.stallCountAtSend = this.#stalls.drainedStallCount;
  }

  /** Called for input that arrives behind unanswered requests. */
  onPipelinedInput(): void {
    if (this.#backlogUntilMs === undefined) this.presence.stallCountAtSend = this.#stalls.drainedStallCount;
  }

  onReadingPaused(): void {
    this.#backlogUntilMs = Infinity;
  }

  onReadingResumed(): void {
    if (this.#backlogUntilMs === Infinity) this.#backlogUntilMs = this.#clock.now() + backlogMsMax;
  }

  /** Called when the client closes or resets the connection. It has spent `uploadMs` on sending its request, and not on waiting. */
  onClientLeft(uploadMs = 0): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    const elapsedMs = this.#clock.now() - this.#sinceMs;
    const waitMs = elapsedMs - uploadMs;
    const acceptWaitMs = this.#sinceMs < this.#earlyInputUntilMs ? this.#acceptWaitMs : 0;
    const { shortPauses } = this.#stalls;
    const unreadMs = Math.max(acceptWaitMs, shortPauses.measureUnreadMs(elapsedMs));
    const pauseAgeMs = this.#stalls.measurePauseAgeMs(this.#stallCountBefore);
    const isQuick = waitMs <= atOnceMsMax && unreadMs + waitMs < clientTimeoutMsMin && pauseAgeMs === 0;
    const blindMs = Math.max(pauseAgeMs, shortPauses.measureUnpolledMs());
    const wasSeenWaiting = this.#backlogUntilMs === undefined && waitMs - blindMs > atOnceMsMax;
    const remainingMs = unattendedWaitMsMax - Math.max(unreadMs + waitMs, pauseAgeMs);
    // The time is negative if a wall clock has been set back.
    if (elapsedMs < 0 || wasSeenWaiting || remainingMs <= 0) return;
    this.presence.hasLeftAtOnce = true;
    if (!isQuick) this.#clock.after(remainingMs, () => this.presence.onGiveUp());
  }

  /** Called when the node cuts off unanswered requests. Even a client that has half-closed may then send them to another node. */
  onNodeClosed(): void {
    this.#hasEnded = true;
    this.presence.onGiveUp();
  }
}
