/**
 * The layout of one slot of an index table: ten 32-bit words, identical in memory and in a checkpoint. An empty slot is all zeros.
 *
 *   0 token high   1 token low   2 wall ms >>> 16   3 (wall ms & 0xffff) << 16 | counter
 *   4 checksum     5 segment ordinal << 16 | actor ordinal          6 offset
 *   7 bit 31 occupied, 30 tombstone, 29 expires, 28 corrupt, 27 consensus, 26..0 length
 *   8 expiry >>> 16                9 (expiry & 0xffff) << 16 | branch ordinal (branch-table.ts)
 *
 * Checkpoints of format 2 have the first eight words only. The expiry of such a slot is 0 until its record has been read.
 *
 * A write intent (core/record/write-intent.ts) is
 * always `isConsensus` and never expires. It is encoded by setting bits 30, 29 and 27 together, a combination that no other version uses.
 *
 * Positions (`slotStart`) are word offsets, not slot numbers. `partition-index.ts` describes how slots are ordered by token and
 * searched.
 */

import { assert, outOfRange } from '../../core/errors.ts';
import type { Token } from '../../core/ring/token.ts';
import type { RunningHash } from '../../core/merkle/range-hash.ts';

/** The content of a slot, which describes one key. */
export interface SlotEntry {
  readonly tokenHigh: number;
  readonly tokenLow: number;
  /** The timestamp of the version. Together with the actor, it identifies the version. */
  readonly wallMs: number;
  readonly counter: number;
  /** The version's CRC-32. */
  readonly checksum: number;
  /** 16-bit ordinals into the table of actors and the table of log segments. */
  readonly actorOrdinal: number;
  readonly segmentOrdinal: number;
  /** The log entry's offset in its segment, and its length. The length is below 2^27. */
  readonly offset: number;
  readonly length: number;
  readonly tombstone: boolean;
  /** Whether the version has an expiry. */
  readonly expires: boolean;
  /** The expiry time in wall-clock milliseconds; 0 if there is no expiry, or if it has not been read from the record yet. */
  readonly expiresAtMs: number;
  /** The `BranchTable` ordinal of the key's top-level prefix, such as `cart/`; 0 for hints, Paxos promises and B+tree pages. */
  readonly branchOrdinal: number;
  /** Whether the version was written through consensus. */
  readonly isConsensus: boolean;
  /** Whether the version is a write intent, whose value depends on the outcome of its transaction. */
  readonly isIntent: boolean;
  /** Whether the log entry was found to be corrupt. The key is then never reported as missing, and any incoming version may replace it. */
  readonly isCorrupt: boolean;
}

/** A listener for each slot that is added to or removed from a table. */
export interface SlotListener {
  add(words: Uint32Array, slotStart: number): void;
  remove(words: Uint32Array, slotStart: number): void;
}

export const slotWords = 10;
/** The offsets of the words that other files read and write. */
export const ordinalsWord = 5;
export const offsetWord = 6;
export const flagsWord = 7;
export const branchWord = 9;
/** The maximum length of a log entry that a slot can describe. */
export const entryBytesMax = 2 ** 27 - 1;

const occupiedFlag = 0x8000_0000;
export const tombstoneFlag = 0x4000_0000;
export const expiresFlag = 0x2000_0000;
export const corruptFlag = 0x1000_0000;
export const consensusFlag = 0x0800_0000;
const intentFlags = tombstoneFlag | expiresFlag | consensusFlag;

/** Fills the words of the slot at `slotStart`. */
export function writeSlot(words: Uint32Array, slotStart: number, entry: SlotEntry): void {
  assert(
    entry.length <= entryBytesMax && entry.offset <= 0xffff_ffff,
    "expected the entry's offset and length to fit in the slot's fields",
  );
  assert(
    entry.actorOrdinal <= 0xffff && entry.segmentOrdinal <= 0xffff,
    'expected the actor and segment ordinals to fit in 16 bits',
  );
  words[slotStart] = entry.tokenHigh;
  words[slotStart + 1] = entry.tokenLow;
  words[slotStart + 2] = Math.floor(entry.wallMs / 0x1_0000);
  words[slotStart + 3] = ((entry.wallMs & 0xffff) << 16) | entry.counter;
  words[slotStart + 4] = entry.checksum;
  words[slotStart + 5] = (entry.segmentOrdinal << 16) | entry.actorOrdinal;
  words[slotStart + 6] = entry.offset;
  words[slotStart + 7] =
    occupiedFlag |
    (entry.tombstone ? tombstoneFlag : 0) |
    (entry.expires ? expiresFlag : 0) |
    (entry.isCorrupt ? corruptFlag : 0) |
    (entry.isConsensus ? consensusFlag : 0) |
    (entry.isIntent ? intentFlags : 0) |
    entry.length;
  writeExpiryAndBranch(words, slotStart, entry.expiresAtMs, entry.branchOrdinal);
}

