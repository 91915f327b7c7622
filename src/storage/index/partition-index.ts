/**
 * The index of one partition, or of the hints for one target node. It maps a token to the newest version of the key. Each slot
 * stores the version's location in the log, and the fields needed for merges, fingerprints and the Merkle tree.
 *
 * The table uses ordered linear probing (Amble & Knuth, "Ordered hash tables", 1974) in one typed array, outside the JavaScript heap. A
 * token's *home* slot is found by scaling the token's position in the partition to the table's capacity. So a larger token never has an
 * earlier home slot. Invariants:
 *
 * - Occupied slots hold tokens in ascending order.
 * - No entry is before its home slot.
 * - There is no empty slot between an entry and its home slot.
 *
 * So a lookup is a short probe, and a scan in token order walks the array. Probing never wraps around. Instead, a few overflow
 * slots follow the last home slot.
 *
 * The table also maintains the Merkle hash of its intact versions, for comparing replicas (`core/merkle/range-hash.ts`).
 *
 * Distinct keys may have equal tokens, so several slots may share a token, and the caller must compare keys. If a client chooses colliding
 * keys, lookups take linear time but stay correct.
 */

import { freeBytes } from '../../core/bytes/byte-pool.ts';
import { assert, outOfRange, StoreError } from '../../core/errors.ts';
import type { Token } from '../../core/ring/token.ts';
import { equalHashes, RunningHash, subtractHashes, type RangeHash } from '../../core/merkle/range-hash.ts';
import { slotsPerBlock, BlockTimes } from './block-times.ts';
import {
  hashSlotRange,
  consensusFlag,
  areSlotsSorted,
  readBranch,
  copySlot,
  corruptFlag,
  entryBytesMax,
  expiresFlag,
  readExpiry,
  flagsWord,
  homeOffset,
  isIntentSlot,
  isTombstoneSlot,
  lowerBound,
  offsetWord,
  ordinalsWord,
  packSlots,
  placeSlots,
  readSlot,
  slotWords,
  readWallMs,
  writeSlot,
  type SlotEntry,
  type SlotRange,
  type SlotListener,
} from './index-slot.ts';

export type { SlotEntry } from './index-slot.ts';

/** Shared by several tables. Each raises it whenever its Merkle hash may have changed. */
export interface ChangeCounter {
  count: number;
}

/** The load factor above which a table grows. In a fuller table, runs of occupied slots quickly get long, which slows down inserts. */
const loadFactorMax = 0.85;
/**
 * The factor by which a table grows. A small factor causes more copying, but limits memory to 52 bytes per key (40 bytes per slot /
 * `loadFactorMax` × 1.1).
 */
const growthFactor = 1.1;
/**
 * The maximum distance of an entry from its home slot before the table is enlarged. Evenly distributed tokens stay within 64 slots at any
 * allowed load factor. A larger distance means that the tokens are skewed. That happens when a transfer in token order has filled one end
 * of the table, or when handoff has drained one end. A skewed table is enlarged to at most `homeSlotsPerKeyMax` home slots per key.
 */
const displacementMax = 64;
const homeSlotsPerKeyMax = 8;
const capacityMin = 4;

const noWords = new Uint32Array(0);
/** A scratch buffer for encoding an entry before it is copied into a table. */
const scratchSlot = new Uint32Array(slotWords);

/**
 * One index table. Slot numbers stay valid until the next `insert`, `removeAt` or `loadSorted`. Calls of `replace`, `relocate` and
 * `markCorrupt` do not change them.
 */
export class PartitionIndex {
  readonly #hashChanges: ChangeCounter;
  readonly #partitionBits: number;
  readonly #listener: SlotListener | undefined;
  readonly #growthPhase: number;
  #words: Uint32Array = noWords;
  /** The number of home slots, which excludes the overflow slots at the end of the array. */
  #capacity = 0;
  #count = 0;
  /** All slots below this slot number are empty. This avoids scanning the empty front of a table that is being drained. */
  #emptyPrefixSlots = 0;
  readonly #hash = new RunningHash();
  /** The time bounds of each block of slots; undefined while the table has only one block. */
  #blockTimes: BlockTimes | undefined;
  #corruptCount = 0;
  #corruptionCount = 0;

