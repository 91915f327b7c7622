import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestTimeline } from './request-timeline.ts';

test('a discarded round counts for its cause, and the phases add up to the whole time', () => {
  let nowMs = 0;
  const timeline = new RequestTimeline(() => nowMs, 'key-queue');
  nowMs += 5;
  timeline.beginRound();
  nowMs += 30;
  timeline.discardRound('contention');
  nowMs += 10;
  timeline.beginRound();
  nowMs += 20;
  assert.deepEqual(timeline.explain(7), {
    reason: 'contention',
    queuedMs: 12,
    runs: 1,
    rounds: 2,
    phasesMs: { pipeline: 7, 'key-queue': 5, contention: 40, replicas: 20 },
  });
});

test('a request gets the time of its batch, but no more than it has waited', () => {
  let nowMs = 0;
  const early = new RequestTimeline(() => nowMs, 'key-queue');
  nowMs += 10;
  const batch = new RequestTimeline(() => nowMs, 'replicas');
  nowMs += 20;
  const late = new RequestTimeline(() => nowMs, 'key-queue');
  nowMs += 20;
  for (const timeline of [early, late]) timeline.include(batch.toTotals());
  assert.deepEqual(early.explain().phasesMs, { 'key-queue': 10, replicas: 40 });
  assert.deepEqual(late.explain().phasesMs, { replicas: 20 });
});
