/**
 * Encodes and decodes the records of a checkpoint (big-endian, no I/O). For their order in the file, see checkpoint-file.ts.
 *
 * log/segment.ts explains `dropBytes`,
 * `collectedBytes` and `cleanSequence`.
 *
 *   head     0  u32  number              4  u32  partitions
 *            8  u32  position: segment  12  u48  position: offset
 *           18  u48  sequence at the position
 *           24  u32  0x01020304 in the byte order of the slots
 *   part of  0  u32  table number        4  u32  slots in the whole table
 *   a table  8  u32  slots here         12  u8   space name length
 *           13  u24  zero               16       space name, slots (index-slot.ts, 40 bytes each; 32 in format 2)
 *   actor    0  u8   length              1       name; actors are stored in ordinal order, from 0
 *   branch   0  u8   length              1       name; stored in ordinal order; absent in format 2
 *   segment  0  u16  ordinal             2  u8   flags: 1 sealed, 2 may hold hints, 4 corrupt
 *            3  u8   file name length    4  u32  batch mark
 *            8  u48  sequence           14  u48  end of its last batch
 *           20  u48  live bytes         26  u48  bytes of drops
 *           32  u48  collected bytes    38  u48  clean sequence        44  file name
 *   tail     0  u32  slots in all tables 4  u32  actors
 *            8  u32  segments           12  u8   flags: 1 data lost
 *
 * Slots are in the machine's byte order, because they are copied, not parsed.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import { StoreError } from '../../core/errors.ts';
import { FieldWriter, type FieldReader } from '../../core/bytes/field-io.ts';
import {
  flag,
  struct,
  shortBytes,
  shortText,
  uint16,
  uint32,
  uint48,
  uint8,
  type Field,
} from '../../core/bytes/field-codecs.ts';
import { slotWords } from '../index/index-slot.ts';

/** The first record of a checkpoint: values that are fixed before any table is dumped. */
export interface CheckpointHead {
  /** Number of the checkpoint in this data directory; part of the file name. */
  readonly number: number;
  /** Number of partitions. Each partition has one index table for the records that this node holds as a replica. */
  readonly partitions: number;
  /** The log position at which replay starts. The tables reflect every batch before it. `segmentId` is the segment's `firstId`. */
  readonly position: { readonly segmentId: number; readonly offset: number };
  /** Number of entries in the whole log before the position. */
  readonly sequence: number;
}

/** The last records of a checkpoint: values that are known only after all tables are dumped. */
export interface CheckpointTail {
  /** Actor names, indexed by ordinal. */
  readonly actors: readonly string[];
  /** Branch names, in ordinal order (see branch-table.ts). */
  readonly branches: readonly Uint8Array[];
  /** Every segment file that a slot may point to, or that replay needs. */
  readonly segments: readonly CheckpointSegment[];
  readonly hasDataLoss: boolean;
}

export interface CheckpointSegment {
  /** The number by which index slots refer to this segment. */
  readonly ordinal: number;
  /** The file's base name. */
  readonly fileName: string;
  readonly batchMark: number;
  readonly sequence: number;
  readonly end: number;
  /** Approximate, since writes continue while the tables are dumped. Recovery recomputes it from the slots. */
  readonly liveBytes: number;
  readonly dropBytes: number;
  readonly collectedBytes: number;
  readonly cleanSequence: number;
  readonly sealed: boolean;
  readonly mayHoldHints: boolean;
  readonly isCorrupt: boolean;
}

/** The slots of one index table, packed by `PartitionIndex.dump`. */
export interface CheckpointTable {
  /** The name of the key space; empty for the records that this node holds as a replica (see `KeySpace.name`). */
  readonly spaceName: string;
  /** The partition number, or 0 if the key space has a single table. */
  readonly tableIndex: number;
  readonly words: Uint32Array;
}

/** A part of a table, as stored in a section. */
export interface TablePart {
  readonly spaceName: string;
  readonly tableIndex: number;
  readonly slotsInTable: number;
  readonly slotsInPart: number;
  /** The packed slots, as a view into the section's buffer. */
  readonly slots: Uint8Array;
}

