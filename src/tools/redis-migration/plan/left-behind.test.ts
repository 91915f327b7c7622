import assert from 'node:assert/strict';
import { test } from 'node:test';

import { KeyScope } from '../key-scope.ts';
import { LeftBehindCounter, type LeftKeys } from './left-behind.ts';

function count(keys: readonly string[]): readonly LeftKeys[] {
  const counter = new LeftBehindCounter(KeyScope.parse({ db: ['0:3'], prefix: ['shop:jobs:'] }));
  for (const key of keys) counter.add({ database: 0, key: Buffer.from(key) });
  return counter.list(
    new Map([
      [0, 99],
      [3, 7],
    ]),
  );
}

test('keys that stay are counted by the prefix that would add them to the scope, and other databases as a whole', () => {
  const keys = ['sio:a:1', 'sio:b', 'shop:carts:1', 'flask_cache_a', 'celery', '4f2a9c', ''];
  assert.deepEqual(
    count(keys).map(({ database, prefix, count: keyCount }) => `${database} ${prefix} ${keyCount}`),
    ['0 sio: 2', '0 shop:carts: 1', '0 flask_ 1', '0 celery 1', '0 undefined 2', '3  7'],
  );
});

test('the list stays short, and counts every key, if keys start with an id', () => {
  const rows = count(Array.from({ length: 3_000 }, (_, index) => `${index}:name`)).filter(
    ({ database }) => database === 0,
  );
  assert.deepEqual([rows.length, rows.reduce((sum, row) => sum + row.count, 0)], [21, 3_000]);
});
