import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';

import { crc32 } from '../bytes/crc32.ts';
import { StoreError } from '../errors.ts';
import { buildRun } from '../record/entry-run.ts';
import { keyBytes, keyView } from '../record/key-bytes.ts';
import { encodeRecord } from '../record/record.ts';
import { murmur3 } from '../ring/partitioner.ts';
import { decodeCommitEntry, encodeCommitEntry, type CommitAttempt } from './commit-entry.ts';

const format = { checksum: crc32, partitioner: murmur3 };
const keys = fc.uint8Array({ minLength: 1, maxLength: 30 });
const time = { wallMs: fc.integer({ min: 1, max: 2 ** 42 }), counter: fc.nat(0xffff) };
const dots = fc.record({ ...time, actor: fc.constantFrom('n1.a', 'node-2.b') });
const attempts: fc.Arbitrary<CommitAttempt> = fc.record({
  transaction: fc.record(time),
  ballot: dots,
  epoch: fc.nat(0xffff_ffff),
  reads: fc.array(
    fc.record({
      key: keys.map((key) => ({ ...keyBytes(key), token: murmur3.tokenOf(key) })),
      dot: fc.option(dots, { nil: undefined }),
    }),
  ),
  run: fc.array(fc.record({ key: keys, dot: dots, value: fc.uint8Array() })).map((versions) =>
    buildRun(
      versions.map((fields) => encodeRecord(fields, crc32, murmur3)),
      crc32,
    ),
  ),
});

function describe({ transaction, ballot, epoch, reads, run }: CommitAttempt): string {
  const versions = run.records.map(({ bytes }) => [...bytes]);
  const readKeys = reads.map(({ key, dot }) => [
    [...keyView(key)],
    key.token,
    dot?.wallMs,
    dot?.counter,
    dot?.actor,
  ]);
  return JSON.stringify([
    transaction.wallMs,
    transaction.counter,
    ballot.wallMs,
    ballot.counter,
    ballot.actor,
    epoch,
    readKeys,
    versions,
    run.checksum,
  ]);
}

test('an attempt is read back as it was written', async () => {
  const roundTrip = (attempt: CommitAttempt): void =>
    assert.equal(describe(decodeCommitEntry(encodeCommitEntry(attempt, format), murmur3)), describe(attempt));
  await fc.assert(fc.property(attempts, roundTrip), { seed: 1, numRuns: 50 });
});

test('an entry with a changed or missing byte is decoded, or refused with an error of the store', async () => {
  const decodeDamaged = (attempt: CommitAttempt, position: number, byte: number | undefined): void => {
    const { key, version } = encodeCommitEntry(attempt, format);
    const offset = position % version.value.length;
    const value = byte === undefined ? version.value.slice(0, offset) : version.value.with(offset, byte);
    try {
      decodeCommitEntry(encodeRecord({ key, dot: version.dot, value }, crc32, murmur3), murmur3);
    } catch (error) {
      assert.ok(error instanceof StoreError, String(error));
    }
  };
  await fc.assert(
    fc.property(attempts, fc.nat(), fc.option(fc.nat(255), { nil: undefined }), decodeDamaged),
    {
      seed: 1,
      numRuns: 200,
    },
  );
});
