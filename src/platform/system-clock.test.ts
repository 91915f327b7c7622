import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testClockContract, testTimerPunctuality } from '../../test/support/ports/clock-contract.ts';
import { nodeTimeSource, type TimeSource } from './delay-queue.ts';
import { SuspendedTime } from './suspended-time.ts';
import { SystemClock } from './system-clock.ts';

testClockContract('SystemClock', (body) => body(new SystemClock()));

// The time source behaves as Node does on an idle machine: it counts whole milliseconds, so a timeout may fire early.
for (const startMs of [0.7, 2 ** 32 - 50.3]) {
  testTimerPunctuality(`SystemClock on controlled time, from ${startMs} ms`, async (body) => {
    let nowMs = startMs;
    const pending = new Set<{ readonly atMs: number; readonly callback: () => void }>();
    const time: TimeSource = {
      now: () => nowMs,
      startTimeout: (callback, delayMs) => {
        assert.ok(delayMs >= 0 && delayMs < 2 ** 31, `Node warns of a delay of ${delayMs}`);
        const timeout = { atMs: Math.floor(nowMs) + Math.max(1, delayMs), callback };
        pending.add(timeout);
        return { ref: () => {}, unref: () => {}, close: () => pending.delete(timeout) };
      },
    };
    const done = body(new SystemClock(time));
    done.catch(() => pending.clear());
    while (pending.size > 0) {
      const next = [...pending].reduce((first, other) => (other.atMs < first.atMs ? other : first));
      pending.delete(next);
      nowMs = next.atMs;
      next.callback();
      await new Promise(setImmediate);
    }
    await done;
  });
}

test('a timer beyond the range of Node is split: Node would fire it at once', async () => {
  const warnings: string[] = [];
  const onWarning = (warning: Error): number => warnings.push(warning.name);
  process.on('warning', onWarning);
  const cancel = new SystemClock().startTimer(2 ** 32, () => {});
  await new Promise((resolve) => setImmediate(resolve));
  cancel();
  process.off('warning', onWarning);
  assert.deepEqual(warnings, []);
});

test('the monotonic time counts a suspend, but no jump of the wall clock or of the uptime alone', (context) => {
  let [wallMs, uptimeLeadMs] = [1e12, 5_000];
  const wallClock = context.mock.method(Date, 'now', () => wallMs);
  const clock = new SystemClock({ ...nodeTimeSource, now: () => 0 }, new SuspendedTime(() => uptimeLeadMs));
  const readings = [
    { wallGapMs: 15_000, uptimeGapMs: 15_000 },
    { wallGapMs: 60_000, uptimeGapMs: 0 },
    { wallGapMs: 300, uptimeGapMs: 1e9 },
  ].map(({ wallGapMs, uptimeGapMs }) => {
    wallMs += wallGapMs;
    uptimeLeadMs += uptimeGapMs;
    clock.wallNow();
    return clock.monotonicNow();
  });
  wallClock.mock.restore();
  assert.deepEqual(readings, [15_000, 15_000, 15_300]);
});

test('a stall is no suspend, even if the uptime counts whole seconds or jumps', (context) => {
  for (const readUptimeMs of [
    (ms: number) => ms - (ms % 1_000),
    (ms: number) => (ms > 2_000 ? ms + 1e9 : ms),
  ]) {
    let nowMs = 950;
    const wallClock = context.mock.method(Date, 'now', () => 1e12 + nowMs);
    const suspended = new SuspendedTime(() => readUptimeMs(nowMs) - nowMs);
    const clock = new SystemClock({ ...nodeTimeSource, now: () => nowMs }, suspended);
    for (; nowMs < 10_000; nowMs += 1_100) clock.wallNow();
    wallClock.mock.restore();
    assert.equal(clock.monotonicNow(), nowMs);
  }
});
