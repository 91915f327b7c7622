/**
 * Counts how often rare code paths are taken, since a path that is never taken is never tested.
 *
 * A count that stays at zero across all seeds shows that the injected faults are too mild.
 */

export class Coverage {
  readonly #counts = new Map<string, number>();

  count(name: string, amount = 1): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + amount);
  }

  read(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  /** Adds all counts of another run. */
  addAll(other: Coverage): void {
    for (const [name, count] of other.#counts) this.count(name, count);
  }

  /** Returns all counts, sorted by name. */
  entries(): [name: string, count: number][] {
    return [...this.#counts].sort(([left], [right]) => (left < right ? -1 : 1));
  }
}