  /**
   * All tokens in the table share their upper `partitionBits` bits (0 to 16). `phase`, from 0 to 1, staggers the sizes at which tables
   * grow. Without it, all tables would grow at the same moment and stall the event loop, because all partitions fill at the same rate.
   */
  constructor(options: {
    readonly partitionBits: number;
    readonly phase?: number;
    readonly listener?: SlotListener | undefined;
    readonly hashChanges?: ChangeCounter;
  }) {
    assert(options.partitionBits >= 0 && options.partitionBits <= 16, 'partitionBits must be 0 to 16');
    this.#partitionBits = options.partitionBits;
    this.#growthPhase = options.phase ?? 0;
    this.#listener = options.listener;
    this.#hashChanges = options.hashChanges ?? { count: 0 };
  }

  get count(): number {
    return this.#count;
  }

  get corruptCount(): number {
    return this.#corruptCount;
  }

  /** How often an entry has been marked as corrupt. Unlike `corruptCount`, it does not fall after a repair. */
  get corruptionCount(): number {
    return this.#corruptionCount;
  }

  /** The Merkle hash of all versions that are not corrupt. */
  get hash(): RangeHash {
    return this.#hash.snapshot();
  }

  /** The backing array, with `slotWords` words per slot. An insert or a removal may replace the array and free the old one's memory. */
  get words(): Uint32Array {
    return this.#words;
  }

  /** Number of slots, empty ones included. */
  get slotCount(): number {
    return this.#words.length / slotWords;
  }

  get memoryBytes(): number {
    return this.#words.byteLength;
  }

  /** The first slot with this token, or -1. */
  find(token: Token): number {
    const slot = this.#lowerBound(token.high, token.low) / slotWords;
    return this.isTokenAt(slot, token) ? slot : -1;
  }

  /** Like `find`, but takes the token from the encoded slot at `slots[sourceStart]`. */
  findWords(slots: Uint32Array, sourceStart: number): number {
    const high = slots[sourceStart] ?? outOfRange();
    const low = slots[sourceStart + 1] ?? outOfRange();
    const slotStart = this.#lowerBound(high, low);
    return this.#hasToken(slotStart, high, low) ? slotStart / slotWords : -1;
  }

  /** Reads one word of a token's home slot. `LogIndex.prefetch` uses it to prefetch the slot into the CPU cache. */
  prefetchSlot(token: Token): number {
    return this.#word(this.#homeOffset(token.high, token.low) + 7);
  }

  /** The next slot with the same token, or -1. */
  findNext(slot: number): number {
    const slotStart = slot * slotWords;
    return this.#hasToken(slotStart + slotWords, this.#word(slotStart), this.#word(slotStart + 1))
      ? slot + 1
      : -1;
  }

  /** Whether a slot holds this token. Returns false if `slot` is out of range. */
  isTokenAt(slot: number, token: Token): boolean {
    return this.#hasToken(slot * slotWords, token.high, token.low);
  }

  /** Inserts an entry after any existing entries with the same token, and returns its slot. */
  insert(entry: SlotEntry): number {
    writeSlot(scratchSlot, 0, entry);
    return this.insertWords(scratchSlot, 0);
  }

