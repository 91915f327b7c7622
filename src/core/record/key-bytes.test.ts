import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startsWith } from './key-bytes.ts';

test('a prefix must lie within the key, whatever bytes surround it', () => {
  const key = { source: Buffer.from('my cart/1'), keyStart: 3, keyLength: 4 };
  const matches = (prefix: string, skippedBytes?: number): boolean =>
    startsWith(key, Buffer.from(prefix), skippedBytes);
  assert.deepEqual([matches(''), matches('cart'), matches('rt', 2)], [true, true, true]);
  assert.deepEqual([matches('my'), matches('cart/'), matches('rt/', 2)], [false, false, false]);
});
