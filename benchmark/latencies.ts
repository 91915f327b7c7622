/** Records latencies in microseconds in a Node histogram. Percentiles are accurate to three significant digits, however long the tail. */

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';

import type { Latency } from './suite/results.ts';
import { round } from '../test/support/figures/spread.ts';

/** The highest recordable latency: one day. */
const highestUs = 86_400_000_000;

export function createLatencyHistogram(): RecordableHistogram {
  return createHistogram({ lowest: 1, highest: highestUs, figures: 3 });
}

/** Records a latency. The histogram accepts only positive integers, so the value is rounded to at least 1 µs. */
export function recordLatency(histogram: RecordableHistogram, latencyMs: number): void {
  histogram.record(Math.max(1, Math.round(latencyMs * 1_000)));
}

/** The percentiles that benchmark results include, in milliseconds. */
export function computePercentiles(histogram: RecordableHistogram): Latency {
  const ms = (percentile: number): number => round(histogram.percentile(percentile) / 1_000, 3);
  return { p50: ms(50), p90: ms(90), p99: ms(99), p999: ms(99.9), max: round(histogram.max / 1_000, 3) };
}
