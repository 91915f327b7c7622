import assert from 'node:assert/strict';
import { test } from 'node:test';

import { computeSpread } from './spread.ts';

test('the median of an even number of values lies between the middle two', () => {
  assert.deepEqual(computeSpread([4, 1, 10, 2]), { min: 1, median: 3, max: 10, count: 4 });
});

test('unknown values are left out, and an empty list has no spread', () => {
  assert.deepEqual(computeSpread([null, 5, undefined]), { min: 5, median: 5, max: 5, count: 1 });
  assert.equal(computeSpread([null, undefined]), undefined);
});
