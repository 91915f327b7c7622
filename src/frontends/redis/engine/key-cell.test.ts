import assert from 'node:assert/strict';
import test from 'node:test';

import { StoreError } from '../../../core/errors.ts';
import { noDot } from '../../../core/record/dot.ts';
import { exactTime } from '../../../core/clock/time-bounds.ts';
import { createCurrentValue, type CurrentValue } from '../../../replica/requests/api/update-request.ts';
import { KeyCell } from './key-cell.ts';

/** A value that is corrupt on too many disks: every read of it fails. */
const unreadable = new Proxy({} as CurrentValue, {
  get: () => {
    throw new StoreError('RECORD_CORRUPT', 'nobody can read it');
  },
});

function cellOf(held: CurrentValue | undefined): KeyCell {
  const outbox = {} as KeyCell['outbox'];
  return new KeyCell(held, { time: exactTime(1_000), valueBytesMax: 100, random: () => 0, outbox });
}

test('a key with an unreadable value can be deleted, and every other access fails', () => {
  const cell = cellOf(unreadable);
  assert.equal(cell.exists, true);
  for (const look of [
    () => cell.value,
    () => cell.expiresAtMs,
    () => cell.dot?.wallMs,
    () => cell.as('hash'),
    () => cell.expireAt(5_000),
  ]) {
    assert.throws(look, /nobody can read it/);
  }
  assert.deepEqual(cell.mutation, { kind: 'keep' });
  cell.delete();
  assert.equal(cell.exists, false);
  assert.deepEqual(cell.mutation, { kind: 'delete' });
});

test('the key of an empty cell does not exist until a value is put', () => {
  const cell = cellOf(undefined);
  assert.deepEqual([cell.exists, cell.value, cell.expiresAtMs], [false, undefined, 0]);
  cell.put({ kind: 'string', bytes: Buffer.from('a'), contentType: '' });
  assert.equal(cell.exists, true);
  assert.equal(cell.mutation.kind, 'put');
});

test('a change reports whether it only updates the expiry, even if it sets the same value', () => {
  const value = new Uint8Array([1]);
  const cell = cellOf(createCurrentValue({ value, contentType: '', expiresAtMs: 0, dot: noDot }));
  const change = { kind: 'put', value, contentType: '', expiresAtMs: 5_000 };
  cell.expireAt(5_000);
  assert.deepEqual(cell.mutation, { ...change, isExpiryOnly: true });
  cell.putBytes(value);
  assert.deepEqual(cell.mutation, { ...change, isExpiryOnly: false });
});
