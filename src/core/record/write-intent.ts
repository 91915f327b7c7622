/**
 * A write intent holds the before image and the after image of one key in a multi-key transaction. It points to a ledger: an internal key
 * that stores transaction records (transactions/ledger.ts). The transaction's record in the ledger decides which image is valid, so all
 * keys change atomically at commit.
 *
 *   value  0  u8   format, 1
 *          1  u8   length of the ledger's key
 *          2       the ledger's key
 *             u32  length of the before image; 0 if there was none
 *                  the before image, then the after image if the transaction writes the key
 *
 * Each image is a complete stored record of the key (record.ts), including any history, expiry or tombstone flag. The intent itself is
 * written through consensus. It is never a tombstone and never expires, so no replica garbage-collects it.
 */

import { allocateBytes } from '../bytes/byte-pool.ts';
import type { Checksum } from '../bytes/crc32.ts';
import { FieldReader, FieldWriter } from '../bytes/field-io.ts';
import { StoreError } from '../errors.ts';
import type { Dot } from './dot.ts';
import { nextHistory } from './history.ts';
import { decodeRecord, encodeRecord, type StoredRecord } from './record.ts';
import type { Token } from '../ring/token.ts';

const format = 1;
const headerBytes = 6;

export interface WriteIntent {
  /** The key of the ledger that holds the transaction record. */
  readonly ledger: Uint8Array;
  /** The before image; undefined if the key had no record. */
  readonly before: StoredRecord | undefined;
  /** The after image; equals `before` if the transaction only read the key. */
  readonly after: StoredRecord | undefined;
}

/** Which image of an intent is valid: `before` if the transaction aborted, `after` if it committed. */
export type Resolution = 'before' | 'after';

export function encodeIntent(
  { key, token, dot }: { readonly key: Uint8Array; readonly token: Token; readonly dot: Dot },
  { ledger, before, after }: WriteIntent,
  checksum: Checksum,
): StoredRecord {
  const hasAfterImage = after !== undefined && after !== before;
  const beforeBytes = before?.length ?? 0;
  const length = headerBytes + ledger.length + beforeBytes + (hasAfterImage ? after.length : 0);
  const writer = new FieldWriter(allocateBytes(length)).uint8(format).uint8(ledger.length).bytes(ledger);
  writer.uint32(beforeBytes);
  if (before !== undefined) writer.bytes(before.bytes);
  if (hasAfterImage) writer.bytes(after.bytes);
  // The intent's history lists only the version that it replaces. Older ancestors are in the histories of the two images.
  const { ancestors } = nextHistory(before && { ...before.version.dot, history: undefined });
  const history = { ancestors, isComplete: false, isRewrite: false };
  return encodeRecord({ key, dot, value: writer.output, history, isIntent: true }, checksum, token);
}

/** Decodes a write intent. Throws `FORMAT_UNSUPPORTED` for an unknown format, and `RECORD_INVALID` for malformed bytes. */
export function decodeIntent({ token, version: { value } }: StoredRecord): WriteIntent {
  if (value[0] !== format)
    throw new StoreError(
      'FORMAT_UNSUPPORTED',
      `write intent has unsupported format ${value[0]}; this release reads only format 1`,
    );
  const reader = new FieldReader(
    value,
    1,
    (problem) => new StoreError('RECORD_INVALID', `write intent ${problem}`),
  );
  const ledger = reader.bytes(reader.uint8());
  const readImage = (length: number): StoredRecord | undefined =>
    length === 0 ? undefined : decodeRecord(reader.bytes(length), token);
  const before = readImage(reader.uint32());
  return { ledger, before, after: readImage(reader.remainingBytes) ?? before };
}

/** Returns the records that `record` may resolve to: both images if it is a write intent, otherwise the record itself. */
export function possibleRecords(record: StoredRecord): readonly StoredRecord[] {
  if (!record.isIntent) return [record];
  const { before, after } = decodeIntent(record);
  return (before === after ? [before] : [before, after]).filter((image) => image !== undefined);
}
