import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ProcessMeter } from './process-meter.ts';
import { SystemClock } from './system-clock.ts';

test('the meter reports memory, disk space, and the longest event-loop delay of each second [slow]', async (t) => {
  // The test blocks the event loop for real time, which the runner's steady clock would not count.
  t.mock.method(performance, 'now', () => process.uptime() * 1_000);
  const clock = new SystemClock();
  const createdMs = clock.monotonicNow();
  const meter = new ProcessMeter({ clock, directory: tmpdir() });
  try {
    const turn = (delayMs: number): Promise<void> =>
      new Promise((done) => void clock.startTimer(delayMs, done));
    await turn(100);
    const sinceMs = clock.monotonicNow();
    while (clock.monotonicNow() - sinceMs < 350);
    await turn(1_000);
    const { eventLoopDelays, disk, residentBytes, heapBytes, cpuSeconds, startedWallMs } = await meter.read();
    assert.ok(eventLoopDelays.sumMs > 250, `${eventLoopDelays.sumMs} ms`);
    assert.ok(
      (eventLoopDelays.cumulativeCounts.at(-1) ?? 0) <= Math.ceil((clock.monotonicNow() - createdMs) / 1_000),
      'one a second',
    );
    assert.ok(disk !== undefined && disk.freeBytes <= disk.sizeBytes && disk.sizeBytes > 0);
    assert.ok(residentBytes > heapBytes && heapBytes > 1e6);
    assert.ok(cpuSeconds >= 0.2);
    assert.ok(startedWallMs < Date.now() && startedWallMs > performance.timeOrigin - 600_000);
  } finally {
    meter.stop();
  }
});

test('a file system that cannot be queried is left out', async () => {
  const meter = new ProcessMeter({ clock: new SystemClock(), directory: join(tmpdir(), 'not', 'there') });
  assert.equal((await meter.read()).disk, undefined);
  meter.stop();
});
