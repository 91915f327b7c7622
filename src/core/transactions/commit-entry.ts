/**
 * One attempt of a direct commit (docs/internals/consensus.md), as a record. The coordinator logs that record, and sends the same bytes to
 * its peers. The record's dot is the attempt's ballot. Integers are big-endian.
 *
 *   key    0  u48 · u16  the transaction's ballot
 *          8  u48 · u16  the attempt's ballot, which is higher for a rewrite
 *   value  0  u8   format, 1
 *          1  u32  the placement epoch
 *          5  u32  CRC-32 of the run
 *          9  u16  the number of keys that are only read
 *         11       for each: u16 length · key · u8 length of the actor, 0 if the key is absent · actor · u48 · u16 timestamp
 *                  the run of the new versions and their pages (record/entry-run.ts)
 */

import { allocateBytes } from '../bytes/byte-pool.ts';
import type { Checksum } from '../bytes/crc32.ts';
import { FieldReader, FieldWriter } from '../bytes/field-io.ts';
import type { HlcTime } from '../clock/hybrid-logical-clock.ts';
import { StoreError } from '../errors.ts';
import { limits } from '../limits.ts';
import type { Dot } from '../record/dot.ts';
import { decodeRun, type EntryRun } from '../record/entry-run.ts';
import { keyBytes, type TokenKey } from '../record/key-bytes.ts';
import { actorInterner } from '../record/record-text.ts';
import { encodeRecord, type StoredRecord } from '../record/record.ts';
import type { Partitioner } from '../ring/partitioner.ts';

/** A key that a transaction only reads, and the version that it has read; undefined if the key is absent. */
export interface ReadVersion {
  readonly key: TokenKey;
  readonly dot: Dot | undefined;
}

export interface CommitAttempt {
  readonly transaction: HlcTime;
  readonly ballot: Dot;
  readonly epoch: number;
  readonly reads: readonly ReadVersion[];
  readonly run: EntryRun;
}

const format = 1;
const headerBytes = 11;
const timeBytes = 8;

export function encodeCommitEntry(
  { transaction, ballot, epoch, reads, run }: CommitAttempt,
  { checksum, partitioner }: { readonly checksum: Checksum; readonly partitioner: Partitioner },
): StoredRecord {
  const key = new FieldWriter(allocateBytes(2 * timeBytes));
  for (const { wallMs, counter } of [transaction, ballot]) key.uint48(wallMs).uint16(counter);
  let length = headerBytes + run.end - run.start;
  for (const { key, dot } of reads) length += 3 + key.keyLength + (dot ? dot.actor.length + timeBytes : 0);
  const value = new FieldWriter(allocateBytes(length));
  value.uint8(format).uint32(epoch).uint32(run.checksum).uint16(reads.length);
  for (const { key, dot } of reads) {
    const { source, keyStart, keyLength } = key;
    value.uint16(keyLength).range({ source, start: keyStart, end: keyStart + keyLength });
    value.uint8(dot?.actor.length ?? 0);
    if (dot !== undefined) value.ascii(dot.actor).uint48(dot.wallMs).uint16(dot.counter);
  }
  return encodeRecord(
    { key: key.output, dot: ballot, value: value.range(run).output },
    checksum,
    partitioner,
  );
}

/** The result points into the entry. Throws `FORMAT_UNSUPPORTED`, `RECORD_INVALID` or `FRAME_INVALID`. */
export function decodeCommitEntry(entry: StoredRecord, partitioner: Partitioner): CommitAttempt {
  const { value, dot: ballot } = entry.version;
  if (value[0] !== format)
    throw new StoreError('FORMAT_UNSUPPORTED', `a direct commit has the unsupported format ${value[0]}`);
  const invalid = (problem: string): Error => new StoreError('RECORD_INVALID', `a direct commit ${problem}`);
  const key = new FieldReader(entry.key, 0, invalid);
  const transaction = { wallMs: key.uint48(), counter: key.uint16() };
  const reader = new FieldReader(value, 1, invalid);
  const [epoch, checksum] = [reader.uint32(), reader.uint32()];
  const reads: ReadVersion[] = [];
  for (let count = reader.uint16(); count > 0; count--) {
    const bytes = reader.bytes(reader.uint16());
    const actorLength = reader.uint8();
    const actor = actorLength === 0 ? undefined : reader.internedText(actorInterner, actorLength);
    const dot =
      actor === undefined ? undefined : { wallMs: reader.uint48(), counter: reader.uint16(), actor };
    reads.push({ key: { ...keyBytes(bytes), token: partitioner.tokenOf(bytes) }, dot });
  }
  const runStart = value.length - reader.remainingBytes;
  const run = decodeRun(value, partitioner, runStart, checksum, limits.directCommitRecordsMax);
  return { transaction, ballot, epoch, reads, run };
}
