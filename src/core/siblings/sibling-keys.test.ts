import assert from 'node:assert/strict';
import { test } from 'node:test';

import { keyBytes } from '../record/key-bytes.ts';
import { withStartTimes, SiblingKeys, type SiblingPrefix } from './sibling-keys.ts';

const cart: SiblingPrefix = { prefix: 'cart/', redis: 'refuse' };

function keeps(prefixes: readonly SiblingPrefix[], key: string): boolean {
  return new SiblingKeys(prefixes).has(keyBytes(Buffer.from(key)));
}

test('keys in groups that existed before a sibling prefix stay in their groups, and keep no siblings', () => {
  const begun = withStartTimes(9, [cart], [], ['{}', 'cart/bull:']);
  assert.deepEqual(
    ['cart/1', 'cart/{1}', 'cart/bull:1'].map((key) => keeps(begun, key)),
    [true, false, false],
  );
  const narrower = withStartTimes(10, [{ ...cart, prefix: 'cart/b' }], begun, ['{}', 'cart/bull:', 'later:']);
  assert.deepEqual(narrower[0]?.groups, ['{}', 'cart/bull:'], 'groups that came later have none of its keys');
});

test('a sibling prefix that existed before the groups keeps the siblings of all its keys', () => {
  const kept = withStartTimes(9, [cart], [cart], ['{}']);
  assert.deepEqual(kept, [cart]);
  assert.ok(keeps(kept, 'cart/{1}'));
});
