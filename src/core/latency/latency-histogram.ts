/**
 * A latency histogram with fixed buckets, so that monitoring can add up the buckets of many nodes.
 * Every request calls `add`, which allocates nothing.
 */

import { outOfRange } from '../errors.ts';

/** Upper bounds of the buckets in milliseconds. They range from an in-memory read to the longest wait for a quorum. */
export const latencyBucketsMs: readonly number[] = [
  0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000,
];

export class LatencyHistogram {
  /** One count per bucket, then the count of durations above the last bound, then the sum of all durations in milliseconds. */
  readonly #values = new Float64Array(latencyBucketsMs.length + 2);

  add(durationMs: number): void {
    let bucket = 0;
    while (durationMs > (latencyBucketsMs[bucket] ?? Number.POSITIVE_INFINITY)) bucket++;
    const sumIndex = this.#values.length - 1;
    this.#values[bucket] = (this.#values[bucket] ?? outOfRange()) + 1;
    this.#values[sumIndex] = (this.#values[sumIndex] ?? outOfRange()) + durationMs;
  }

  /** The cumulative count for each bucket, followed by the total count. */
  get cumulativeCounts(): readonly number[] {
    let total = 0;
    return Array.from(this.#values.subarray(0, -1), (count) => (total += count));
  }

  get sumMs(): number {
    return this.#values.at(-1) ?? 0;
  }
}
