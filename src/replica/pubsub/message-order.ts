/**
 * Restores the order in which one peer sent its pub/sub messages, and drops duplicates.
 *
 * Connections keep the order of frames, except that small frames may overtake a large one. So an early message waits for the messages
 * before it. A broken connection may lose messages permanently. They are skipped, at the latest when the next stream (connection) starts.
 */

/** The position of a message in its sender's order; see `PublishRequest`. */
export interface MessagePlace {
  readonly stream: number;
  readonly number: number;
}

export class MessageOrder<Item> {
  #stream = 0;
  #next = 1;
  /** The items that wait for an earlier one, by number. */
  readonly #held = new Map<number, Item>();

  /** How many items wait for an earlier one. */
  get waiting(): number {
    return this.#held.size;
  }

  /** Returns the items that may be delivered now, in order: none if this item is early, a duplicate or too late. */
  take({ stream, number }: MessagePlace, item: Item): Item[] {
    if (stream < this.#stream) return [];
    const before = stream > this.#stream ? this.giveUp() : [];
    if (stream > this.#stream) {
      this.#stream = stream;
      this.#next = 1;
    }
    if (number < this.#next) return before;
    this.#held.set(number, item);
    return [...before, ...this.#ready()];
  }

  /** Skips the missing messages, and returns the waiting ones. */
  giveUp(): Item[] {
    const [...numbers] = this.#held.keys();
    const items: Item[] = [];
    for (const number of numbers.sort((left, right) => left - right)) {
      if (!this.#held.has(number)) continue;
      this.#next = number;
      items.push(...this.#ready());
    }
    return items;
  }

  #ready(): Item[] {
    const items: Item[] = [];
    for (let item = this.#held.get(this.#next); item !== undefined; item = this.#held.get(this.#next)) {
      this.#held.delete(this.#next++);
      items.push(item);
    }
    return items;
  }
}
