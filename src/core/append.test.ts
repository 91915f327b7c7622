import assert from 'node:assert/strict';
import { test } from 'node:test';
import { appendAll } from './append.ts';

test('more items are appended than fit on the stack', () => {
  const list = [1];
  appendAll(list, new Uint8Array(300_000));
  assert.equal(list.length, 300_001);
});
