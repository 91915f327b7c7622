/**
 * Draws keys from a Zipf distribution, as in YCSB (Cooper et al. 2010): the i-th key is chosen i^exponent times less often than the first.
 * With exponent 0 all keys are equally likely.
 *
 * Weights are integers, so the draws are identical on every platform.
 */

import type { SimRandom } from '../kernel/sim-random.ts';

/** The weight of the first key. It is small enough that the sum of all weights stays below 2^32 for the largest allowed key count. */
const firstWeight = 1 << 14;

export class ZipfKeys {
  /** The i-th entry is the sum of the first i + 1 weights. */
  readonly #cumulativeWeights: number[] = [];

  constructor(keyCount: number, exponent: number) {
    let sum = 0;
    for (let rank = 1; rank <= keyCount; rank++) {
      let divisor = 1;
      for (let power = 0; power < exponent; power++) divisor *= rank;
      sum += Math.max(1, Math.floor(firstWeight / divisor));
      this.#cumulativeWeights.push(sum);
    }
  }

  drawIndex(random: SimRandom): number {
    const sample = random.below(this.#cumulativeWeights.at(-1) ?? 1);
    let low = 0;
    let high = this.#cumulativeWeights.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#cumulativeWeights[middle] ?? 0) <= sample) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
