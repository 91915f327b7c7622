/**
 * The optional fields of a version, available from compatibility level 5. They are encoded as tag, length and content, big-endian:
 *
 *   field  0  u8   tag
 *          1  u16  length of the content
 *          3       content
 *
 *   tag  field            content
 *   1    written          u48 wall milliseconds · u16 counter
 *   2    valueWritten     the same; from level 6, tags 1 and 2 also appear together in non-consensus versions (expiry-update.ts)
 *   3    lastTransaction  the same
 *   4    takeover         the same · u32 CRC-32 of a node id; from level 6
 *   5    modified         like tag 1; from level 8
 *   6    lastDirectCommit like tag 1; from level 8
 *   128  stub             four bytes that preserve the version's checksum (expired-stub.ts); from level 6, also in non-consensus versions
 *
 * A reader skips tags that it doesn't know, so a later release can add a field that earlier releases may ignore. A field that is not safe
 * to ignore requires a new compatibility level.
 */

import { readUint16, readUint32, readUint48, writeUint16, writeUint32, writeUint48 } from '../bytes/bytes.ts';
import { StoreError } from '../errors.ts';
import type { HlcTime } from '../clock/hybrid-logical-clock.ts';

export interface TaggedFields {
  /**
   * The time at which a client last wrote the key, if that differs from the version's own timestamp. This time is preserved when a Paxos
   * round rewrites an unchanged value; see `lastWriteTime`.
   */
  readonly written?: HlcTime | undefined;
  /** The time at which a client last wrote the value itself. Set if only the expiry has been updated since then. */
  readonly valueWritten?: HlcTime | undefined;
  /**
   * The ballot of the last multi-key transaction that the value depends on. After a forced failover, a region may have received only part
   * of a transaction. The region uses this ballot to reject that transaction's versions if they arrive later (cluster/home-regions.ts).
   */
  readonly lastTransaction?: HlcTime | undefined;
  /** Set if the value was adopted from the former home region after a forced failover. Rewrites and expiry updates preserve it. */
  readonly takeover?: Takeover | undefined;
  /** The time of the last write that had an effect. Set if only missing keys have been deleted since then; see `lastModifiedTime`. */
  readonly modified?: HlcTime | undefined;
  /** The ballot of the last direct commit from which the version descends (D6 in docs/internals/consensus.md), or `unknownDirectCommit`. */
  readonly lastDirectCommit?: HlcTime | undefined;
}

/** Marks the successors of an unreadable version, which may have been a direct commit's. */
export const unknownDirectCommit: HlcTime = { wallMs: 0, counter: 0 };

/** The writes of the adopting region that are later than this time win over the adopted value (docs/internals/consensus.md). */
export interface Takeover extends HlcTime {
  /** The CRC-32 of the id of the node that adopted the value. It identifies the region, even after the key's home has changed again. */
  readonly nodeSum: number;
}

/** The write times of a non-consensus version, if they differ from its timestamp. Only active-active keys have them (expiry-update.ts). */
export interface PlainWriteTimes {
  readonly written: HlcTime;
  readonly valueWritten: HlcTime;
}

/** The field names in tag order, starting at tag 1. */
const fieldNames = [
  'written',
  'valueWritten',
  'lastTransaction',
  'takeover',
  'modified',
  'lastDirectCommit',
] as const;
/** The size of a field's tag and length. */
export const taggedHeaderBytes = 3;
/** The tag that marks a stub. */
export const stubTag = 128;
const timeBytes = 8;
const nodeSumBytes = 4;

/** The maximum size of the fields that this release writes. */
export const taggedBytesMax = fieldNames.length * (taggedHeaderBytes + timeBytes) + nodeSumBytes;

export function taggedBytes({
  written,
  valueWritten,
  lastTransaction,
  takeover,
  modified,
  lastDirectCommit,
}: TaggedFields): number {
  const count =
    Number(written !== undefined) +
    Number(valueWritten !== undefined) +
    Number(lastTransaction !== undefined) +
    Number(modified !== undefined) +
    Number(lastDirectCommit !== undefined);
  const takeoverBytes = takeover === undefined ? 0 : taggedHeaderBytes + contentBytes('takeover');
  return count * (taggedHeaderBytes + timeBytes) + takeoverBytes;
}

function contentBytes(name: keyof TaggedFields): number {
  return name === 'takeover' ? timeBytes + nodeSumBytes : timeBytes;
}

export function writeTaggedFields(fields: TaggedFields, target: Uint8Array, start: number): void {
  let offset = start;
  for (const [index, name] of fieldNames.entries()) {
    const time = fields[name];
    if (time === undefined) continue;
    target[offset] = index + 1;
    writeUint16(target, offset + 1, contentBytes(name));
    writeUint48(target, offset + taggedHeaderBytes, time.wallMs);
    writeUint16(target, offset + taggedHeaderBytes + 6, time.counter);
    if (name === 'takeover')
      writeUint32(target, offset + taggedHeaderBytes + timeBytes, fields.takeover?.nodeSum ?? 0);
    offset += taggedHeaderBytes + contentBytes(name);
  }
}

/** Reads the fields from `start` to `end` (exclusive). Throws `RECORD_INVALID` unless they fill the range exactly. */
export function readTaggedFields(source: Uint8Array, start: number, end: number): TaggedFields {
  const fields: { -readonly [Name in keyof TaggedFields]: TaggedFields[Name] } = {};
  for (let offset = start; offset < end;) {
    const contentStart = offset + taggedHeaderBytes;
    const contentEnd = contentStart > end ? contentStart : contentStart + readUint16(source, offset + 1);
    const name = fieldNames[(source[offset] ?? 0) - 1];
    if (contentEnd > end || (name !== undefined && contentEnd - contentStart !== contentBytes(name)))
      throw new StoreError(
        'RECORD_INVALID',
        `the record field with tag ${source[offset]} has an invalid length`,
      );
    if (name !== undefined) {
      const time = {
        wallMs: readUint48(source, contentStart),
        counter: readUint16(source, contentStart + 6),
      };
      if (name === 'takeover')
        fields[name] = { ...time, nodeSum: readUint32(source, contentStart + timeBytes) };
      else fields[name] = time;
    }
    offset = contentEnd;
  }
  return fields;
}

/** Whether one of the fields from `start` to `end` (exclusive) has this tag. `readTaggedFields` must have validated the fields. */
export function hasTag(source: Uint8Array, start: number, end: number, tag: number): boolean {
  for (let offset = start; offset < end; offset += taggedHeaderBytes + readUint16(source, offset + 1)) {
    if (source[offset] === tag) return true;
  }
  return false;
}
