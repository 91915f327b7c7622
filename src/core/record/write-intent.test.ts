import assert from 'node:assert/strict';
import { test } from 'node:test';

import { crc32 } from '../bytes/crc32.ts';
import { encodeIntent, decodeIntent, possibleRecords } from './write-intent.ts';
import { decodeRecord, encodeRecord, verifyRecord } from './record.ts';
import { murmur3 } from '../ring/partitioner.ts';
import { murmurHash } from '../ring/token.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const key = bytes('stock');
const dot = { wallMs: 9, counter: 0, actor: 'n1.a' };
const ledger = bytes('@db0/steps/n1/0');
const before = encodeRecord(
  { key, dot: { ...dot, wallMs: 3 }, value: bytes('old'), expiresAtMs: 77 },
  crc32,
  murmur3,
);
const after = encodeRecord({ key, dot, tombstone: true }, crc32, murmur3);

test('an intent holds both images in full, and the key of the ledger that decides between them', () => {
  for (const [held, next] of [
    [before, after],
    [before, before],
    [undefined, after],
    [undefined, undefined],
  ]) {
    const record = encodeIntent(
      { key, token: murmurHash(key), dot },
      { ledger, before: held, after: next },
      crc32,
    );
    const read = decodeRecord(record.bytes.slice(), murmur3);
    assert.deepEqual(
      [read.isIntent, read.isConsensus, read.tombstone, read.expiresAtMs],
      [true, true, false, 0],
    );
    const intent = decodeIntent(read);
    assert.deepEqual(intent.ledger.slice(), ledger);
    assert.deepEqual(intent.before?.bytes.slice(), held?.bytes);
    assert.deepEqual(intent.after?.bytes.slice(), next?.bytes);
    assert.ok(possibleRecords(read).every((each) => verifyRecord(each, crc32)));
    assert.equal(
      possibleRecords(read).length,
      new Set([held, next].filter((each) => each !== undefined)).size,
    );
  }
  assert.deepEqual(possibleRecords(before), [before]);
});
