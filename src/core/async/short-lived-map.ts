/**
 * A map for a few short-lived entries, such as the keys with an update in flight.
 *
 * As entries are added and deleted, V8 repeatedly reallocates a `Map`'s hash table, and each old table points to its successor. Once one
 * table reaches the old generation, all later entries stay in memory until the next full garbage collection, even after they are deleted.
 * This class moves the live entries to a new `Map` before a table gets that old.
 */

/**
 * The minimum number of insertions before the `Map` is replaced. It is high enough to amortise the copy, and low enough that no table
 * reaches the old generation.
 */
const insertionsMin = 64;

export class ShortLivedMap<Key, Value> implements Pick<Map<Key, Value>, 'get' | 'has' | 'delete' | 'size'> {
  #entries = new Map<Key, Value>();
  #insertionsLeft = insertionsMin;

  get size(): number {
    return this.#entries.size;
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  has(key: Key): boolean {
    return this.#entries.has(key);
  }

  set(key: Key, value: Value): void {
    if (this.#insertionsLeft === 0) {
      this.#entries = new Map(this.#entries);
      this.#insertionsLeft = Math.max(insertionsMin, this.#entries.size);
    }
    this.#insertionsLeft--;
    this.#entries.set(key, value);
  }

  delete(key: Key): boolean {
    return this.#entries.delete(key);
  }
}