export function writeExpiryAndBranch(
  words: Uint32Array,
  slotStart: number,
  expiresAtMs: number,
  branchOrdinal: number,
): void {
  words[slotStart + 8] = Math.floor(expiresAtMs / 0x1_0000);
  words[slotStart + 9] = ((expiresAtMs & 0xffff) << 16) | branchOrdinal;
}

export function readWallMs(words: Uint32Array, slotStart: number): number {
  return (words[slotStart + 2] ?? outOfRange()) * 0x1_0000 + ((words[slotStart + 3] ?? outOfRange()) >>> 16);
}

export function readExpiry(words: Uint32Array, slotStart: number): number {
  return (words[slotStart + 8] ?? outOfRange()) * 0x1_0000 + ((words[slotStart + 9] ?? outOfRange()) >>> 16);
}

export function readBranch(words: Uint32Array, slotStart: number): number {
  return (words[slotStart + 9] ?? outOfRange()) & 0xffff;
}

/** The flags in word 7 for an ordinary record: one that is not corrupt and was not written through consensus. */
export function slotFlags(record: { readonly tombstone: boolean; readonly expiresAtMs: number }): number {
  return occupiedFlag | (record.tombstone ? tombstoneFlag : 0) | (record.expiresAtMs === 0 ? 0 : expiresFlag);
}

export function isIntentSlot(flags: number): boolean {
  return (flags & intentFlags) === intentFlags;
}

export function isTombstoneSlot(flags: number): boolean {
  return (flags & tombstoneFlag) !== 0 && !isIntentSlot(flags);
}

/** Reads the whole slot at `slotStart` into a new object. */
export function readSlot(words: Uint32Array, slotStart: number): SlotEntry {
  const word = (index: number): number => words[slotStart + index] ?? outOfRange();
  const isIntent = isIntentSlot(word(7));
  return {
    tokenHigh: word(0),
    tokenLow: word(1),
    wallMs: word(2) * 0x1_0000 + (word(3) >>> 16),
    counter: word(3) & 0xffff,
    checksum: word(4),
    actorOrdinal: word(5) & 0xffff,
    segmentOrdinal: word(5) >>> 16,
    offset: word(6),
    length: word(7) & entryBytesMax,
    tombstone: !isIntent && (word(7) & tombstoneFlag) !== 0,
    expires: !isIntent && (word(7) & expiresFlag) !== 0,
    expiresAtMs: readExpiry(words, slotStart),
    branchOrdinal: readBranch(words, slotStart),
    isCorrupt: (word(7) & corruptFlag) !== 0,
    isConsensus: (word(7) & consensusFlag) !== 0,
    isIntent,
  };
}

/**
 * The word offset of a token's home slot, where probing starts. The slot is chosen by scaling the token's 32 bits after the partition bits
 * to the table's capacity.
 */
export function homeOffset(high: number, low: number, partitionBits: number, capacity: number): number {
  // Shifts `low` in two steps, since a single shift by 32 would do nothing.
  const fraction = ((high << partitionBits) | ((low >>> (31 - partitionBits)) >>> 1)) >>> 0;
  return Math.floor(fraction * (capacity / 0x1_0000_0000)) * slotWords;
}

/**
 * The number of slots to probe linearly before switching to binary search. If tokens are evenly distributed, they lie within this distance
 * of their home slots.
 */
const linearProbeSlots = 16;

/**
 * The position of the first slot at or after `homeStart` that is empty, or whose token is at least the given token. In a valid table, `precedes`
 * is true for all slots before that position and false from there on, so a distant slot can be found by binary search.
 */
