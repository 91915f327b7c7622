import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { SlowDiskDetector } from './slow-disk-detector.ts';

function startDetector() {
  const clock = new ManualClock();
  const detector = new SlowDiskDetector(clock);
  /** Makes writes of these durations one after the other. Meanwhile the process runs (`advance`), or is paused (`stall`). */
  const write = (durationsMs: readonly number[], wait: 'advance' | 'stall' = 'advance'): void => {
    for (const durationMs of durationsMs) {
      detector.begin();
      detector.onSubmitted();
      clock[wait](durationMs);
      assert.equal(detector.end(), durationMs);
    }
  };
  return { clock, detector, write };
}

test('a disk is slow after several slow writes in a row, until a write is fast', () => {
  const { clock, detector, write } = startDetector();
  write([3_000, 20, 900, 900, 900, 900]);
  assert.equal(detector.pollSlowWriteMs(), undefined);
  write([1_500]);
  assert.equal(detector.pollSlowWriteMs(), 1_500);
  write([10]);
  assert.equal(detector.pollSlowWriteMs(), undefined);
  write([900, 900, 900, 900, 900]);
  clock.advance(60_000);
  assert.equal(detector.pollSlowWriteMs(), undefined, 'nobody has written lately');
});

test('a stuck write marks the disk as slow', () => {
  const { clock, detector } = startDetector();
  detector.begin();
  clock.advance(4_999);
  assert.equal(detector.pollSlowWriteMs(), undefined);
  clock.advance(2_001);
  assert.equal(detector.pollSlowWriteMs(), 7_000);
});

test('a disk that blocks the process is slow', () => {
  const { clock, detector } = startDetector();
  for (let count = 0; count < 5; count++) {
    detector.begin();
    clock.stall(900);
    detector.onSubmitted();
    detector.end();
  }
  assert.equal(detector.pollSlowWriteMs(), 900);
});

test('a paused process does not blame its disk', () => {
  const { clock, detector, write } = startDetector();
  write([700, 700, 700, 700, 700, 700], 'stall');
  assert.equal(detector.pollSlowWriteMs(), undefined);
  detector.begin();
  assert.equal(detector.pollSlowWriteMs(), undefined);
  clock.stall(9_000);
  assert.deepEqual([detector.pollSlowWriteMs(), detector.pollSlowWriteMs()], [undefined, undefined]);
});
