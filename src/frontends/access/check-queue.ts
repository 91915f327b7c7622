/**
 * A queue that limits the number of concurrent password checks.
 *
 * Addresses are served round-robin: an address that sends a thousand passwords delays each other address by one check, not by a
 * thousand.
 */

export class CheckQueue {
  readonly #atOnceMax: number;
  /** The queued checks for each address. The first entry is the next address to be served. */
  readonly #waiting = new Map<string, (() => Promise<void>)[]>();
  #running = 0;

  constructor(atOnceMax: number) {
    this.#atOnceMax = atOnceMax;
  }

  /** Queues `check`, and resolves or rejects with its result. */
  run(source: string, check: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const checks = this.#waiting.get(source) ?? [];
      checks.push(() => check().then(resolve, reject));
      this.#waiting.set(source, checks);
      this.#next();
    });
  }

  #next(): void {
    const [first] = this.#waiting;
    if (first === undefined || this.#running >= this.#atOnceMax) return;
    const [source, checks] = first;
    const check = checks.shift();
    this.#waiting.delete(source);
    if (checks.length > 0) this.#waiting.set(source, checks);
    this.#running++;
    void check?.().then(() => {
      this.#running--;
      this.#next();
    });
  }
}