export function lowerBound(words: Uint32Array, homeStart: number, high: number, low: number): number {
  let start = homeStart;
  const linearEnd = Math.min(start + linearProbeSlots * slotWords, words.length);
  for (; start < linearEnd; start += slotWords) {
    if (words[start + 7] === 0) return start;
    const storedHigh = words[start] ?? outOfRange();
    if (storedHigh > high || (storedHigh === high && (words[start + 1] ?? outOfRange()) >= low)) return start;
  }
  let stride = linearProbeSlots * slotWords;
  while (precedes(words, start + stride, high, low)) {
    start += stride;
    stride *= 2;
  }
  let end = start + stride;
  while (start < end) {
    const middle = start + (((end - start) / slotWords) >>> 1) * slotWords;
    if (precedes(words, middle, high, low)) start = middle + slotWords;
    else end = middle;
  }
  return start;
}

/** Whether a slot holds a token smaller than (`high`, `low`). A slot past the end counts as empty. */
function precedes(words: Uint32Array, slotStart: number, high: number, low: number): boolean {
  if (slotStart >= words.length) return false;
  const storedHigh = words[slotStart] ?? outOfRange();
  return (
    words[slotStart + 7] !== 0 &&
    (storedHigh < high || (storedHigh === high && (words[slotStart + 1] ?? outOfRange()) < low))
  );
}

/** Whether the version in `stored` at `storedStart` is intact, and older than the version in `other` at `otherStart`. */
export function isIntactAndOlder(
  stored: Uint32Array,
  storedStart: number,
  other: Uint32Array,
  otherStart: number,
): boolean {
  const storedTime = stored[storedStart + 2] ?? outOfRange();
  const time = other[otherStart + 2] ?? outOfRange();
  const isEarlier =
    storedTime < time ||
    (storedTime === time &&
      (stored[storedStart + 3] ?? outOfRange()) < (other[otherStart + 3] ?? outOfRange()));
  return isEarlier && ((stored[storedStart + 7] ?? outOfRange()) & corruptFlag) === 0;
}

export function copySlot(
  source: Uint32Array,
  sourceStart: number,
  target: Uint32Array,
  targetStart: number,
): void {
  for (let word = 0; word < slotWords; word++)
    target[targetStart + word] = source[sourceStart + word] ?? outOfRange();
}

/**
 * Copies each occupied slot of `source` to its home slot in `target`, or to the first free slot after it. Returns the end position of the
 * last slot, and the maximum distance from a home slot, both in words. Slots that fall past the end of `target` are not copied.
 */
export function placeSlots(
  source: Uint32Array,
  target: Uint32Array,
  partitionBits: number,
  capacity: number,
): { readonly end: number; readonly displacement: number } {
  let end = 0;
  let displacement = 0;
  for (let slotStart = 0; slotStart < source.length; slotStart += slotWords) {
    if (source[slotStart + 7] === 0) continue;
    const home = homeOffset(
      source[slotStart] ?? outOfRange(),
      source[slotStart + 1] ?? outOfRange(),
      partitionBits,
      capacity,
    );
    if (home > end) end = home;
    else if (end - home > displacement) displacement = end - home;
    for (let word = 0; word < slotWords; word++)
      target[end + word] = source[slotStart + word] ?? outOfRange();
    end += slotWords;
  }
  return { end, displacement };
}

/** Copies the `count` occupied slots of `source`, without gaps. */
export function packSlots(source: Uint32Array, count: number): Uint32Array {
  const packed = new Uint32Array(count * slotWords);
  let targetStart = 0;
  for (let slotStart = 0; slotStart < source.length; slotStart += slotWords) {
    if (source[slotStart + 7] === 0) continue;
    for (let word = 0; word < slotWords; word++)
      packed[targetStart + word] = source[slotStart + word] ?? outOfRange();
    targetStart += slotWords;
  }
  return packed;
}

/** Converts packed slots to another number of words per slot, for older checkpoint formats. Added words are zero. */
export function resizeSlots(
  packed: Uint32Array,
  width: { readonly from: number; readonly to: number },
): Uint32Array {
  const { from, to } = width;
  const count = packed.length / from;
  const copiedWords = Math.min(from, to);
  const resized = new Uint32Array(count * to);
  for (let slot = 0; slot < count; slot++) {
    for (let word = 0; word < copiedWords; word++)
      resized[slot * to + word] = packed[slot * from + word] ?? outOfRange();
  }
  return resized;
}

