/**
 * A seeded random generator: sfc32 (Small Fast Counting, by Chris Doty-Humphrey, from PractRand). It uses only integer arithmetic, so a
 * seed gives the same history on every machine.
 *
 * Each component has its own random stream. `fork` derives a stream from the seed and a name, never from the generator's current state. So
 * an extra draw by the network, for example, does not change the numbers that the disks get.
 */

import { checkBound, type Random } from '../../ports/random.ts';

/** The largest seed. Seeds are unsigned 32-bit integers. */
export const seedMax = 2 ** 32 - 1;

export class SimRandom implements Random {
  readonly #seed: number;
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  constructor(seed: number) {
    this.#seed = seed | 0;
    this.#a = mix(this.#seed ^ 0x9e3779b9);
    this.#b = mix(this.#a ^ 0x243f6a88);
    this.#c = mix(this.#b ^ 0xb7e15162);
    for (let round = 0; round < 12; round++) this.next();
  }

  /** Derives an independent generator from the seed and `name`. Earlier draws do not affect it. */
  fork(name: string): SimRandom {
    let hash = mix(this.#seed ^ 0x5851f42d);
    for (let index = 0; index < name.length; index++) hash = mix(hash ^ name.charCodeAt(index));
    return new SimRandom(hash);
  }

  /** An unsigned 32-bit integer. */
  next(): number {
    const sum = (((this.#a + this.#b) | 0) + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) + sum;
    this.#c |= 0;
    return sum >>> 0;
  }

  /** An integer in [0, bound). The modulo bias is below bound / 2^32, which does not matter in a simulation. */
  below(bound: number): number {
    checkBound(bound);
    return this.next() % bound;
  }

  /** An integer in [from, to]. */
  between(from: number, to: number): number {
    return from + this.below(to - from + 1);
  }

  /** True with a probability of `perMillion` in a million. */
  chance(perMillion: number): boolean {
    return this.below(1_000_000) < perMillion;
  }

  /** Picks a random item. `items` must not be empty. */
  pick<Item>(items: readonly [Item, ...Item[]] | readonly Item[]): Item {
    const item = items[this.below(items.length)];
    if (item === undefined) throw new RangeError('cannot pick from an empty list');
    return item;
  }

  /**
   * An integer in [from, to], skewed towards `from`. Before the draw, the range is halved towards `from` repeatedly. Each further halving
   * has a probability of 3/4.
   */
  skewed(from: number, to: number): number {
    let span = to - from;
    while (span > 1 && this.below(4) !== 0) span >>>= 1;
    return from + this.below(span + 1);
  }
}

/** The finaliser of MurmurHash3: flipping any input bit flips about half of the output bits. */
function mix(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return value ^ (value >>> 16);
}
