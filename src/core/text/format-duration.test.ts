import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formatRoughDuration, formatTimeout } from './format-duration.ts';

test('a duration is formatted in its largest unit', () => {
  assert.deepEqual([0.4, 300.2, 999, 59_999, 60_000, 7_200_000, 90_000_000].map(formatRoughDuration), [
    '0 ms',
    '300 ms',
    '999 ms',
    '59 s',
    '1 min',
    '2 h',
    '1 d',
  ]);
});

test('a remaining time is formatted in whole numbers', () => {
  assert.deepEqual([1_999.970_746_000_064_5, 2_500, 40.4, 60_000].map(formatTimeout), [
    '2 s',
    '2500 ms',
    '40 ms',
    '60 s',
  ]);
});
