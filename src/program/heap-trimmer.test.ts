import assert from 'node:assert/strict';
import { test } from 'node:test';

import { HeapTrimmer } from './heap-trimmer.ts';

const mebibyte = 2 ** 20;

test('the heap is trimmed once after each burst, when the node is quiet', () => {
  let residentMebibytes = 128;
  let collectedMebibytes: number | undefined;
  const trimmer = new HeapTrimmer({
    residentBytes: () => residentMebibytes * mebibyte,
    collect: () => {
      residentMebibytes = collectedMebibytes ?? 0;
    },
  });
  // The last column is what remains after a collection, if one is due.
  for (const [when, mebibytes, utilization, remaining] of [
    ['after everyday load', 260, 0],
    ['at the start of a burst', 512, 0.05],
    ['during the burst', 512, 0.9],
    ['after the burst', 512, 0, 180],
    ['during a burst that follows the collection at once', 512, 0.05],
    ['after that burst', 512, 0, 400],
    ['if the memory is in use', 400, 0],
    ['if it stays in use', 400, 0],
  ] as const) {
    [residentMebibytes, collectedMebibytes] = [mebibytes, remaining];
    trimmer.check(utilization);
    assert.equal(residentMebibytes, remaining ?? mebibytes, when);
  }
});
