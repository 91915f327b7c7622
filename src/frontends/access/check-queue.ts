/**
 * A queue that limits the number of concurrent password checks.
 *
 * Addresses are served round-robin: an address that sends a thousand passwords delays each other address by one check, not by a
 * thousand.
 */

export class CheckQueue {
  readonly #concurrencyMax: number;
  /** The queued checks for each address. The first entry is the next address to be served. */
  readonly #waiting = new Map<string, (() => Promise<void>)[]>();
  #running = 0;

  constructor(concurrencyMax: number) {
    this.#concurrencyMax = concurrencyMax;
  }

  /** Queues `check`, and resolves or rejects with its result. */
  run(source: string, check: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const checks = this.#waiting.get(source) ?? [];
      checks.push(() => check().then(resolve, reject));
      this.#waiting.set(source, checks);
      this.#startNext();
    });
  }

  #startNext(): void {
    const [first] = this.#waiting;
    if (first === undefined || this.#running >= this.#concurrencyMax) return;
    const [source, checks] = first;
    const check = checks.shift();
    this.#waiting.delete(source);
    if (checks.length > 0) this.#waiting.set(source, checks);
    this.#running++;
    void check?.().then(() => {
      this.#running--;
      this.#startNext();
    });
  }
}
