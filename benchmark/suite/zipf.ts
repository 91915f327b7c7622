/** Samples ranks from a Zipf distribution: the probability of rank i is proportional to 1 / i^theta. */

/** YCSB's skew parameter. With 100,000 keys, the hottest key gets 8 % of the requests, and the hottest hundred get 42 %. */
export const zipfTheta = 0.99;

export class Zipf {
  /** The cumulative weight up to and including each rank. */
  readonly #sums: number[] = [];

  constructor(ranks: number) {
    this.grow(ranks);
  }

  /** Raises the number of ranks; a smaller number is ignored. */
  grow(ranks: number): void {
    let sum = this.#sums.at(-1) ?? 0;
    for (let rank = this.#sums.length + 1; rank <= ranks; rank++) {
      sum += rank ** -zipfTheta;
      this.#sums.push(sum);
    }
  }

  /** Maps a uniform random number in [0, 1) to a rank, counted from 0. */
  rank(uniform: number): number {
    const drawn = uniform * (this.#sums.at(-1) ?? 0);
    let [low, high] = [0, this.#sums.length - 1];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#sums[middle] ?? 0) <= drawn) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
