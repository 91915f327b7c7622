/**
 * Reads a segment batch by batch and decides which bytes to trust.
 *
 * The batch mark is a random number that identifies a segment and starts each of its batches. A "sequence" is a log sequence number: the
 * count of entries appended before a given point.
 *
 * A batch is valid if its mark, sequence and checksum are correct. After a bad batch the scan looks for the next good batch, and
 * reports the bytes between as corrupt. Entries in between are still recovered if their own checksum is correct, unless the file
 * was reused: then they may be remains of its earlier segment.
 *
 * Bytes after the last good batch are a torn tail, from a write that was never acknowledged. They count as corruption if a later
 * segment or its sequence shows that more was acknowledged.
 */

import { readUint32 } from '../../core/bytes.ts';
import type { Checksum } from '../../core/crc32.ts';
import type { FileWindow } from './file-window.ts';
import {
  batchChecksum,
  batchHeaderBytes,
  entryFits,
  entryIsIntact,
  readBatchHeader,
  readEntry,
  type BatchHeader,
  type EntryView,
} from './segment-format.ts';

export interface SegmentScanOptions {
  readonly window: FileWindow;
  readonly checksum: Checksum;
  /** Expected offset of the first batch, and the lowest sequence it may have. */
  readonly offset: number;
  readonly sequence: number;
  /** Undefined if the segment's header is corrupt; then any consistent batch counts. */
  readonly batchMark: number | undefined;
  /** Whether the file belonged to another segment before, whose remains may be outside good batches; undefined if unknown. */
  readonly isReused: boolean | undefined;
  /** Whether the sequences have gaps, as in a compacted segment. */
  readonly hasGaps: boolean;
  /** Sequence at the start of the next segment; undefined for the last one, or if unknown. */
  readonly nextSequence: number | undefined;
  /** False if a later segment has content. Then everything in this one was either acknowledged or abandoned. */
  readonly isLast: boolean;
  /** Called for each good entry, which starts at `entry.start` in `bytes` and at `offset` in the file. */
  readonly onEntry: (entry: EntryView, bytes: Uint8Array, offset: number) => void;
  /** Called for each corrupt range, and for each gap in the sequence, which has no bytes. */
  readonly onDamage: (damage: ScanDamage) => Promise<void>;
}

interface ScanDamage {
  readonly offset: number;
  readonly bytes: number;
  readonly reason: string;
  /** Whether the range certainly held nothing acknowledged. */
  readonly isTornTail: boolean;
}

export interface SegmentScanResult {
  /** End of the last good batch. */
  readonly end: number;
  /** Sequence after the last good batch. */
  readonly sequence: number;
  /** Whether acknowledged entries are missing. */
  readonly hasLost: boolean;
  /** Whether there is corruption before `end`. */
  readonly isDamaged: boolean;
  /** Whether the last batch was empty, as at the end of a compaction's file. */
  readonly endsEmpty: boolean;
  readonly batchMark: number | undefined;
}

export async function scanSegment(options: SegmentScanOptions): Promise<SegmentScanResult> {
  return await new SegmentScan(options).run();
}

interface FoundBatch {
  readonly offset: number;
  readonly header: BatchHeader;
}

class SegmentScan {
  readonly #options: SegmentScanOptions;
  readonly #window: FileWindow;
  #mark: number | undefined;
  #offset: number;
  #sequence: number;
  #hasLost = false;
  #isDamaged = false;
  #endsEmpty = false;

  constructor(options: SegmentScanOptions) {
    this.#options = options;
    this.#window = options.window;
    this.#mark = options.batchMark;
    this.#offset = options.offset;
    this.#sequence = options.sequence;
  }

  async run(): Promise<SegmentScanResult> {
    const { size } = this.#window;
    while (this.#offset < size) {
      const header = await this.#batchAt(this.#offset);
      if (header !== undefined) {
        await this.#take({ offset: this.#offset, header });
        continue;
      }
      const next = await this.#find(this.#offset + 1);
      if (next === undefined) {
        await this.#tail();
        break;
      }
      await this.#salvage(next.offset, next.header.sequence);
      this.#offset = next.offset;
    }
    return {
      end: this.#offset,
      sequence: this.#sequence,
      hasLost: this.#hasLost,
      isDamaged: this.#isDamaged,
      endsEmpty: this.#endsEmpty,
      batchMark: this.#mark,
    };
  }

