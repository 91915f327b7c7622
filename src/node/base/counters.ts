/** An observer that stores counter values so that they can be read back. It also forwards all logs and counts to the wrapped observer. */

import type { LogFields, LogLevel, Observer } from '../../ports/observer.ts';

export class Counters implements Observer {
  readonly #inner: Observer;
  readonly #values = new Map<string, number>();

  constructor(inner: Observer) {
    this.#inner = inner;
  }

  log(level: LogLevel, event: string, message: string, fields?: LogFields): void {
    this.#inner.log(level, event, message, fields);
  }

  count(counter: string, amount = 1): void {
    this.#values.set(counter, (this.#values.get(counter) ?? 0) + amount);
    this.#inner.count(counter, amount);
  }

  /** The value of a counter; 0 if it was never incremented. */
  read(counter: string): number {
    return this.#values.get(counter) ?? 0;
  }

  readAll(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#values);
  }
}
