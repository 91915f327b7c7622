import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../replica-limits.ts';
import { healingPauseMs, type HealingWork } from './anti-entropy-pace.ts';

const busy = replicaLimits.antiEntropyBusyTickMs;

/** Ten milliseconds of fetching. */
const fetching: HealingWork = { workMs: 10, bytes: 0, urgent: false, isComparison: false };

test('on an idle node only the byte rate limits anti-entropy', () => {
  assert.equal(healingPauseMs({ ...fetching, workMs: 40, bytes: 1_000 }, 0), 0);
  const second = healingPauseMs(
    { ...fetching, workMs: 100, bytes: replicaLimits.antiEntropyBytesPerSecond },
    0,
  );
  assert.equal(second, 900);
});

test('on a busy node anti-entropy takes no more than its share of the time', () => {
  for (const urgent of [true, false]) {
    const share = urgent
      ? replicaLimits.antiEntropyUrgentTimeFraction
      : replicaLimits.antiEntropyTimeFraction;
    const pauseMs = healingPauseMs({ ...fetching, urgent }, busy);
    assert.ok(Math.abs(10 / (10 + pauseMs) - share) < 1e-9);
  }
  assert.equal(healingPauseMs(fetching, busy - 1), 0);
});

test('a node that does not vouch yet repairs faster', () => {
  const pause = (urgent: boolean): number => healingPauseMs({ ...fetching, urgent }, busy);
  assert.ok(pause(true) < pause(false) / 2);
});

test('comparisons pause for clients even on an idle node, unless it does not vouch yet', () => {
  const comparing = { ...fetching, isComparison: true };
  assert.equal(healingPauseMs(comparing, 0), replicaLimits.antiEntropyComparisonPauseMs);
  assert.equal(healingPauseMs({ ...comparing, urgent: true }, 0), 0);
});
