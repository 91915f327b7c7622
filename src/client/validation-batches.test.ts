import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { StoredValue } from './stored-value.ts';
import type { KeyRead } from './transaction.ts';
import { ValidationBatches } from './validation-batches.ts';

const absent = (key: string): KeyRead => ({ key, current: undefined });
const stock = (version: string): KeyRead => ({
  key: 'stock',
  current: { version, stored: {} as StoredValue },
});

test('reads that arrive during a validation share the next one, and its failure', async () => {
  const sent: string[] = [];
  const later: Promise<boolean>[] = [];
  const batches = new ValidationBatches(async (reads) => {
    if (sent.push(reads.map(({ key }) => key).join()) > 1) throw new Error('conflict');
    for (const key of ['b', 'c']) {
      later.push(batches.validate('stock', [stock('1'), absent(key)]));
      await new Promise(setImmediate);
    }
  });
  assert.equal(await batches.validate('stock', [stock('1'), absent('a')]), true);
  assert.deepEqual(await Promise.all(later), [false, false]);
  assert.deepEqual(sent, ['stock,a', 'stock,b,c']);
});

test('a batch takes neither another version of its keys, nor more keys than a node accepts', async () => {
  const sizes: number[] = [];
  const batches = new ValidationBatches(({ length }) => Promise.resolve(void sizes.push(length)));
  const many = Array.from({ length: 1_000 }, (_, index) => absent(String(index)));
  const members = [[stock('1')], [stock('2')], [absent('stock')], [absent('a')], many];
  await Promise.all(members.map((reads) => batches.validate('stock', reads)));
  assert.deepEqual(sizes, [1, 1, 2, 1_000]);
});
