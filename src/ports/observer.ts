/**
 * Log and metrics, as a port.
 *
 * Every log entry has an event name, a sentence for people, and fields for machines. Counters only grow.
 * Gauges are read on request, so they need no port.
 */

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
export type LogFields = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Observer {
  /** `event` is a stable dotted name such as `log.quarantined`. `message` tells the operator what to do. */
  log(level: LogLevel, event: string, message: string, fields?: LogFields): void;
  /** Adds to the counter of that name, e.g. `puts.acknowledged`. */
  count(counter: string, by?: number): void;
}

/** Discards all messages and counts. */
export const silentObserver: Observer = { log() {}, count() {} };