export const slotBytes = slotWords * 4;
const partHeaderBytes = 16;
const byteOrderMark = new Uint8Array(Uint32Array.of(0x01020304).buffer);

const headFields = struct<CheckpointHead>({
  number: uint32,
  partitions: uint32,
  position: struct<CheckpointHead['position']>({ segmentId: uint32, offset: uint48 }),
  sequence: uint48,
});

export const headField: Field<CheckpointHead> = {
  bytes: 28,
  write: (writer, head) => {
    headFields.write(writer, head);
    writer.bytes(byteOrderMark);
  },
  read: (reader) => {
    const head = headFields.read(reader);
    if (equalBytes(reader.bytes(4), byteOrderMark)) return head;
    throw new StoreError('LOG_CORRUPT', 'the checkpoint was written on a machine with another byte order');
  },
};

/** Length of a table part without its slots. */
export function partOverheadBytes(table: Pick<CheckpointTable, 'spaceName'>): number {
  return partHeaderBytes + table.spaceName.length;
}

/**
 * Encodes slots `start` to `end` of a table as one table part. `record` must have the exact size of that part. `width` is the number of
 * 32-bit words per slot.
 */
export function writeTablePart(
  record: Uint8Array,
  table: CheckpointTable,
  start: number,
  end: number,
  width = slotWords,
): void {
  const { words, spaceName } = table;
  const writer = new FieldWriter(record).uint32(table.tableIndex).uint32(words.length / width);
  writer
    .uint32(end - start)
    .uint8(spaceName.length)
    .uint8(0)
    .uint16(0)
    .ascii(spaceName);
  writer.bytes(new Uint8Array(words.buffer, words.byteOffset + 4 * start * width, 4 * (end - start) * width));
}

export function readTablePart(reader: FieldReader, width: number): TablePart {
  const [tableIndex, slotsInTable, slotsInPart] = [reader.uint32(), reader.uint32(), reader.uint32()];
  const nameLength = reader.uint8();
  reader.skip(3);
  const spaceName = reader.ascii(nameLength);
  return { spaceName, tableIndex, slotsInTable, slotsInPart, slots: reader.bytes(4 * slotsInPart * width) };
}

export const actorField = shortText;
export const branchField = shortBytes;

type FlagName = 'sealed' | 'mayHoldHints' | 'isCorrupt';
const segmentHead = struct<
  Omit<CheckpointSegment, FlagName | 'fileName'> & { readonly flags: number; readonly nameLength: number }
>({
  ordinal: uint16,
  flags: uint8,
  nameLength: uint8,
  batchMark: uint32,
  sequence: uint48,
  end: uint48,
  liveBytes: uint48,
  dropBytes: uint48,
  collectedBytes: uint48,
  cleanSequence: uint48,
});

export const segmentField: Field<CheckpointSegment> = {
  bytes: ({ fileName }) => 44 + fileName.length,
  write: (writer, segment) => {
    const { fileName, sealed, mayHoldHints, isCorrupt } = segment;
    const flags = Number(sealed) | (Number(mayHoldHints) << 1) | (Number(isCorrupt) << 2);
    segmentHead.write(writer, { ...segment, flags, nameLength: fileName.length });
    writer.ascii(fileName);
  },
  read: (reader) => {
    const { flags, nameLength, ...head } = segmentHead.read(reader);
    return {
      ...head,
      sealed: (flags & 1) !== 0,
      mayHoldHints: (flags & 2) !== 0,
      isCorrupt: (flags & 4) !== 0,
      fileName: reader.ascii(nameLength),
    };
  },
};

/** The tail record. Its counts must match the slots, actors and segments that precede it in the file. */
export interface TailCounts {
  readonly slots: number;
  readonly actors: number;
  readonly segments: number;
  readonly hasDataLoss: boolean;
}

export const tailField = struct<TailCounts>({
  slots: uint32,
  actors: uint32,
  segments: uint32,
  hasDataLoss: flag,
});
