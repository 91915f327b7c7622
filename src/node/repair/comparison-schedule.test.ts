import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../base/replica-limits.ts';
import type { RangeHash } from '../../core/merkle/range-hash.ts';
import { CatchUpDetector, ComparisonSchedule } from './comparison-schedule.ts';

const pauseMs = 1_000;
/** The least gain between two heartbeats that counts as catching up. */
const gain = replicaLimits.catchUpVersionsMin;
const difference = (low: number): RangeHash => ({ high: 1, low, count: 1 });

/** A pace after this many comparisons that found only writes in flight, each made when it was due. */
function afterInSync(comparisons: number): ComparisonSchedule {
  const pace = new ComparisonSchedule(pauseMs);
  for (let done = 0; done < comparisons; done++) pace.onCompared('in-sync', pace.dueAtMs);
  return pace;
}

test('while comparisons find nothing to fetch they become rare, up to a limit', () => {
  const pace = new ComparisonSchedule(pauseMs);
  const pauses = Array.from({ length: 7 }, () => {
    const nowMs = pace.dueAtMs;
    pace.onCompared('in-sync', nowMs);
    return (pace.dueAtMs - nowMs) / pauseMs;
  });
  assert.deepEqual(pauses, [2, 4, 8, 16, 32, 32, 32]);
  assert.equal(replicaLimits.comparisonBackoffMax, 32);
});

test('after a fetch the next comparison comes at the normal interval', () => {
  const pace = afterInSync(3);
  const nowMs = pace.dueAtMs;
  pace.onCompared('fetched', nowMs);
  assert.equal(pace.dueAtMs, nowMs + pauseMs);
});

test('a difference that stays the same is not a write in flight, and is compared soon', () => {
  const pace = afterInSync(3);
  const comparedAtMs = pace.dueAtMs;
  pace.onCompared('in-sync', comparedAtMs);
  pace.onDifference(difference(1));
  pace.onDifference(difference(2));
  assert.equal(pace.dueAtMs, comparedAtMs + 16 * pauseMs, 'writes go on');
  pace.onDifference(difference(2));
  assert.equal(pace.dueAtMs, comparedAtMs + pauseMs);
});

test('versions that only the peer lacks cause no early comparison', () => {
  const pace = new ComparisonSchedule(pauseMs);
  for (let done = 0; done < 3; done++) pace.onCompared('no-progress', 0);
  pace.onDifference(difference(1));
  pace.onDifference(difference(1));
  assert.equal(pace.dueAtMs, 8 * pauseMs);
});

test('a peer that has come up is compared at the given time, even after long intervals', () => {
  const pace = afterInSync(3);
  pace.restart(500, 0);
  assert.equal(pace.dueAtMs, 500);
  pace.onCompared('in-sync', 500);
  assert.equal(pace.dueAtMs, 500 + 2 * pauseMs);
});

test('a peer that catches up from heartbeat to heartbeat is not compared', () => {
  const catchUp = new CatchUpDetector(0);
  assert.equal(catchUp.recordLead(10 * gain, 500), false, 'one heartbeat tells nothing');
  for (let lead = 9; lead > 0; lead--) assert.equal(catchUp.recordLead(lead * gain, 1_000), true);
});

test('a peer that stalls, falls back or gains too little is compared', () => {
  const catchUp = new CatchUpDetector(0);
  catchUp.recordLead(10 * gain, 0);
  assert.equal(catchUp.recordLead(10 * gain, 500), false);
  assert.equal(catchUp.recordLead(11 * gain, 1_000), false);
  assert.equal(catchUp.recordLead(10 * gain - gain + 1, 1_500), false);
});

test('regaining a lost position does not count as catching up', () => {
  const catchUp = new CatchUpDetector(0);
  catchUp.recordLead(10 * gain, 0);
  catchUp.recordLead(20 * gain, 500);
  assert.equal(catchUp.recordLead(10 * gain, 1_000), false);
  assert.equal(catchUp.recordLead(9 * gain, 1_500), true);
});

test('a peer that is not behind is compared', () => {
  const catchUp = new CatchUpDetector(0);
  catchUp.recordLead(gain, 0);
  assert.equal(catchUp.recordLead(-gain, 500), false);
});

test('the lead is measured again after a comparison, and after a long time without one', () => {
  const catchUp = new CatchUpDetector(0);
  catchUp.recordLead(10 * gain, 0);
  assert.equal(catchUp.recordLead(9 * gain, replicaLimits.catchUpMsMax), false);
  catchUp.onCompared(replicaLimits.catchUpMsMax);
  assert.equal(catchUp.recordLead(8 * gain, replicaLimits.catchUpMsMax + 500), false);
  assert.equal(catchUp.recordLead(7 * gain, replicaLimits.catchUpMsMax + 1_000), true);
});