  /** Like `insert`, but takes the encoded slot at `slots[sourceStart]`. */
  insertWords(slots: Uint32Array, sourceStart: number): number {
    const high = slots[sourceStart] ?? outOfRange();
    const low = slots[sourceStart + 1] ?? outOfRange();
    let slotStart = this.#lowerBound(high, low);
    const isSkewed =
      slotStart - this.#homeOffset(high, low) > displacementMax * slotWords && this.#canEnlarge();
    if (isSkewed || this.#count + 1 > this.#capacity * loadFactorMax) {
      this.#rebuild(this.#capacityAbove(this.#capacity * Math.sqrt(growthFactor)), this.#words);
      slotStart = this.#lowerBound(high, low);
    }
    while (this.#hasToken(slotStart, high, low)) slotStart += slotWords;
    let freeStart = slotStart;
    while (this.#word(freeStart + 7) !== 0) freeStart += slotWords;
    if (freeStart === this.#words.length) this.#extendOverflow();
    if (freeStart > slotStart) this.#words.copyWithin(slotStart + slotWords, slotStart, freeStart);
    copySlot(slots, sourceStart, this.#words, slotStart);
    assert(this.#word(slotStart + flagsWord) !== 0, 'expected a new entry to be marked as occupied');
    this.#addToHash(slotStart);
    this.#listener?.add(slots, sourceStart);
    this.#count++;
    const slot = slotStart / slotWords;
    this.#blockTimes?.widen(this.#words, slot);
    this.#blockTimes?.widenAfterShift(this.#words, slot, freeStart / slotWords);
    if (slot < this.#emptyPrefixSlots) this.#emptyPrefixSlots = slot;
    return slot;
  }

  /** Overwrites a slot. The new entry must have the same token. */
  replace(slot: number, entry: SlotEntry): void {
    writeSlot(scratchSlot, 0, entry);
    this.replaceWords(slot, scratchSlot, 0);
  }

  /** Like `replace`, but takes the encoded slot at `slots[sourceStart]`. */
  replaceWords(slot: number, slots: Uint32Array, sourceStart: number): void {
    const slotStart = this.#occupiedOffset(slot);
    const hasSameToken =
      this.#word(slotStart) === slots[sourceStart] && this.#word(slotStart + 1) === slots[sourceStart + 1];
    assert(hasSameToken, 'expected the new entry to have the same token as the entry that it replaces');
    this.#listener?.add(slots, sourceStart);
    this.#listener?.remove(this.#words, slotStart);
    this.#removeFromHash(slotStart);
    copySlot(slots, sourceStart, this.#words, slotStart);
    this.#addToHash(slotStart);
    this.#blockTimes?.widen(this.#words, slot);
  }

  /** Changes only the location of an entry, after compaction has moved it. An entry that has become a stub is shorter than before. */
  relocate(slot: number, location: Pick<SlotEntry, 'segmentOrdinal' | 'offset' | 'length'>): void {
    const slotStart = this.#occupiedOffset(slot);
    assert(location.length <= this.lengthAt(slot), 'expected compaction not to enlarge an entry');
    this.#words[slotStart + 7] = (this.#word(slotStart + 7) & ~entryBytesMax) | location.length;
    this.#words[slotStart + 5] = (location.segmentOrdinal << 16) | (this.#word(slotStart + 5) & 0xffff);
    this.#words[slotStart + 6] = location.offset;
  }

  /** Changes only an entry's actor ordinal, which also identifies the cache that the key belongs to. */
  setActor(slot: number, actorOrdinal: number): void {
    const slotStart = this.#occupiedOffset(slot);
    this.#words[slotStart + 5] = (this.#word(slotStart + 5) & 0xffff_0000) | actorOrdinal;
  }

  /** Marks an entry as corrupt and subtracts it from the Merkle hash. */
  markCorrupt(slot: number): void {
    const slotStart = this.#occupiedOffset(slot);
    this.#removeFromHash(slotStart);
    this.#words[slotStart + 7] = this.#word(slotStart + 7) | corruptFlag;
    this.#corruptCount++;
    this.#corruptionCount++;
  }

  /** Removes an entry. The array is freed only when the last entry is removed. */
  removeAt(slot: number): void {
    const slotStart = this.#occupiedOffset(slot);
    this.#removeFromHash(slotStart);
    this.#listener?.remove(this.#words, slotStart);
    // Shift the following entries back by one slot. Stop at an empty slot, or at an entry that is already in its home slot.
    let end = slotStart + slotWords;
    while (this.#word(end + 7) !== 0 && this.#homeOffset(this.#word(end), this.#word(end + 1)) < end) {
      end += slotWords;
    }
    this.#words.copyWithin(slotStart, slotStart + slotWords, end);
    this.#words.fill(0, end - slotWords, end);
    this.#blockTimes?.widenAfterShift(this.#words, slot, end / slotWords - 1);
    this.#count--;
    if (this.#count === 0) this.#rebuild(0, noWords);
  }

  /** The slot with the lowest token, or -1 in an empty table. */
  firstSlot(): number {
    const slot = this.slotAfter(this.#emptyPrefixSlots - 1);
    if (slot >= 0) this.#emptyPrefixSlots = slot;
    return slot;
  }

  /** The next occupied slot in token order, or -1 at the end. */
  slotAfter(slot: number): number {
    return this.#nextOccupied((slot + 1) * slotWords);
  }

  /** The first slot whose token is at least `token`, or -1. Scans use it to resume. */
  seek(token: Token): number {
    return this.#nextOccupied(this.#lowerBound(token.high, token.low));
  }

  /**
   * Replaces the table's contents with `count` packed slots, in the format of `dump`. Does not modify `words`. If the slots are not all
   * occupied and in token order, throws `LOG_CORRUPT` and leaves the table unchanged.
   */
  loadSorted(words: Uint32Array, count: number): void {
    const packed = words.subarray(0, count * slotWords);
    if (packed.length !== count * slotWords || !areSlotsSorted(packed)) {
      throw new StoreError('LOG_CORRUPT', `${count} packed index slots are truncated or out of token order`);
    }
    for (let slot = this.firstSlot(); slot >= 0; slot = this.slotAfter(slot)) {
      this.#listener?.remove(this.#words, slot * slotWords);
    }
    for (let slotStart = 0; slotStart < packed.length; slotStart += slotWords)
      this.#listener?.add(packed, slotStart);
    this.#count = count;
    this.#rebuild(count === 0 ? 0 : this.#capacityAbove(count / loadFactorMax), packed);
    this.recomputeHash();
  }

  /** Recomputes the Merkle hash from all slots. Returns whether the previous hash was correct. */
  recomputeHash(): boolean {
    const previousHash = this.#hash.snapshot();
    this.#hashChanges.count++;
    this.#hash.clear();
    this.#corruptCount = 0;
    for (let slotStart = 0; slotStart < this.#words.length; slotStart += slotWords) {
      if (this.#word(slotStart + 7) !== 0) this.#addToHash(slotStart);
    }
    return equalHashes(previousHash, this.#hash);
  }

  /**
   * The Merkle hash of the intact versions with timestamps up to `upToMs`. It is computed by subtracting the later versions from the
   * table's hash, so only blocks that may contain later versions are visited. `slotsVisited` is the number of slots visited. Returns undefined if
   * that number would exceed `slotsMax`.
   */
  hashUpTo(
    upToMs: number,
    slotsMax: number,
  ): { readonly hash: RangeHash; readonly slotsVisited: number } | undefined {
    const words = this.#words;
    const firstSlots = this.#blockTimes?.blocksAfter(upToMs) ?? [0];
    const slotsVisited = firstSlots.length * Math.min(slotsPerBlock, this.#count);
    if (slotsVisited > slotsMax) return undefined;
    const laterHash = new RunningHash();
    for (const first of firstSlots) {
      const end = Math.min(words.length, (first + slotsPerBlock) * slotWords);
      for (let slotStart = first * slotWords; slotStart < end; slotStart += slotWords) {
        if (readWallMs(words, slotStart) > upToMs && (this.#word(slotStart + 7) & corruptFlag) === 0)
          laterHash.addWords(words, slotStart);
      }
    }
    return { hash: subtractHashes(this.#hash, laterHash), slotsVisited };
  }

  /** The first slot in [`from`, `to`) that may be purgeable at the floor `floorMs`; `to` if there is none. */
  findCollectable(from: number, to: number, floorMs: number): number {
    return this.#blockTimes?.findCollectable(this.#words, from, to, floorMs) ?? from;
  }

  /** Like `hashSlotRange`, but with slot numbers instead of word offsets. */
  hashRange(hash: RunningHash, slot: number, range: SlotRange): number {
    const slotStart = hashSlotRange(this.#words, slot * slotWords, hash, range);
    return slotStart < 0 ? -1 : slotStart / slotWords;
  }

  /** A copy of all occupied slots in token order, without gaps. */
  dump(): Uint32Array {
    return packSlots(this.#words, this.#count);
  }

  /** Reads a whole slot into a new object. The accessors below allocate nothing. */
  read(slot: number): SlotEntry {
    return readSlot(this.#words, this.#occupiedOffset(slot));
  }

  tokenAt(slot: number): Token {
    return { high: this.#slotWord(slot, 0), low: this.#slotWord(slot, 1) };
  }

  wallMsAt(slot: number): number {
    return readWallMs(this.#words, slot * slotWords);
  }

  counterAt(slot: number): number {
    return this.#slotWord(slot, 3) & 0xffff;
  }

  checksumAt(slot: number): number {
    return this.#slotWord(slot, 4);
  }

  actorAt(slot: number): number {
    return this.#slotWord(slot, ordinalsWord) & 0xffff;
  }

  segmentAt(slot: number): number {
    return this.#slotWord(slot, ordinalsWord) >>> 16;
  }

  offsetAt(slot: number): number {
    return this.#slotWord(slot, offsetWord);
  }

  lengthAt(slot: number): number {
    return this.#slotWord(slot, flagsWord) & entryBytesMax;
  }

  isTombstoneAt(slot: number): boolean {
    return isTombstoneSlot(this.#slotWord(slot, flagsWord));
  }

  /** Whether the version has an expiry time, regardless of whether that time has passed. */
  hasExpiryAt(slot: number): boolean {
    const flags = this.#slotWord(slot, flagsWord);
    return (flags & expiresFlag) !== 0 && !isIntentSlot(flags);
  }

  /** See `SlotEntry.expiresAtMs`. */
  expiryAt(slot: number): number {
    return readExpiry(this.#words, slot * slotWords);
  }

  /** Whether the version has an expiry that must still be read from its record. */
  lacksExpiryAt(slot: number): boolean {
    return this.hasExpiryAt(slot) && this.expiryAt(slot) === 0;
  }

  branchAt(slot: number): number {
    return readBranch(this.#words, slot * slotWords);
  }

  isConsensusAt(slot: number): boolean {
    return (this.#slotWord(slot, flagsWord) & consensusFlag) !== 0;
  }

  isIntentAt(slot: number): boolean {
    return isIntentSlot(this.#slotWord(slot, flagsWord));
  }

  isCorruptAt(slot: number): boolean {
    return (this.#slotWord(slot, flagsWord) & corruptFlag) !== 0;
  }

  #addToHash(slotStart: number): void {
    this.#hashChanges.count++;
    if ((this.#word(slotStart + 7) & corruptFlag) === 0) this.#hash.addWords(this.#words, slotStart);
    else this.#corruptCount++;
  }

  #removeFromHash(slotStart: number): void {
    this.#hashChanges.count++;
    if ((this.#word(slotStart + 7) & corruptFlag) === 0) this.#hash.subtractWords(this.#words, slotStart);
    else this.#corruptCount--;
  }

  /** A word of the array. Past the end it is zero, which reads as an empty slot. */
  #word(offset: number): number {
    return this.#words[offset] ?? 0;
  }

  /** A word of a slot that must exist. */
  #slotWord(slot: number, word: number): number {
    return this.#words[slot * slotWords + word] ?? outOfRange();
  }

  #occupiedOffset(slot: number): number {
    const slotStart = slot * slotWords;
    if (this.#word(slotStart + 7) === 0) assert(false, `expected slot ${slot} to be occupied`);
    return slotStart;
  }

  #nextOccupied(start: number): number {
    for (let slotStart = start; slotStart < this.#words.length; slotStart += slotWords) {
      if (this.#word(slotStart + 7) !== 0) return slotStart / slotWords;
    }
    return -1;
  }

  #hasToken(slotStart: number, high: number, low: number): boolean {
    return (
      this.#word(slotStart + 7) !== 0 && this.#word(slotStart) === high && this.#word(slotStart + 1) === low
    );
  }

  #homeOffset(high: number, low: number): number {
    return homeOffset(high, low, this.#partitionBits, this.#capacity);
  }

  #lowerBound(high: number, low: number): number {
    return lowerBound(this.#words, this.#homeOffset(high, low), high, low);
  }

  /** The smallest capacity in this table's geometric growth sequence that exceeds `homeSlots`. */
  #capacityAbove(homeSlots: number): number {
    let capacity = capacityMin * (1 + this.#growthPhase * (growthFactor - 1));
    while (capacity <= homeSlots) capacity *= growthFactor;
    return Math.ceil(capacity);
  }

  #canEnlarge(): boolean {
    return this.#capacity * 2 <= this.#count * homeSlotsPerKeyMax;
  }

  /** Moves all occupied slots of `source` to a new array with `capacity` home slots, or more if the tokens are skewed. */
  #rebuild(capacity: number, source: Uint32Array): void {
    this.#capacity = capacity;
    let layout = this.#layOut(source);
    while (layout.displacement > displacementMax * slotWords && this.#canEnlarge()) {
      this.#capacity *= 2;
      layout = this.#layOut(source);
    }
    // Free the old array immediately. Otherwise the old arrays of many tables would pile up until the next garbage collection.
    freeBytes(this.#words);
    this.#setWords(layout.words);
    this.#emptyPrefixSlots = 0;
  }

  #layOut(source: Uint32Array): { readonly words: Uint32Array; readonly displacement: number } {
    const overflowSlots = this.#capacity === 0 ? 0 : Math.min(32, 2 + (this.#capacity >>> 3));
    let words: Uint32Array = new Uint32Array((this.#capacity + overflowSlots) * slotWords);
    let layout = placeSlots(source, words, this.#partitionBits, this.#capacity);
    if (layout.end > words.length) {
      // The entries are clustered at the upper end, and need more overflow slots than usual.
      words = new Uint32Array(layout.end);
      layout = placeSlots(source, words, this.#partitionBits, this.#capacity);
    }
    return { words, displacement: layout.displacement };
  }

  /** Appends overflow slots when a run of occupied slots reaches the end of the array. Home slots do not change. */
  #extendOverflow(): void {
    const slotCount = this.#words.length / slotWords;
    const words = new Uint32Array((slotCount + 8 + ((slotCount - this.#capacity) >>> 1)) * slotWords);
    words.set(this.#words);
    this.#setWords(words);
  }

  #setWords(words: Uint32Array): void {
    this.#words = words;
    this.#blockTimes = this.slotCount > slotsPerBlock ? new BlockTimes(words) : undefined;
  }
}
