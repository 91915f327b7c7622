import assert from 'node:assert/strict';
import test from 'node:test';

import { crc32 } from '../bytes/crc32.ts';
import type { Dot } from './dot.ts';
import {
  ancestorsMax,
  determineOutcome,
  nextHistory,
  isPlainValue,
  hasSameValueAs,
  extendedAncestorsMax,
  lastWriteTime,
} from './history.ts';
import { decodeRecord, encodeRecord, type StoredRecord } from './record.ts';
import { murmur3 } from '../ring/partitioner.ts';

const key = new TextEncoder().encode('hits');

function dotAt(wallMs: number, actor = 'n1.a'): Dot {
  return { wallMs, counter: 0, actor };
}

/** Builds a chain of versions on `held`, and returns the newest. */
function buildChain(stamps: readonly number[], held?: StoredRecord): StoredRecord | undefined {
  return stamps.reduce<StoredRecord | undefined>(
    (before, wallMs) =>
      encodeRecord({ key, dot: dotAt(wallMs), history: nextHistory(before) }, crc32, murmur3),
    held,
  );
}

test('an attempt is either in the chain of versions, or never took effect', () => {
  const held = buildChain([10, 20, 30, 40]);
  const fates = [5, 10, 15, 30, 35, 40, 45].map((wallMs) => determineOutcome(dotAt(wallMs), held, 0));
  assert.deepEqual(fates, ['never', 'took-effect', 'never', 'took-effect', 'never', 'took-effect', 'never']);
  // Equal time, but another writer.
  assert.equal(determineOutcome(dotAt(30, 'n2.b'), held, 0), 'never');
});

test('the fate of an attempt older than all listed ancestors is unknown', () => {
  const stamps = Array.from({ length: ancestorsMax + 3 }, (_, index) => 100 + index);
  const held = buildChain(stamps);
  assert.equal(held?.history?.ancestors.length, ancestorsMax);
  assert.equal(determineOutcome(dotAt(100), held, 0), 'unknown');
  assert.equal(determineOutcome(dotAt(102), held, 0), 'took-effect');
  const plain = encodeRecord({ key, dot: dotAt(50) }, crc32, murmur3);
  assert.equal(determineOutcome(dotAt(40), plain, 0), 'unknown');
  assert.equal(determineOutcome(dotAt(40), buildChain([60], plain), 0), 'unknown');
  assert.equal(determineOutcome(dotAt(55), buildChain([60], plain), 0), 'never');
});

test('a value from a plain write is recognizable as such until an atomic update', () => {
  const plain = encodeRecord({ key, dot: dotAt(50) }, crc32, murmur3);
  const repeated = [60, 70].reduce(
    (held, wallMs) =>
      encodeRecord({ key, dot: dotAt(wallMs), history: nextHistory(held, true) }, crc32, murmur3),
    plain,
  );
  assert.deepEqual([plain, repeated].map(isPlainValue), [true, true]);
  const changed = buildChain([80], repeated) ?? plain;
  const changedAndRepeated = encodeRecord(
    { key, dot: dotAt(90), history: nextHistory(changed, true) },
    crc32,
    murmur3,
  );
  assert.deepEqual([changed, changedAndRepeated].map(isPlainValue), [false, false]);
});

test('a tree lists more ancestors, and they survive encoding', () => {
  const stamps = Array.from({ length: extendedAncestorsMax + 3 }, (_, index) => 100 + index);
  const held = stamps.reduce<StoredRecord | undefined>((before, wallMs) => {
    const history = nextHistory(before, false, extendedAncestorsMax);
    return decodeRecord(
      encodeRecord({ key, dot: dotAt(wallMs), history, isTree: true }, crc32, murmur3).bytes,
      murmur3,
    );
  }, undefined);
  assert.deepEqual(
    [101, 102].map((wallMs) => determineOutcome(dotAt(wallMs), held, 0)),
    ['unknown', 'took-effect'],
  );
});

test('the fate of an attempt below the tombstone floor is unknown', () => {
  assert.equal(determineOutcome(dotAt(10), undefined, 0), 'never');
  assert.equal(determineOutcome(dotAt(10), undefined, 10), 'unknown');
  assert.equal(determineOutcome(dotAt(10), buildChain([20]), 10), 'unknown');
  assert.equal(determineOutcome(dotAt(15), buildChain([20]), 10), 'never');
});

