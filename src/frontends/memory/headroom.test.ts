import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Headroom } from './headroom.ts';

const mebibyte = 2 ** 20;
const size = 4 * mebibyte;

function create(limit: number, resident: number): Headroom {
  return new Headroom({ totalBytes: limit * mebibyte, heapBytes: 256 * mebibyte }, () => resident * mebibyte);
}

test('only a small container that is near its limit refuses two concurrent large requests', () => {
  assert.equal(create(512, 400).refuses(2 * size, size, 0), true);
  assert.equal(create(512, 380).refuses(2 * size, size, 0), false);
  assert.equal(create(896, 890).refuses(2 * size, size, 0), false);
});

test('a client is refused for being part of a burst, but its own retries do not prolong the burst', () => {
  const headroom = create(512, 450);
  assert.equal(headroom.refuses(size, size, 0), false);
  assert.equal(headroom.refuses(2 * size, size, 0), true);
  assert.deepEqual(
    [1_000, 1_999, 2_000].map((nowMs) => headroom.refuses(size, size, nowMs)),
    [true, true, false],
  );
});

test('a large container that is near its limit refuses a burst of over 64 MiB, until the burst ends', () => {
  const headroom = create(2_048, 1_700);
  assert.equal(headroom.refuses(64 * mebibyte, size, 0), false);
  assert.equal(headroom.refuses(65 * mebibyte, 65 * mebibyte, 0), false);
  assert.equal(headroom.refuses(65 * mebibyte, size, 0), true);
  assert.deepEqual(
    [1_999, 3_998, 5_998].map((nowMs) => headroom.refuses(2 * size, size, nowMs)),
    [true, true, false],
  );
});

test('a burst passes while there is room for it, or no limit', () => {
  assert.equal(create(2_048, 1_200).refuses(200 * mebibyte, size, 0), false);
  assert.equal(create(Infinity, 100_000).refuses(200 * mebibyte, size, 0), false);
});
