/**
 * A rate-limited log, which stays readable even if an operation fails ten thousand times a second.
 *
 * Lines with the same event and code are written at most once per `replicaLimits.logRepeatMs`, and the next line reports how many were
 * suppressed. While the event continues, the interval grows to `logRepeatMsMax`. So a disk that stays full for days is not filled further
 * by its own error messages. Counters are never suppressed, so monitoring sees every event. Events and codes are fixed names in the source,
 * so the table of latest lines stays small.
 */

import { replicaLimits } from '../replica-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { LogFields, LogLevel, Observer } from '../../ports/observer.ts';

interface LatestLine {
  atMs: number;
  /** The minimum interval before the next line with the same event and code. */
  pauseMs: number;
  suppressed: number;
}

export class PacedLog implements Observer {
  readonly #next: Observer;
  readonly #clock: Clock;
  readonly #latestLines = new Map<string, LatestLine>();

  constructor(next: Observer, clock: Clock) {
    this.#next = next;
    this.#clock = clock;
  }

  log(level: LogLevel, event: string, message: string, fields: LogFields = {}): void {
    const { logRepeatMs, logRepeatMsMax } = replicaLimits;
    const nowMs = this.#clock.monotonicNow();
    const subject = `${event} ${String(fields['code'] ?? '')}`;
    const latest = this.#latestLines.get(subject);
    if (latest === undefined) {
      this.#latestLines.set(subject, { atMs: nowMs, pauseMs: logRepeatMs, suppressed: 0 });
      this.#next.log(level, event, message, fields);
      return;
    }
    if (nowMs - latest.atMs < latest.pauseMs) {
      latest.suppressed++;
      return;
    }
    const { suppressed } = latest;
    latest.atMs = nowMs;
    latest.pauseMs = suppressed === 0 ? logRepeatMs : Math.min(2 * latest.pauseMs, logRepeatMsMax);
    latest.suppressed = 0;
    this.#next.log(level, event, message, suppressed === 0 ? fields : { ...fields, suppressed });
  }

  count(counter: string, by?: number): void {
    this.#next.count(counter, by);
  }
}
