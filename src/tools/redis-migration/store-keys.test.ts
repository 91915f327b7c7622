import assert from 'node:assert/strict';
import { test } from 'node:test';

import { toValidStoredKey } from './store-keys.ts';

const store = (database: number, name: string): string =>
  toValidStoredKey({ database, key: Buffer.from(name) }).toString();

test('a key of database 0 cannot overwrite a key of another database, or an internal key', () => {
  for (const name of [store(1, 'a'), store(15, 'a'), '@db0/steps/n1'])
    assert.throws(() => store(0, name), /reserved prefix/);
  assert.deepEqual([store(0, '@db16/a'), store(1, '@db1/a')], ['@db16/a', '@db1/@db1/a']);
});
