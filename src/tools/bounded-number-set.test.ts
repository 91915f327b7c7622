import assert from 'node:assert/strict';
import { test } from 'node:test';

import { BoundedNumberSet } from './bounded-number-set.ts';

test('the numbers that were added last are kept, and no others', () => {
  const last = new BoundedNumberSet(3);
  for (const number of [1, 2, 3, 1, 4]) last.add(number);
  assert.deepEqual(
    [1, 2, 3, 4].filter((number) => last.has(number)),
    [1, 3, 4],
  );
  last.delete(1);
  last.add(5);
  assert.deepEqual(
    [1, 3, 4, 5].filter((number) => last.has(number)),
    [3, 4, 5],
  );
});