/** The part of a key filter (core/keys/key-branch.ts) that can be evaluated on a slot alone. */
export interface SlotFilter {
  /** A lookup table indexed by branch ordinal: 1 if the branch is selected, else 0. */
  readonly branches: Uint8Array;
  readonly expiringFromMs?: number | undefined;
}

/** The first occupied slot in [`from`, `to`) that matches a filter, or -1. The bounds and the result are slot numbers. */
export function findMatchingSlot(
  words: Uint32Array,
  { from, to }: { readonly from: number; readonly to: number },
  { branches, expiringFromMs }: SlotFilter,
): number {
  const end = Math.min(to * slotWords, words.length);
  const expiringFlags = expiringFromMs === undefined ? 0 : tombstoneFlag | expiresFlag;
  const fromMs = expiringFromMs ?? 0;
  for (let slotStart = from * slotWords; slotStart < end; slotStart += slotWords) {
    const flags = words[slotStart + 7] ?? outOfRange();
    // Avoids a conditional jump on whether the slot is occupied, which no CPU can predict.
    const isSelected =
      ((branches[readBranch(words, slotStart)] ?? 0) & (flags >>> 31)) | (flags & expiringFlags);
    if (isSelected !== 0 && readWallMs(words, slotStart) >= fromMs) return slotStart / slotWords;
  }
  return -1;
}

/**
 * The lowest tombstone floor at which a slot's version may be purged (core/floor/tombstone-floor.ts). It is `Infinity` for an empty slot, a
 * write intent, or a value without an expiry.
 */
export function minPurgeFloorMs(words: Uint32Array, slotStart: number): number {
  const flags = words[slotStart + 7] ?? outOfRange();
  if ((flags & tombstoneFlag) !== 0) return isIntentSlot(flags) ? Infinity : readWallMs(words, slotStart);
  return (flags & expiresFlag) === 0
    ? Infinity
    : Math.max(readWallMs(words, slotStart), readExpiry(words, slotStart));
}

/** Whether packed slots are all occupied and in token order. */
export function areSlotsSorted(packed: Uint32Array): boolean {
  let high = 0;
  let low = 0;
  for (let slotStart = 0; slotStart < packed.length; slotStart += slotWords) {
    const nextHigh = packed[slotStart] ?? outOfRange();
    const nextLow = packed[slotStart + 1] ?? outOfRange();
    if (
      (packed[slotStart + 7] ?? outOfRange()) < occupiedFlag ||
      nextHigh < high ||
      (nextHigh === high && nextLow < low)
    ) {
      return false;
    }
    high = nextHigh;
    low = nextLow;
  }
  return true;
}

/** The versions to include in a range hash, and the number of slots that may be visited in one event-loop tick. */
export interface SlotRange {
  readonly last: Token;
  readonly upToMs: number;
  readonly budget: { slots: number };
}

/**
 * Adds intact versions to the Merkle hash `hash`, from position `slotStart` to the token `range.last`. Versions later than `range.upToMs` are
 * skipped. If the budget runs out, stops at the next token boundary and returns that position. Otherwise returns -1.
 */
export function hashSlotRange(
  words: Uint32Array,
  slotStart: number,
  hash: RunningHash,
  range: SlotRange,
): number {
  const { budget, upToMs, last } = range;
  let previousHigh = -1;
  let previousLow = -1;
  for (; slotStart < words.length; slotStart += slotWords) {
    const flags = words[slotStart + 7] ?? outOfRange();
    if (flags === 0) continue;
    const high = words[slotStart] ?? outOfRange();
    const low = words[slotStart + 1] ?? outOfRange();
    if (high > last.high || (high === last.high && low > last.low)) return -1;
    if (budget.slots <= 0 && (high !== previousHigh || low !== previousLow)) return slotStart;
    budget.slots--;
    previousHigh = high;
    previousLow = low;
    if ((flags & corruptFlag) === 0 && readWallMs(words, slotStart) <= upToMs)
      hash.addWords(words, slotStart);
  }
  return -1;
}
