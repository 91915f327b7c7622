/**
 * Restores the order in which one peer sent its pub/sub messages, and drops duplicates.
 *
 * A connection delivers frames in order, except that small frames may overtake a large frame. A message that arrives out of order is
 * therefore buffered until its predecessors arrive. A broken connection may lose messages permanently. Lost messages are skipped, at the
 * latest when the first message arrives on the next connection. Each connection has its own `stream` number.
 *
 * Both numbers wrap at 2^32 on the wire, and are restored to their full values here.
 */

import { unwrapSerial } from '../../core/clock/serial-number.ts';

/** The position of a message in its sender's order; see `PublishRequest`. */
export interface MessagePlace {
  readonly stream: number;
  readonly number: number;
}

export class MessageOrder<Item> {
  readonly #first: number;
  #stream: number;
  #next: number;
  /** The buffered out-of-order items, by sequence number. */
  readonly #held = new Map<number, Item>();

  /** Streams, and the messages of each stream, are numbered from `start + 1`. */
  constructor(start = 0) {
    this.#stream = start;
    this.#next = this.#first = start + 1;
  }

  /** The full sequence number of a message within its stream. */
  numberOf({ stream, number }: MessagePlace): number {
    return unwrapSerial(
      number,
      unwrapSerial(stream, this.#stream) === this.#stream ? this.#next : this.#first,
    );
  }

  /** The number of buffered out-of-order items. */
  get waiting(): number {
    return this.#held.size;
  }

  /**
   * Accepts an item, and returns the items that can now be delivered, in order. Buffers the item if a predecessor is missing. Drops the
   * item if it is a duplicate or has already been skipped.
   */
  take(place: MessagePlace, item: Item): Item[] {
    const [stream, number] = [unwrapSerial(place.stream, this.#stream), this.numberOf(place)];
    if (stream < this.#stream) return [];
    const before = stream > this.#stream ? this.giveUp() : [];
    if (stream > this.#stream) {
      this.#stream = stream;
      this.#next = this.#first;
    }
    if (number < this.#next) return before;
    this.#held.set(number, item);
    return [...before, ...this.#ready()];
  }

  /** Skips the missing messages, and returns all buffered items in order. */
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
