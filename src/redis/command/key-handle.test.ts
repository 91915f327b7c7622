import assert from 'node:assert/strict';
import test from 'node:test';

import { StoreError } from '../../core/errors.ts';
import { noDot } from '../../core/record/dot.ts';
import { exactTime } from '../../core/clock/time-bounds.ts';
import { createCurrentValue, type CurrentValue } from '../../node/requests/api/update-request.ts';
import { KeyHandle } from './key-handle.ts';

/** A value that is corrupt on too many disks: every read of it fails. */
const unreadable = new Proxy({} as CurrentValue, {
  get: () => {
    throw new StoreError('RECORD_CORRUPT', 'nobody can read it');
  },
});

function handleOf(held: CurrentValue | undefined): KeyHandle {
  const outbox = {} as KeyHandle['outbox'];
  return new KeyHandle(held, { time: exactTime(1_000), valueBytesMax: 100, random: () => 0, outbox });
}

test('a key with an unreadable value can be deleted, and every other access fails', () => {
  const handle = handleOf(unreadable);
  assert.equal(handle.exists, true);
  for (const look of [
    () => handle.value,
    () => handle.expiresAtMs,
    () => handle.dot?.wallMs,
    () => handle.as('hash'),
    () => handle.expireAt(5_000),
  ]) {
    assert.throws(look, /nobody can read it/);
  }
  assert.deepEqual(handle.mutation, { kind: 'keep' });
  handle.delete();
  assert.equal(handle.exists, false);
  assert.deepEqual(handle.mutation, { kind: 'delete', hasExisted: true });
});

test('the key of an empty handle does not exist until a value is put', () => {
  const handle = handleOf(undefined);
  assert.deepEqual([handle.exists, handle.value, handle.expiresAtMs], [false, undefined, 0]);
  handle.put({ kind: 'string', bytes: Buffer.from('a'), contentType: '' });
  assert.equal(handle.exists, true);
  assert.equal(handle.mutation.kind, 'put');
});

test('a change reports whether it only updates the expiry, even if it sets the same value', () => {
  const value = new Uint8Array([1]);
  const handle = handleOf(createCurrentValue({ value, contentType: '', expiresAtMs: 0, dot: noDot }));
  const change = { kind: 'put', value, contentType: '', expiresAtMs: 5_000 };
  handle.expireAt(5_000);
  assert.deepEqual(handle.mutation, { ...change, isExpiryOnly: true });
  handle.putBytes(value);
  assert.deepEqual(handle.mutation, { ...change, isExpiryOnly: false });
});

test('consecutive edits of a string share one copy, and leave the stored value alone', () => {
  const value = new Uint8Array(10);
  const handle = handleOf(createCurrentValue({ value, contentType: '', expiresAtMs: 0, dot: noDot }));
  const copy = handle.editBytes().fill(1);
  handle.borrowBytes();
  handle.readBytes(0, 1);
  handle.expireAt(5_000);
  assert.equal(handle.editBytes(), copy);
  assert.deepEqual(value, new Uint8Array(10));
});

test('a growing string is copied only when its length doubles', () => {
  const handle = handleOf(undefined);
  const buffers = new Set(Array.from({ length: 100 }, (_, index) => handle.editBytes(index + 1).buffer));
  assert.deepEqual(
    [...buffers].map(({ byteLength }) => byteLength),
    [1, 2, 4, 8, 16, 32, 64, 100],
  );
  assert.throws(() => handle.editBytes(101), /101 of 100 bytes.*"valueBytesMax"/);
});
