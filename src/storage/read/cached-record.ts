/**
 * Validates a log entry that was copied from the in-memory cache of the log's tail.
 *
 * The entry must have the requested key, since two keys may share a token. Its length, timestamp, counter and checksum must
 * match the index slot, and the record must pass checksum verification. If any check fails, the caller reads the entry from disk.
 */

import { readUint32 } from '../../core/bytes/bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { decodeRecord, verifyRecord, type StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import type { CopiedBytes } from '../log/byte-ring.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import { entryHeaderBytes } from '../log/segment-format.ts';

/**
 * The requested key and its slot in the index. `nameLength` is the length of the key space name that precedes the record in the log entry.
 */
export interface IndexedKey {
  readonly key: Uint8Array;
  readonly token: Token;
  readonly table: PartitionIndex;
  readonly slot: number;
  readonly nameLength: number;
}

/** Decodes a cached log entry; undefined unless it is the version that the index points to. */
export function decodeCachedRecord(
  copy: CopiedBytes,
  expected: IndexedKey,
  checksum: Checksum,
): StoredRecord | undefined {
  const { key, token, table, slot, nameLength } = expected;
  const { bytes, start } = copy;
  const length = table.lengthAt(slot);
  if (readUint32(bytes, start) !== length) return undefined;
  const record = tryDecode(bytes, start + entryHeaderBytes + nameLength, start + length, token);
  if (record?.hasKey(key) !== true || !matchesSlot(record, table, slot)) return undefined;
  return verifyRecord(record, checksum) ? record : undefined;
}

function tryDecode(bytes: Uint8Array, start: number, end: number, token: Token): StoredRecord | undefined {
  try {
    return decodeRecord(bytes, token, start, end);
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
}

function matchesSlot(record: StoredRecord, table: PartitionIndex, slot: number): boolean {
  return (
    record.checksum === table.checksumAt(slot) &&
    record.counter === table.counterAt(slot) &&
    record.wallMs === table.wallMsAt(slot)
  );
}
