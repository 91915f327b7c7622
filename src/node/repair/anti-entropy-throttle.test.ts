import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../base/replica-limits.ts';
import { computePauseMs, type AntiEntropyWork } from './anti-entropy-throttle.ts';

const busy = replicaLimits.antiEntropyBusyTickMs;

/** Ten milliseconds of fetching. */
const fetching: AntiEntropyWork = { workMs: 10, bytes: 0, isUrgent: false, isComparison: false };

test('on an idle node only the byte rate limits anti-entropy', () => {
  assert.equal(computePauseMs({ ...fetching, workMs: 40, bytes: 1_000 }, 0), 0);
  const second = computePauseMs(
    { ...fetching, workMs: 100, bytes: replicaLimits.antiEntropyBytesPerSecond },
    0,
  );
  assert.equal(second, 900);
});

test('on a busy node anti-entropy takes no more than its share of the time', () => {
  for (const isUrgent of [true, false]) {
    const share = isUrgent
      ? replicaLimits.antiEntropyUrgentTimeFraction
      : replicaLimits.antiEntropyTimeFraction;
    const pauseMs = computePauseMs({ ...fetching, isUrgent }, busy);
    assert.ok(Math.abs(10 / (10 + pauseMs) - share) < 1e-9);
  }
  assert.equal(computePauseMs(fetching, busy - 1), 0);
});

test('a node that is not authoritative yet repairs faster', () => {
  const pause = (isUrgent: boolean): number => computePauseMs({ ...fetching, isUrgent }, busy);
  assert.ok(pause(true) < pause(false) / 2);
});

test('comparisons pause for clients even on an idle node, unless it is not authoritative yet', () => {
  const comparing = { ...fetching, isComparison: true };
  assert.equal(computePauseMs(comparing, 0), replicaLimits.antiEntropyComparisonPauseMs);
  assert.equal(computePauseMs({ ...comparing, isUrgent: true }, 0), 0);
});
