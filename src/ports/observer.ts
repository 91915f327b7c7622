/**
 * The interface for logging and metrics.
 *
 * Every log entry has an event name, a human-readable message, and structured fields. Counters only increase. Gauges are read on demand, so
 * they are not part of this interface.
 */

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogFields = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Observer {
  /** `event` is a stable dotted name such as `log.quarantined`. `message` tells the operator what to do. */
  log(level: LogLevel, event: string, message: string, fields?: LogFields): void;
  /** Increments the named counter, such as `puts.acknowledged`. */
  count(counter: string, amount?: number): void;
}

/** Discards all messages and counts. */
export const silentObserver: Observer = { log() {}, count() {} };
