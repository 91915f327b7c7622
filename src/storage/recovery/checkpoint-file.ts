/**
 * A checkpoint is a copy of the index, so that a start replays only the log's tail.
 *
 * `snapshot/<number>.ckpt`: sections as in section-file.ts, with records as in checkpoint-records.ts, of
 * these kinds in this order: 1 head · 2 table parts · 3 actors · 6 branches · 4 segments · 5 tail.
 *
 * Format 2 has no branches, and shorter slots. It is written while the cluster's compatibility level allows a downgrade to a
 * release that reads only format 2. Callers see slots of the full width in either case.
 *
 * The checkpoint is fuzzy: tables are dumped one by one while writes continue. They hold everything before the
 * head's position, and some later changes. A replay from the position merges, so it may repeat these. Actors,
 * branches and segments come last, so that every ordinal in a slot is covered. A checkpoint only saves time: if it is
 * inconsistent, the index is rebuilt from the log.
 *
 * A "branch" is the first segment of a key, by which prefix scans filter.
 */

import { giveBack } from '../../core/byte-pool.ts';
import type { Checksum } from '../../core/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Disk } from '../../ports/disk.ts';
import { FieldReader } from '../../core/field-bytes.ts';
import { encoded } from '../../core/fields.ts';
import {
  actorField,
  branchField,
  headField,
  decodePart,
  segmentField,
  tailField,
  partOverheadBytes,
  writePart,
  type CheckpointHead,
  type CheckpointSegment,
  type CheckpointTable,
  type CheckpointTail,
  type TablePart,
  type TailCounts,
} from './checkpoint-records.ts';
import { resizeSlots, slotWords } from '../index/index-slot.ts';
import { publishFile } from '../node-files/publish-file.ts';
import { readSections, SectionWriter } from './section-file.ts';

export const snapshotDirectory = 'snapshot';

export interface Checkpoint extends CheckpointHead, CheckpointTail {
  /** Length of the file. */
  readonly bytes: number;
  readonly format: number;
}

export type CheckpointLoad =
  | { readonly kind: 'loaded'; readonly checkpoint: Checkpoint }
  | { readonly kind: 'rejected'; readonly reason: string };

type TableVisitor = (table: CheckpointTable) => void | Promise<void>;

export const checkpointFormat = { magic: 0x4d44434b, format: 3 };
/** compat(0.2.0) */
export const formerCheckpointFormat = 2;
const formerSlotWords = 8;
const headKind = 1;
const partKind = 2;
const actorKind = 3;
const segmentKind = 4;
const tailKind = 5;
const branchKind = 6;

export function checkpointPath(number: number): string {
  return `${snapshotDirectory}/${String(number).padStart(8, '0')}.ckpt`;
}

/** The number in a file name without its folder; undefined if it is not the name of a checkpoint. */
export function parseCheckpointName(name: string): number | undefined {
  const match = /^(\d{8,10})\.ckpt$/.exec(name);
  if (match === null) return undefined;
  const number = Number(match[1]);
  return number <= 0xffff_ffff && checkpointPath(number) === `${snapshotDirectory}/${name}`
    ? number
    : undefined;
}

/**
 * Writes a checkpoint, and resolves to the file's length once it is durable under its final name. `tables` are consumed one at a
 * time, with writes in between; empty tables may be left out. `finish` is called after the last table. Its result must cover every
 * ordinal in the tables, and by then every log entry that the tables point to must be durable. The folder must exist. Rejects with
 * the disk's error.
 */
export async function writeCheckpoint(
  disk: Disk,
  options: {
    readonly checksum: Checksum;
    readonly format: number;
    readonly head: CheckpointHead;
    readonly tables: AsyncIterable<CheckpointTable>;
    readonly finish: () => Promise<CheckpointTail>;
  },
): Promise<number> {
  const { checksum, format } = options;
  const width = widthIn(format);
  let bytes = 0;
  await publishFile(disk, checkpointPath(options.head.number), async (file) => {
    const writer = new SectionWriter({ file, checksum, format: { ...checkpointFormat, format } });
    writer.append(headKind, encoded(headField, options.head));
    let slots = 0;
    for await (const table of options.tables) {
      slots += table.words.length / slotWords;
      const words =
        width === slotWords ? table.words : resizeSlots(table.words, { from: slotWords, to: width });
      await writeTable(writer, { ...table, words }, width);
      if (words !== table.words) giveBack(words);
    }
    const { actors, branches, segments, hasLost } = await options.finish();
    for (const actor of actors) writer.append(actorKind, encoded(actorField, actor));
    if (format > formerCheckpointFormat)
      for (const name of branches) writer.append(branchKind, encoded(branchField, name));
    for (const segment of segments) writer.append(segmentKind, encoded(segmentField, segment));
    const counts = { slots, actors: actors.length, segments: segments.length, hasLost };
    writer.append(tailKind, encoded(tailField, counts));
    bytes = await writer.finish();
  });
  return bytes;
}

/**
 * Loads a checkpoint and passes each table to `visit`, which may keep its words, or reject the checkpoint by throwing a
 * `StoreError`. Corruption and disk errors also return the result `rejected`. After a rejection the caller must discard all visited
 * tables.
 */
