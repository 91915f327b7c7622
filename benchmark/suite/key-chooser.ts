/**
 * Chooses the key of a request: uniformly, by Zipf's law, or by Zipf's law favouring the most recently inserted keys.
 *
 * Keys 0 to `keys` - 1 exist beforehand. A run inserts its own keys far above that range, so it depends on no other run. An inserted key is
 * read only after its insert has been acknowledged.
 */

import { Zipf } from './zipf.ts';

export type KeyDistribution = 'uniform' | 'zipf' | 'latest';

/** A prime that scatters the ranks over the keys, so that the hot keys are not adjacent. */
const stride = 1_299_709;

export class KeyChooser {
  readonly #keys: number;
  readonly #distribution: KeyDistribution;
  readonly #firstInserted: number;
  readonly #zipf: Zipf | undefined;
  /** The keys that this run has inserted, in order of acknowledgement. */
  readonly #inserted: number[] = [];
  #nextInsert = 0;

  constructor(options: {
    readonly keys: number;
    readonly distribution: KeyDistribution;
    readonly firstInserted: number;
  }) {
    this.#keys = options.keys;
    this.#distribution = options.distribution;
    this.#firstInserted = options.firstInserted;
    this.#zipf = options.distribution === 'uniform' ? undefined : new Zipf(options.keys);
  }

  /** Chooses an existing key. `uniform` is a uniform random number in [0, 1). */
  choose(uniform: number): number {
    if (this.#zipf === undefined) return Math.floor(uniform * this.#keys);
    const rank = this.#zipf.rank(uniform);
    if (this.#distribution === 'zipf') return this.#keys % stride === 0 ? rank : (rank * stride) % this.#keys;
    const newest = this.#inserted.length - 1;
    // Rank 0 is the newest key. Ranks run backwards through the inserted keys, then backwards through the preloaded keys.
    return this.#inserted[newest - rank] ?? this.#keys - 1 - (rank - this.#inserted.length);
  }

  /** Returns an unused key to insert. */
  insert(): number {
    return this.#firstInserted + this.#nextInsert++;
  }

  /** Records that an insert was acknowledged. */
  inserted(key: number): void {
    if (this.#distribution !== 'latest') return;
    this.#inserted.push(key);
    this.#zipf?.grow(this.#keys + this.#inserted.length);
  }
}
