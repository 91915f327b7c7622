/**
 * A rate-limited log, which stays readable even if an operation fails ten thousand times a second.
 *
 * Lines with the same event and code are written at most once per `replicaLimits.logRepeatMs`, and the next line reports how many were
 * suppressed. While the event continues, the interval grows to `logRepeatMsMax`. So a disk that stays full for days is not filled further
 * by its own error messages. Counters are never suppressed, so monitoring sees every event. Events and codes are fixed names in the source,
 * so the table of latest lines stays small.
 */

import { replicaLimits } from './replica-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { LogFields, LogLevel, Observer } from '../../ports/observer.ts';

interface LatestLine {
  atMs: number;
  /** The minimum interval before the next line with the same event and code. */
  intervalMs: number;
  suppressed: number;
}

export class RateLimitedLog implements Observer {
  readonly #inner: Observer;
  readonly #clock: Clock;
  readonly #latestLines = new Map<string, LatestLine>();

  constructor(inner: Observer, clock: Clock) {
    this.#inner = inner;
    this.#clock = clock;
  }

  log(level: LogLevel, event: string, message: string, fields: LogFields = {}): void {
    const { logRepeatMs, logRepeatMsMax } = replicaLimits;
    const nowMs = this.#clock.monotonicNow();
    const rateLimitKey = `${event} ${String(fields['code'] ?? '')}`;
    const latest = this.#latestLines.get(rateLimitKey);
    if (latest === undefined) {
      this.#latestLines.set(rateLimitKey, { atMs: nowMs, intervalMs: logRepeatMs, suppressed: 0 });
      this.#inner.log(level, event, message, fields);
      return;
    }
    if (nowMs - latest.atMs < latest.intervalMs) {
      latest.suppressed++;
      return;
    }
    const { suppressed } = latest;
    latest.atMs = nowMs;
    latest.intervalMs = suppressed === 0 ? logRepeatMs : Math.min(2 * latest.intervalMs, logRepeatMsMax);
    latest.suppressed = 0;
    this.#inner.log(level, event, message, suppressed === 0 ? fields : { ...fields, suppressed });
  }

  count(counter: string, by?: number): void {
    this.#inner.count(counter, by);
  }
}