/** The record after a rewrite under each of these ballots. */
function repeated(held: StoredRecord | undefined, stamps: readonly number[]): StoredRecord {
  const last = stamps.reduce<StoredRecord | undefined>(
    (before, wallMs) =>
      encodeRecord({ key, dot: dotAt(wallMs), history: nextHistory(before, true) }, crc32, murmur3),
    held,
  );
  return last ?? assert.fail();
}

test('a rewritten value still matches the version that a client saw, however often it is rewritten', () => {
  const first = buildChain([10, 20]);
  for (const stamps of [[30], [30, 40], [30, 40, 50, 60, 70, 80, 90]]) {
    const held = repeated(first, stamps);
    assert.equal(hasSameValueAs(held, dotAt(20)), true);
    assert.equal(hasSameValueAs(held, dotAt(stamps.at(-1) ?? 0)), true);
    assert.equal(hasSameValueAs(held, dotAt(10)), false);
    assert.equal(hasSameValueAs(held, dotAt(20, 'n2.b')), false);
    const changed = buildChain([100], held);
    assert.equal(changed?.history?.ancestors.length, 3);
    for (const wallMs of [20, ...stamps]) {
      assert.equal(hasSameValueAs(changed ?? assert.fail(), dotAt(wallMs)), false);
    }
    assert.equal(determineOutcome(dotAt(20), changed, 0), 'took-effect');
  }
});

test('a value that was read under the dot of a rewrite still matches after further rewrites', () => {
  const held = repeated(buildChain([10, 20]), [30, 40, 50, 60, 70]);
  for (const wallMs of [20, 30, 40, 50, 60, 70]) assert.equal(hasSameValueAs(held, dotAt(wallMs)), true);
  // The replicas skipped these attempts, so no client ever saw this value under their dots.
  for (const wallMs of [15, 25, 35, 65]) {
    assert.equal(hasSameValueAs(held, dotAt(wallMs)), false);
    assert.equal(determineOutcome(dotAt(wallMs), held, 0), 'never');
  }
});

test('rewrites leave half of the history for earlier versions', () => {
  const stamps = Array.from({ length: ancestorsMax }, (_, index) => 10 + index);
  const held = repeated(buildChain(stamps), [30, 40, 50, 60, 70, 80, 90]);
  assert.equal(held.history?.ancestors.length, ancestorsMax);
  assert.deepEqual(
    [14, 17].map((wallMs) => determineOutcome(dotAt(wallMs), held, 0)),
    ['took-effect', 'took-effect'],
  );
});

test('an imported value reports when it was first written, until it is updated', () => {
  const written = { wallMs: 5, counter: 3 };
  for (const held of [buildChain([10, 20]), undefined]) {
    const history = { ...nextHistory(held), written };
    const brought = encodeRecord({ key, dot: dotAt(30), history }, crc32, murmur3);
    assert.deepEqual(lastWriteTime(brought), written);
    assert.deepEqual(lastWriteTime(repeated(brought, [40, 50, 60])), written);
    assert.equal(hasSameValueAs(repeated(brought, [40, 50]), dotAt(5)), false);
    const changed = buildChain([70], repeated(brought, [40, 50])) ?? assert.fail();
    assert.equal(lastWriteTime(changed).wallMs, 70);
    assert.deepEqual(
      [5, 20, 30, 35].map((wallMs) => determineOutcome(dotAt(wallMs), changed, 0)),
      ['never', held === undefined ? 'never' : 'took-effect', 'took-effect', 'never'],
    );
  }
});

test('a value names the last multi-key transaction that it depends on, however many updates follow', () => {
  const transaction = { wallMs: 20, counter: 3 };
  const first = buildChain([10]);
  const history = { ...nextHistory(first), lastTransaction: transaction };
  const held = encodeRecord({ key, dot: dotAt(20), history }, crc32, murmur3);
  const later = buildChain(
    Array.from({ length: 2 * ancestorsMax }, (_, index) => 30 + index),
    held,
  );
  const repeated =
    later && encodeRecord({ key, dot: dotAt(90), history: nextHistory(later, true) }, crc32, murmur3);
  assert.deepEqual(
    [first, held, later, repeated].map((record) => record?.history?.lastTransaction),
    [undefined, transaction, transaction, transaction],
  );
  assert.equal(determineOutcome(dotAt(10), held, 0), 'took-effect');
  assert.equal(lastWriteTime(held).wallMs, 20);
});
