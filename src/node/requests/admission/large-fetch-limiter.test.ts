import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../../base/replica-limits.ts';
import { LargeFetchLimiter } from './large-fetch-limiter.ts';

test('fetches start in order while they fit the limit, and an oversized fetch runs alone', () => {
  const half = replicaLimits.largeFetchBytesMax / 2;
  const fetches = new LargeFetchLimiter();
  const started: number[] = [];
  for (const [at, bytes] of [half, half, 4 * half, 1].entries())
    fetches.acquire(bytes, () => started.push(at));
  fetches.release(half);
  assert.deepEqual(started, [0, 1]);
  fetches.release(half);
  assert.deepEqual(started, [0, 1, 2]);
  fetches.release(4 * half);
  assert.deepEqual(started, [0, 1, 2, 3]);
});

test('a long queue of fetches that end as soon as they start does not overflow the stack', () => {
  const limiter = new LargeFetchLimiter();
  const bytes = 2 ** 30;
  let startCount = 0;
  const start = (): void => {
    if (++startCount > 1) limiter.release(bytes);
  };
  for (let count = 0; count < 10_000; count++) limiter.acquire(bytes, start);
  limiter.release(bytes);
  assert.equal(startCount, 10_000);
});

test('releasing more bytes than are in flight is a bug', () => {
  const limiter = new LargeFetchLimiter();
  limiter.acquire(100, () => limiter.release(100));
  assert.throws(() => limiter.release(100), /more bytes than are in flight/);
});
