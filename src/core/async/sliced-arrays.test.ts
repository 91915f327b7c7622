import assert from 'node:assert/strict';
import { test } from 'node:test';

import { mapInSlices, sortInSlices } from './sliced-arrays.ts';
import { runUnsliced } from './time-slicing.ts';

test('a sliced sort is stable, and only long arrays are sorted or mapped with pauses', () => {
  const compare = (left: number, right: number): number => ((left * 7_919) % 101) - ((right * 7_919) % 101);
  for (const length of [0, 1, 4_095, 4_097, 10_001]) {
    const items = Array.from({ length }, (_, index) => index);
    assert.deepEqual(runUnsliced(sortInSlices(items, compare)), items.toSorted(compare));
    assert.deepEqual(runUnsliced(mapInSlices(items, String)), items.map(String));
    for (const work of [sortInSlices(items, compare), mapInSlices(items, String)])
      assert.equal(work.next().done, length < 4_096);
  }
});
