/**
 * Seeded randomness: the small fast counting generator with 32-bit words (sfc32, Chris Doty-Humphrey,
 * PractRand). It uses integers only, so a seed gives the same history on every machine.
 *
 * Each concern has its own stream. `fork` derives a stream from the seed and a name, never from the state. So
 * one more draw in the network does not change the disks.
 */

import { checkBound, type Random } from '../../ports/random.ts';

/** Seeds of runs are unsigned 32-bit numbers. */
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

  /** The stream with this name, which does not depend on earlier draws. */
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

  /** One of the items; there must be at least one. */
  pick<Item>(items: readonly [Item, ...Item[]] | readonly Item[]): Item {
    const item = items[this.below(items.length)];
    if (item === undefined) throw new RangeError('nothing to pick from');
    return item;
  }

  /** A value that is mostly near `from` and seldom near `to`. The range is halved repeatedly, each time with a probability of 3/4. */
  skewed(from: number, to: number): number {
    let span = to - from;
    while (span > 1 && this.below(4) !== 0) span >>>= 1;
    return from + this.below(span + 1);
  }
}

/** The finalizer of MurmurHash3: every bit of the input changes about half of the output. */
function mix(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return value ^ (value >>> 16);
}