  /** Delivers the entries of a good batch. */
  async #take(batch: FoundBatch): Promise<void> {
    const { header, offset } = batch;
    if (header.sequence > this.#sequence && !this.#options.hasGaps) {
      await this.#report(offset, 0, `${header.sequence - this.#sequence} entries before it are missing`);
      this.#hasLost = true;
    }
    this.#mark = header.batchMark;
    const { bytes, start } = this.#window;
    const end = offset - start + batchHeaderBytes + header.payloadBytes;
    let at = offset - start + batchHeaderBytes;
    while (entryFits(bytes, at, end)) {
      const entry = readEntry(bytes, at);
      this.#options.onEntry(entry, bytes, start + at);
      at += entry.length;
    }
    this.#offset = offset + batchHeaderBytes + header.payloadBytes;
    this.#sequence = header.sequence + header.entries;
    this.#endsEmpty = header.entries === 0;
  }

  /**
   * Reads the header of a good batch and loads the whole batch into the window; undefined if there is none.
   */
  async #batchAt(offset: number): Promise<BatchHeader | undefined> {
    const window = this.#window;
    if (offset + batchHeaderBytes > window.size) return undefined;
    if (!window.has(offset, batchHeaderBytes)) await window.load(offset, batchHeaderBytes);
    const header = readBatchHeader(window.bytes, offset - window.start);
    if (!this.#isPlausible(header, offset)) return undefined;
    const length = batchHeaderBytes + header.payloadBytes;
    if (!window.has(offset, length)) await window.load(offset, length);
    const checksum = batchChecksum(
      window.bytes,
      offset - window.start,
      header.payloadBytes,
      this.#options.checksum,
    );
    return checksum === header.checksum ? header : undefined;
  }

  #isPlausible(header: BatchHeader, offset: number): boolean {
    return (
      (this.#mark === undefined || header.batchMark === this.#mark) &&
      header.sequence >= this.#sequence &&
      offset + batchHeaderBytes + header.payloadBytes <= this.#window.size &&
      // An entry has at least ten bytes, so the payload limits a wrong count.
      header.entries * 10 <= header.payloadBytes
    );
  }

  /** The first good batch from an offset on. */
  async #find(from: number): Promise<FoundBatch | undefined> {
    const window = this.#window;
    let offset = from;
    while (offset + batchHeaderBytes <= window.size) {
      if (!window.has(offset, batchHeaderBytes)) await window.load(offset, batchHeaderBytes);
      if (this.#mark !== undefined) {
        const at = window.bytes.indexOf(this.#mark >>> 24, offset - window.start);
        // The last bytes of the buffer may come from an earlier read; `load` renews them.
        const found = at < 0 ? window.end : Math.min(window.start + at, window.end);
        if (found + batchHeaderBytes > window.end && found > offset) {
          offset = found;
          continue;
        }
        offset = found;
        if (offset + batchHeaderBytes > window.size) return undefined;
      }
      const header = await this.#batchAt(offset);
      if (header !== undefined) return { offset, header };
      offset++;
    }
    return undefined;
  }

  /** Handles the end of the file after the last good batch. */
  async #tail(): Promise<void> {
    const { isLast, nextSequence, hasGaps, isReused } = this.#options;
    const { size } = this.#window;
    if (!isLast && (hasGaps || nextSequence === undefined || nextSequence > this.#sequence)) {
      await this.#salvage(size, hasGaps ? undefined : nextSequence);
      this.#offset = size;
      return;
    }
    const bytes = isReused === true ? await this.#begunBytes() : size - this.#offset;
    if (bytes === 0) return;
    const reason = isLast
      ? 'torn tail: the last batch was not completely written'
      : 'remains of a write that failed and was not acknowledged';
    await this.#options.onDamage({
      offset: this.#offset,
      bytes,
      reason,
      isTornTail: true,
    });
  }

  /** Length of a torn last batch, taken from its header; 0 if the file's former content follows instead. */
  async #begunBytes(): Promise<number> {
    const { size } = this.#window;
    const rest = size - this.#offset;
    if (rest < batchHeaderBytes) return 0;
    await this.#window.load(this.#offset, batchHeaderBytes);
    const header = readBatchHeader(this.#window.bytes, this.#offset - this.#window.start);
    return header.batchMark === this.#mark ? Math.min(rest, batchHeaderBytes + header.payloadBytes) : 0;
  }

  /**
   * Recovers the intact entries from here to `end`. `endSequence` is the sequence there, if known, and gives the expected number of
   * entries.
   */
  async #salvage(end: number, endSequence: number | undefined): Promise<void> {
    const from = this.#offset;
    await this.#window.load(from, end - from);
    const { bytes, start } = this.#window;
    let at = from;
    let salvaged = 0;
    let isComplete = true;
    while (at < end) {
      const payloadEnd = this.#damagedBatchEnd(at, end);
      await this.#report(at, Math.min(batchHeaderBytes, end - at), 'a batch does not match its checksum');
      let entryAt = Math.min(at + batchHeaderBytes, end);
      while (this.#options.isReused === false && entryFits(bytes, entryAt - start, payloadEnd - start)) {
        const entry = readEntry(bytes, entryAt - start);
        if (entryIsIntact(bytes, entryAt - start, this.#options.checksum)) {
          this.#options.onEntry(entry, bytes, entryAt);
          salvaged++;
        } else {
          isComplete = false;
          await this.#report(entryAt, entry.length, 'an entry does not match its checksum');
        }
        entryAt += entry.length;
      }
      if (entryAt < payloadEnd) {
        isComplete = false;
        await this.#report(
          entryAt,
          payloadEnd - entryAt,
          'the boundaries of these entries cannot be determined',
        );
      }
      at = payloadEnd;
    }
    const expected =
      endSequence === undefined || this.#options.hasGaps ? undefined : endSequence - this.#sequence;
    if (expected === undefined ? !isComplete : salvaged < expected) this.#hasLost = true;
    this.#sequence = endSequence ?? this.#sequence;
  }

  /**
   * End of a corrupt batch. The length in its header counts only if another batch starts there; otherwise the batch reaches to
   * `end`.
   */
  #damagedBatchEnd(offset: number, end: number): number {
    if (offset + batchHeaderBytes > end) return end;
    const { bytes, start } = this.#window;
    const header = readBatchHeader(bytes, offset - start);
    const stated = offset + batchHeaderBytes + header.payloadBytes;
    if (stated >= end || stated + 4 > end) return end;
    return readUint32(bytes, stated - start) === this.#mark ? stated : end;
  }

  async #report(offset: number, bytes: number, reason: string): Promise<void> {
    this.#isDamaged = true;
    await this.#options.onDamage({ offset, bytes, reason, isTornTail: false });
  }
}
