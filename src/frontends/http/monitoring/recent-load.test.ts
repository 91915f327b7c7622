import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestDurations } from '../../../replica/requests/coordinator/request-durations.ts';
import { RecentLoad, sampleIntervalMs, samplesMax } from './recent-load.ts';

test('recent load is sampled as requests per second and the average measured latency', (context) => {
  let nowMs = 0;
  let counters: Record<string, number> = { 'gets.answered': 100 };
  const durations = new RequestDurations();
  durations.read.ok.add(1_000);
  const load = new RecentLoad({ counters: () => counters, durations }, () => nowMs);
  context.after(() => load.stop());
  const after = (seconds: number): void => {
    nowMs += seconds * 1_000;
    load.sample();
  };
  after(5);
  counters = { 'gets.answered': 120, 'puts.unknown': 5 };
  durations.read.ok.add(2);
  durations.write.unknown.add(4);
  // A process that stalled took the sample late.
  after(10);
  const [every_ms, samples_max] = [sampleIntervalMs, samplesMax];
  assert.deepEqual(load.stats, { every_ms, samples_max, requests: [0, 2.5], answer_ms: [null, 3] });
  for (let sample = 0; sample < 2 * samplesMax; sample++) after(5);
  assert.equal(load.stats.requests.length, samplesMax);
});
