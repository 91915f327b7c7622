/**
 * Suppresses repeated log lines about connection failures. A peer that is down or refuses connections may be redialled for hours, and an
 * unknown host may connect repeatedly.
 *
 * For each source (a peer or an address), a line is logged only if the message has changed, and at most once per interval. The last message
 * is remembered for a limited number of sources.
 */

import { networkLimits } from '../network-limits.ts';

interface LoggedMessage {
  readonly message: string;
  readonly atMs: number;
}

export class LogThrottle {
  readonly #lastLogged = new Map<string, LoggedMessage>();

  /** Whether `message` should be logged for `source`. If so, records it as logged. */
  shouldLog(source: string, message: string, nowMs: number): boolean {
    const last = this.#lastLogged.get(source);
    if (last !== undefined) {
      if (last.message === message || nowMs - last.atMs < networkLimits.connectionLogIntervalMs) return false;
      this.#lastLogged.delete(source);
    }
    if (this.#lastLogged.size >= networkLimits.connectionLogSourcesMax) {
      for (const oldest of this.#lastLogged.keys()) {
        this.#lastLogged.delete(oldest);
        break;
      }
    }
    this.#lastLogged.set(source, { message, atMs: nowMs });
    return true;
  }

  /** Clears the state of a source that has recovered, so that its next failure is logged. */
  reset(source: string): void {
    this.#lastLogged.delete(source);
  }
}
