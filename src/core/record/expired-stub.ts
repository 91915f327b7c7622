/**
 * Replaces a long-expired version with a stub: the same version without its value. This frees disk space while the tombstone floor cannot
 * advance, for example because a member is down.
 *
 * A stub keeps the dot, the expiry, the history and the checksum. It therefore wins and loses the same merges as the whole version, has the
 * same fingerprint and Merkle hash, and is purged at the same floor. Replicas need not agree on which of them holds a stub.
 *
 * The checksum stays valid because the stub has one more tagged field (tagged-fields.ts), whose four bytes are chosen so that the CRC-32 of
 * the stub equals that of the whole version. A stub is thus verified like any other record, on disk and on the wire.
 *
 * A stub reads as absent whatever the clock shows. A key that keeps siblings retains its causal context, which still has to supersede the
 * siblings that a returning replica may hold.
 */

import { readUint16, writeUint16, writeUint32 } from '../bytes/bytes.ts';
import type { Checksum } from '../bytes/crc32.ts';
import { assert } from '../errors.ts';
import { encodeSiblings, siblingsContentType } from '../siblings/sibling-codec.ts';
import { hasSiblings, joinedActor, readSiblings } from '../siblings/sibling-record.ts';
import { valueByteLength } from './record-value.ts';
import { decodeRecord, encodeRecord, verifyRecord, versionField, type StoredRecord } from './record.ts';
import { stubTag, taggedHeaderBytes } from './tagged-fields.ts';

const fillerBytes = 4;
/** The polynomial of CRC-32, in reflected form. */
const polynomial = 0xedb8_8320;

/** Whether a version expired at or before `horizonMs`. A horizon of 0 matches no version. */
export function isExpiredBy({ expiresAtMs }: { readonly expiresAtMs: number }, horizonMs: number): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= horizonMs;
}

/**
 * Returns the stub of an expired version. Returns undefined if the stub would not be smaller, if the record is corrupt, or if the value is
 * a B+tree, whose pages only a Paxos round can release (node/floor/page-sweep.ts).
 */
export function createStub(record: StoredRecord, checksum: Checksum): StoredRecord | undefined {
  assert(record.expiresAtMs !== 0, 'only a version that expires can become a stub');
  if (record.tombstone || record.isTree || record.isStub) return undefined;
  const isSiblingRecord = hasSiblings(record);
  // A sibling write that has not been joined yet derives part of its causal context from its value.
  if (isSiblingRecord && record.actor !== joinedActor) return undefined;
  // A stub always passes verification, so it would hide the corruption of its original.
  if (!verifyRecord(record, checksum)) return undefined;
  const { key, history, writeTimes, expiresAtMs, version } = record;
  const siblingFields = isSiblingRecord
    ? {
        contentType: siblingsContentType,
        value: encodeSiblings({ siblings: [], causalContext: readSiblings(record).causalContext }),
      }
    : {};
  const stripped = encodeRecord(
    { key, dot: version.dot, history, writeTimes, expiresAtMs, ...siblingFields },
    checksum,
    record.token,
  );
  if (stripped.length + taggedHeaderBytes + fillerBytes >= record.length) return undefined;
  const stub = forceChecksum(stripped, record.checksum, checksum);
  assert(verifyRecord(stub, checksum), 'expected a stub to match the checksum of its version');
  return stub;
}

/** Adds the stub field to a record, and fills it so that the version's checksum becomes `targetCrc`. */
function forceChecksum(stripped: StoredRecord, targetCrc: number, checksum: Checksum): StoredRecord {
  const versionOffset = stripped.versionStart - stripped.start;
  const fieldOffset = stripped.length - valueByteLength(stripped);
  const fillerOffset = fieldOffset + taggedHeaderBytes;
  const addedBytes = taggedHeaderBytes + fillerBytes;
  const bytes = new Uint8Array(stripped.length + addedBytes);
  bytes.set(stripped.bytes.subarray(0, fieldOffset));
  bytes.set(stripped.version.value, fieldOffset + addedBytes);
  bytes[fieldOffset] = stubTag;
  writeUint16(bytes, fieldOffset + 1, fillerBytes);
  writeUint32(bytes, 0, bytes.length);
  const taggedLengthOffset = versionOffset + versionField.taggedLength;
  writeUint16(bytes, taggedLengthOffset, readUint16(bytes, taggedLengthOffset) + addedBytes);
  writeUint32(bytes, versionOffset, targetCrc);
  const prefixCrc = checksum(
    bytes,
    checksum(stripped.key),
    versionOffset + versionField.valueLength,
    fillerOffset,
  );
  const filler = reverseCrc(bytes.subarray(fillerOffset), targetCrc) ^ prefixCrc;
  new DataView(bytes.buffer).setInt32(fillerOffset, filler, true);
  return decodeRecord(bytes, stripped.token);
}

/** Runs CRC-32 backwards: returns the checksum that, continued over `bytes`, results in `finalCrc` (Stigge et al., "Reversing CRC", 2006). */
function reverseCrc(bytes: Uint8Array, finalCrc: number): number {
  let register = ~finalCrc;
  for (const byte of bytes.toReversed()) {
    for (let bit = 0; bit < 8; bit++)
      register = register < 0 ? ((register ^ polynomial) << 1) | 1 : register << 1;
    register ^= byte;
  }
  return ~register;
}
