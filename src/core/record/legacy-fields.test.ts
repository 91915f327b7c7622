import assert from 'node:assert/strict';
import test from 'node:test';
import { crc32 } from '../bytes/crc32.ts';
import { encodeLegacyFields } from '../../../test/support/core/encode-legacy-fields.ts';
import {
  toAncestor,
  ancestorsMax,
  determineOutcome,
  nextHistory,
  lastWriteTime,
  type History,
} from './history.ts';
import { decodeRecord, encodeRecord, type StoredRecord } from './record.ts';
import { murmur3 } from '../ring/partitioner.ts';

const key = new TextEncoder().encode('hits');
const dotAt = (wallMs: number) => ({ wallMs, counter: 0, actor: 'n1.a' });
const written = { wallMs: 5, counter: 3 };
const lastTransaction = { wallMs: 20, counter: 7 };

function stored(wallMs: number, history: History): StoredRecord {
  const record = encodeRecord(
    { key, dot: dotAt(wallMs), history: encodeLegacyFields(history, ancestorsMax) },
    crc32,
    murmur3,
  );
  return decodeRecord(record.bytes, murmur3);
}

const first = stored(10, nextHistory(undefined));

test('fields are hidden in the bytes that level 4 has stored', () => {
  const record = stored(30, { ...nextHistory(first), written, lastTransaction });
  assert.equal(
    Buffer.from(record.bytes).toString('hex'),
    '000000540100000401000000686974739debb9600000000000000000001e00000000000000000604000300006e312e61' +
      '00000000000a0000eea68869fffffffffffa0003e4a85848ffffffffffeb0007b64c3d5f',
  );
  assert.deepEqual(record.history, {
    ancestors: [toAncestor(first)],
    isComplete: true,
    isRewrite: false,
    written,
    lastTransaction,
  });
});

test('a rewrite needs no entry for the time of the version that it repeats', () => {
  const history = nextHistory(stored(40, nextHistory(first, true)), true);
  const again = stored(50, history);
  assert.equal(again.length, stored(50, { ...history, written: undefined }).length);
  assert.deepEqual(again.history?.written, { wallMs: 10, counter: 0 });
  assert.equal(lastWriteTime(again).wallMs, 10);
});

test('such a rewrite keeps that time although a later release has given it other tagged fields', () => {
  const history = { ...nextHistory(first, true), written: undefined, lastTransaction };
  const { bytes } = encodeRecord({ key, dot: dotAt(40), history }, crc32, murmur3);
  assert.deepEqual(decodeRecord(bytes, murmur3).history?.written, { wallMs: 10, counter: 0 });
});

test('hidden fields displace the oldest ancestors', () => {
  let held = first;
  for (let count = 1; count < ancestorsMax; count++) held = stored(10 + count, nextHistory(held));
  const record = stored(30, { ...nextHistory(held), written });
  assert.deepEqual(
    [10, 11].map((wallMs) => determineOutcome(dotAt(wallMs), record, 0)),
    ['unknown', 'took-effect'],
  );
});

test('the time of an import does not apply to a version that a level 1 node has built on it', () => {
  for (const held of [first, undefined]) {
    const { ancestors, isComplete } = encodeLegacyFields({ ...nextHistory(held), written }, ancestorsMax);
    // Such a node lists all entries after the version that it changes.
    const history = { ancestors: [toAncestor(dotAt(30)), ...ancestors], isComplete, isRewrite: false };
    const made = encodeRecord({ key, dot: dotAt(40), history }, crc32, murmur3);
    assert.equal(lastWriteTime(made).wallMs, 40);
    assert.deepEqual(
      [25, 30, 35].map((wallMs) => determineOutcome(dotAt(wallMs), made, 0)),
      ['never', 'took-effect', 'never'],
    );
  }
});
