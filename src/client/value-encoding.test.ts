import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeValue } from './value-encoding.ts';

test('a byte-order mark is kept in text, and ignored in JSON', () => {
  const read = (contentType: string, text: string): unknown =>
    decodeValue({ contentType, body: new TextEncoder().encode(text) });
  assert.deepEqual(read('application/json', '\uFEFF{"apples":2}\r\n'), { apples: 2 });
  assert.equal(read('text/plain', '\uFEFFapples'), '\uFEFFapples');
});
