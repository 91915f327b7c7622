import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeValue, encodeBase64 } from './value-encoding.ts';

test('a byte-order mark is kept in text, and ignored in JSON', () => {
  const read = (contentType: string, text: string): unknown =>
    decodeValue({ contentType, body: new TextEncoder().encode(text) });
  assert.deepEqual(read('application/json', '\uFEFF{"apples":2}\r\n'), { apples: 2 });
  assert.equal(read('text/plain', '\uFEFFapples'), '\uFEFFapples');
});

test('base64 is padded only at its end, whatever the length', () => {
  for (const length of [0, 1, 2, 3, 6_143, 6_144, 6_145, 12_288, 20_000]) {
    const bytes = Uint8Array.from({ length }, (_, index) => index * 7);
    assert.equal(encodeBase64(bytes), Buffer.from(bytes).toString('base64'));
  }
});
