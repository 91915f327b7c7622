import assert from 'node:assert/strict';
import { test } from 'node:test';
import { latencyBucketsMs, LatencyHistogram } from './latency-histogram.ts';

test('histogram buckets are cumulative, and include their upper bound', () => {
  const durations = new LatencyHistogram();
  assert.deepEqual(new Set(durations.cumulativeCounts), new Set([0]));
  for (const durationMs of [0, 0.5, 0.51, 100, 5_000, 5_000.1, 60_000]) durations.add(durationMs);
  const { cumulativeCounts, sumMs } = durations;
  const upTo = (boundMs: number): number | undefined => cumulativeCounts[latencyBucketsMs.indexOf(boundMs)];
  assert.deepEqual([0.5, 1, 50, 100, 2_500, 5_000].map(upTo), [2, 3, 3, 4, 4, 5]);
  assert.equal(cumulativeCounts.length, latencyBucketsMs.length + 1);
  assert.equal(cumulativeCounts.at(-1), 7);
  assert.ok(Math.abs(sumMs - 70_101.11) < 1e-6);
});
