import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorCodeOf } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import { CpuThrottle } from './cpu-throttle.ts';

/** A clock that advances during work and sleep, and measures them separately. */
class WorkClock implements Clock {
  worked = 0;
  slept = 0;

  wallNow(): number {
    return this.monotonicNow();
  }

  monotonicNow(): number {
    return this.worked + this.slept;
  }

  startTimer(delayMs: number, callback: () => void): () => void {
    this.slept += delayMs;
    queueMicrotask(callback);
    return () => undefined;
  }

  setImmediate(callback: () => void): void {
    queueMicrotask(callback);
  }
}

const never = new AbortController().signal;

test('work takes its share of the time and no more', async () => {
  const clock = new WorkClock();
  const share = new CpuThrottle({ clock, signal: never });
  for (let slice = 0; slice < 1_000; slice++) await share.runSlice(() => (clock.worked += 1));
  const taken = clock.worked / clock.monotonicNow();
  assert.ok(Math.abs(taken - storageLimits.maintenanceCpuFraction) < 0.01, `${taken} of the time`);
});

test('short slices of work accumulate before a pause', async () => {
  const clock = new WorkClock();
  const share = new CpuThrottle({ clock, signal: never });
  await share.runSlice(() => (clock.worked += 1));
  assert.equal(clock.slept, 0);
  for (let slice = 0; slice < 10; slice++) await share.runSlice(() => (clock.worked += 1));
  assert.ok(clock.slept > 0);
});

test('a process that stalled for an hour does not pause for ten hours', async () => {
  const clock = new WorkClock();
  const share = new CpuThrottle({ clock, signal: never });
  await share.runSlice(() => (clock.worked += 3_600_000));
  assert.ok(clock.slept <= 1_000, `${clock.slept} ms`);
});

test('work is not begun after the stop signal', async () => {
  const stop = new AbortController();
  stop.abort();
  const share = new CpuThrottle({ clock: new WorkClock(), signal: stop.signal });
  let begun = 0;
  await assert.rejects(
    share.runSlice(() => void begun++),
    (error) => errorCodeOf(error) === 'STORE_CLOSED',
  );
  assert.equal(begun, 0);
});

test('work that must not be left half done continues without pauses after the stop signal', async () => {
  const stop = new AbortController();
  const clock = new WorkClock();
  const share = new CpuThrottle({ clock, signal: stop.signal });
  await share.runSliceUnabortable(() => (clock.worked += 10));
  const { slept } = clock;
  assert.ok(slept > 0);
  stop.abort();
  await share.runSliceUnabortable(() => (clock.worked += 10));
  assert.equal(clock.worked, 20);
  assert.equal(clock.slept, slept);
});
