import assert from 'node:assert/strict';
import { test } from 'node:test';

import { RefusedKeys } from './refused-keys.ts';

test('at most a thousand refused keys are listed', () => {
  const refused = new RefusedKeys();
  for (let index = 0; index < 1_000; index++) refused.add(Buffer.from(`${index}`), 'too long');
  assert.deepEqual([refused.count, refused.lines.length, refused.lines[7]], [1_000, 1_000, '"7": too long']);
  for (let index = 0; index < 5; index++) refused.add(Buffer.from('x'), 'too long');
  assert.deepEqual(
    [refused.count, refused.lines.length, refused.lines.at(-1)],
    [1_005, 1_001, '… and 5 others'],
  );
});
