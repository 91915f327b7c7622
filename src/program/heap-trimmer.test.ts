import assert from 'node:assert/strict';
import { test } from 'node:test';

import { HeapTrimmer } from './heap-trimmer.ts';

const mebibyte = 2 ** 20;

test('the heap is trimmed once after each burst, when the node is quiet', () => {
  const trimmer = new HeapTrimmer(128 * mebibyte);
  for (const [when, mebibytes, utilization, isDue] of [
    ['after everyday load', 260, 0, false],
    ['during a burst', 512, 0.9, false],
    ['after the burst', 512, 0, true],
    ['once the memory is returned', 180, 0, false],
    ['after the next burst', 400, 0, true],
    ['if the memory is in use', 400, 0, false],
  ] as const)
    assert.equal(trimmer.check(mebibytes * mebibyte, utilization), isDue, when);
});
