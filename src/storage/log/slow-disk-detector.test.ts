import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SlowDiskDetector } from './slow-disk-detector.ts';

/** Makes writes of these durations one after the other; returns the end of the last one. */
function commit(commits: SlowDiskDetector, durationsMs: readonly number[], fromMs = 0): number {
  let nowMs = fromMs;
  for (const durationMs of durationsMs) {
    commits.begin(nowMs);
    nowMs += durationMs;
    assert.equal(commits.end(nowMs), durationMs);
  }
  return nowMs;
}

test('a disk is slow after several slow writes in a row, until a write is fast', () => {
  const commits = new SlowDiskDetector();
  let nowMs = commit(commits, [3_000, 20, 900, 900, 900, 900]);
  assert.equal(commits.slowWriteMs(nowMs), undefined);
  nowMs = commit(commits, [1_500], nowMs);
  assert.equal(commits.slowWriteMs(nowMs), 1_500);
  assert.equal(commits.slowWriteMs(nowMs + 60_000), undefined, 'nobody has written lately');
  assert.equal(commits.slowWriteMs(commit(commits, [10], nowMs)), undefined);
});

test('a stuck write marks the disk as slow at once', () => {
  const commits = new SlowDiskDetector();
  commits.begin(0);
  assert.deepEqual([commits.slowWriteMs(4_999), commits.slowWriteMs(7_000)], [undefined, 7_000]);
});