export async function loadCheckpoint(
  disk: Disk,
  options: { readonly number: number; readonly checksum: Checksum; readonly visit: TableVisitor },
): Promise<CheckpointLoad> {
  const path = checkpointPath(options.number);
  const reader = new CheckpointReader(options.visit);
  const sections = await readSections(disk, path, {
    checksum: options.checksum,
    format: checkpointFormat,
    formatMin: formerCheckpointFormat,
    visit: (...section) => reader.section(...section),
  });
  if (sections.kind === 'rejected') return sections;
  const { head, tail, format } = reader;
  if (head === undefined || tail === undefined) {
    return { kind: 'rejected', reason: `${path} lacks its head or its tail` };
  }
  if (head.number !== options.number) {
    return { kind: 'rejected', reason: `${path} is checkpoint ${head.number} under another name` };
  }
  return { kind: 'loaded', checkpoint: { ...head, ...tail, bytes: sections.bytes, format } };
}

/** Words of a slot in a format. */
function widthIn(format: number): number {
  return format === formerCheckpointFormat ? formerSlotWords : slotWords;
}

/** Splits a table over sections, and writes each complete section before it fills the next. */
async function writeTable(writer: SectionWriter, table: CheckpointTable, width: number): Promise<void> {
  const overhead = partOverheadBytes(table);
  const [slots, slotBytes] = [table.words.length / width, 4 * width];
  for (let start = 0; start < slots;) {
    const room = Math.floor((writer.roomFor(partKind) - overhead) / slotBytes);
    const most = room > 0 ? room : Math.floor((storageLimits.sectionBytesMax - overhead) / slotBytes);
    const end = Math.min(slots, start + most);
    writePart(writer.reserve(partKind, overhead + (end - start) * slotBytes), table, start, end, width);
    start = end;
    await writer.drain();
  }
}

/** Puts the sections together; throws `LOG_CORRUPT` if they don't fit. */
class CheckpointReader {
  head: CheckpointHead | undefined;
  tail: CheckpointTail | undefined;
  format = checkpointFormat.format;
  readonly #visit: TableVisitor;
  readonly #actors: string[] = [];
  readonly #branches: Uint8Array[] = [];
  readonly #segments: CheckpointSegment[] = [];
  #slots = 0;
  /** The table being read, and the number of its slots so far. */
  #table: CheckpointTable | undefined;
  #filled = 0;

  constructor(visit: TableVisitor) {
    this.#visit = visit;
  }

  async section(kind: number, payload: Uint8Array, bytesLeft: number, format: number): Promise<void> {
    this.format = format;
    if ((this.head === undefined) !== (kind === headKind) || this.tail !== undefined) {
      throw malformed(`section kind ${kind} is out of order`);
    }
    const reader = new FieldReader(payload, 0, (fault) => malformed(`a section ${fault}`));
    if (kind === headKind) this.head = headField.read(reader);
    else if (kind === tailKind) this.#readTail(tailField.read(reader));
    while (reader.restBytes > 0) {
      if (kind === partKind)
        await this.#readPart(decodePart(reader, widthIn(format)), payload.length + bytesLeft);
      else if (kind === actorKind) this.#actors.push(actorField.read(reader));
      else if (kind === branchKind) this.#branches.push(branchField.read(reader));
      else if (kind === segmentKind) this.#segments.push(segmentField.read(reader));
      else throw malformed(`section kind ${kind} is unknown or too long`);
    }
  }

  async #readPart(part: TablePart, bytesMax: number): Promise<void> {
    this.#table ??= this.#newTable(part, bytesMax);
    const [table, width] = [this.#table, widthIn(this.format)];
    const filled = this.#filled + part.slotsHere;
    const isNext = table.spaceName === part.spaceName && table.table === part.table && part.slotsHere > 0;
    if (!isNext || filled * width > table.words.length) {
      throw malformed(`a part of table ${part.table} does not follow the one before`);
    }
    new Uint8Array(table.words.buffer, 4 * this.#filled * width).set(part.slots);
    this.#filled = filled;
    if (filled * width < table.words.length) return;
    this.#slots += filled;
    this.#table = undefined;
    const words =
      width === slotWords ? table.words : resizeSlots(table.words, { from: width, to: slotWords });
    if (words !== table.words) giveBack(table.words);
    await this.#visit({ ...table, words });
  }

  #newTable(part: TablePart, bytesMax: number): CheckpointTable {
    const { spaceName, table, slotsInTable } = part;
    const width = widthIn(this.format);
    if (4 * slotsInTable * width > bytesMax) {
      throw malformed(`table ${table} of ${slotsInTable} slots is longer than the file`);
    }
    this.#filled = 0;
    return { spaceName, table, words: new Uint32Array(slotsInTable * width) };
  }

  #readTail(counts: TailCounts): void {
    if (
      this.#table !== undefined ||
      counts.slots !== this.#slots ||
      counts.actors !== this.#actors.length ||
      counts.segments !== this.#segments.length
    ) {
      throw malformed('its numbers of slots, actors or segments do not match its tail');
    }
    this.tail = {
      actors: this.#actors,
      branches: this.#branches,
      segments: this.#segments,
      hasLost: counts.hasLost,
    };
  }
}

function malformed(what: string): StoreError {
  return new StoreError('LOG_CORRUPT', what);
}
