/**
 * The index of one partition, or of one target's hints. It maps a token to the newest version of its key: its place in the log,
 * and the fields for merges, digests and the Merkle tree.
 *
 * Ordered linear probing (Amble & Knuth, "Ordered hash tables", 1974) in one typed array, outside the JavaScript heap. The *home*
 * slot of a token is its position in the partition scaled to the capacity, so homes increase with tokens. Invariants: occupied
 * slots hold ascending tokens; no entry is before its home; no empty slot is between an entry and its home. So a lookup is a short
 * probe, and a scan in token order walks the array. Nothing wraps around: a few slack slots follow the last home.
 *
 * The table also maintains the Merkle hash ("sum") of its intact versions, for comparing replicas (`core/tree/version-sum.ts`).
 *
 * Distinct keys may have equal tokens, so several slots may share a token, and the caller compares keys. Lookups become linear
 * if a client chooses such keys, but stay correct.
 */

import { giveBack } from '../../core/byte-pool.ts';
import { assert, StoreError } from '../../core/errors.ts';
import type { Token } from '../../core/ring/token.ts';
import { equalSums, RunningSum, subtractSums, type VersionSum } from '../../core/tree/version-sum.ts';
import { blockSlots, BlockTimes } from './block-times.ts';
import {
  addSlotRange,
  agreedFlag,
  areSortedSlots,
  branchIn,
  copySlot,
  damagedFlag,
  entryBytesMax,
  expiresFlag,
  expiryIn,
  homeOf,
  isIntentSlot,
  isTombstoneSlot,
  lowerBound,
  packSlots,
  placeSlots,
  readSlot,
  slotWords,
  wallMsIn,
  writeSlot,
  type SlotEntry,
  type SlotRange,
  type SlotTally,
} from './index-slot.ts';

export type { SlotEntry } from './index-slot.ts';

/** A table grows past this load factor. In a fuller table, clusters quickly get long and inserts slow. */
const loadMax = 0.85;
/** Small steps cost a few more copies, and keep the worst case at 40 / 0.85 × 1.1 = 52 bytes a key. */
const growthFactor = 1.1;
/**
 * If an entry is this many slots from its home, the tokens are spread unevenly: a transfer in token order has filled one end of the table,
 * or handoff has drained it. Evenly spread tokens stay within 64 slots at any load up to the maximum. An uneven table is enlarged, up to
 * eight home slots per key.
 */
const displacementMax = 64;
const homesPerKeyMax = 8;
const capacityMin = 4;

const noWords = new Uint32Array(0);
/** Scratch words for an entry that is copied into a table. */
const newSlot = new Uint32Array(slotWords);

/**
 * Slot numbers stay valid until the next `insert`, `removeAt` or `loadSorted`; `replace`, `relocate`
 * and `markDamaged` move nothing.
 */
export class PartitionIndex {
  readonly #partitionBits: number;
  readonly #tally: SlotTally | undefined;
  readonly #phase: number;
  #words: Uint32Array = noWords;
  /** Number of homes. The array also has the slack. */
  #capacity = 0;
  #count = 0;
  /** All slots below this one are empty. This saves walking over the empty front of a drained table. */
  #emptyBelow = 0;
  readonly #sum = new RunningSum();
  /** Undefined while the table has only one block. */
  #blocks: BlockTimes | undefined;
  #damaged = 0;

  /**
   * All tokens of the table share their upper `partitionBits` bits: 0 to 16. `phase`, from 0 to 1, shifts the sizes at which it
   * grows. All partitions fill at the same rate, and growing them at the same moment would stall the event loop.
   */
  constructor(options: {
    readonly partitionBits: number;
    readonly phase?: number;
    readonly tally?: SlotTally | undefined;
  }) {
    assert(options.partitionBits >= 0 && options.partitionBits <= 16, 'partition bits are 0 to 16');
    this.#partitionBits = options.partitionBits;
    this.#phase = options.phase ?? 0;
    this.#tally = options.tally;
  }

  get count(): number {
    return this.#count;
  }

  /** Number of corrupt entries. */
  get damaged(): number {
    return this.#damaged;
  }

  /** The sum of all versions that are not corrupt. */
  get sum(): VersionSum {
    return this.#sum.value();
  }

  /** The words of all slots, `slotWords` each. An insert or a removal may replace the array, and empty the old one. */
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

  /** Like `find`, for the token in the slot words that begin at `from`. */
  findWords(slots: Uint32Array, from: number): number {
    const [high, low] = [slots[from] ?? 0, slots[from + 1] ?? 0];
    const at = this.#lowerBound(high, low);
    return this.#holdsToken(at, high, low) ? at / slotWords : -1;
  }

  /** A word of the first slot that a search for a token reads; for `LogIndex.touch`. */
  homeWord(token: Token): number {
    return this.#word(this.#home(token.high, token.low) + 7);
  }

  /** The next slot with the same token, or -1. */
  findNext(slot: number): number {
    const at = slot * slotWords;
    return this.#holdsToken(at + slotWords, this.#word(at), this.#word(at + 1)) ? slot + 1 : -1;
  }

  /** Whether a slot holds this token. The number may be outside the table. */
  isTokenAt(slot: number, token: Token): boolean {
    return this.#holdsToken(slot * slotWords, token.high, token.low);
  }

  /** Adds an entry after any others with its token, and returns its slot. */
  insert(entry: SlotEntry): number {
    writeSlot(newSlot, 0, entry);
    return this.insertWords(newSlot, 0);
  }

  /** Like `insert`, for the slot words that begin at `from`. */
  insertWords(slots: Uint32Array, from: number): number {
    const [high, low] = [slots[from] ?? 0, slots[from + 1] ?? 0];
    let at = this.#lowerBound(high, low);
    const isCrowded = at - this.#home(high, low) > displacementMax * slotWords && this.#maySpread();
    if (isCrowded || this.#count + 1 > this.#capacity * loadMax) {
      this.#rebuild(this.#capacityAbove(this.#capacity * Math.sqrt(growthFactor)), this.#words);
      at = this.#lowerBound(high, low);
    }
    while (this.#holdsToken(at, high, low)) at += slotWords;
    let free = at;
    while (this.#word(free + 7) !== 0) free += slotWords;
    if (free === this.#words.length) this.#extendSlack();
    if (free > at) this.#words.copyWithin(at + slotWords, at, free);
    copySlot(slots, from, this.#words, at);
    this.#addToSum(at);
    this.#tally?.add(slots, from);
    this.#count++;
    const slot = at / slotWords;
    this.#blocks?.note(this.#words, slot);
    this.#blocks?.noteMoved(this.#words, slot, free / slotWords);
    if (slot < this.#emptyBelow) this.#emptyBelow = slot;
    return slot;
  }

  /** Overwrites a slot with an entry of the same token. */
  replace(slot: number, entry: SlotEntry): void {
    writeSlot(newSlot, 0, entry);
    this.replaceWords(slot, newSlot, 0);
  }

  /** Like `replace`, for the slot words that begin at `from`. */
  replaceWords(slot: number, slots: Uint32Array, from: number): void {
    const at = this.#occupied(slot);
    const isOfToken = this.#word(at) === slots[from] && this.#word(at + 1) === slots[from + 1];
    assert(isOfToken, 'an entry replaces one of its token');
    this.#tally?.add(slots, from);
    this.#tally?.remove(this.#words, at);
    this.#takeFromSum(at);
    copySlot(slots, from, this.#words, at);
    this.#addToSum(at);
    this.#blocks?.note(this.#words, slot);
  }

  /** Changes only the location of an entry, after compaction has moved it. */
  relocate(slot: number, location: { readonly segmentOrdinal: number; readonly offset: number }): void {
    const at = this.#occupied(slot);
    this.#words[at + 5] = (location.segmentOrdinal << 16) | (this.#word(at + 5) & 0xffff);
    this.#words[at + 6] = location.offset;
  }

  /** Changes only the ordinal of an entry's actor, which also identifies its cache. */
  setActor(slot: number, actorOrdinal: number): void {
    const at = this.#occupied(slot);
    this.#words[at + 5] = (this.#word(at + 5) & 0xffff_0000) | actorOrdinal;
  }

  /** Marks an entry as corrupt and takes it out of the sum. */
  markDamaged(slot: number): void {
    const at = this.#occupied(slot);
    this.#takeFromSum(at);
    this.#words[at + 7] = this.#word(at + 7) | damagedFlag;
    this.#damaged++;
  }

  /** Removes an entry. The array's memory is freed only with the last entry. */
  removeAt(slot: number): void {
    const at = this.#occupied(slot);
    this.#takeFromSum(at);
    this.#tally?.remove(this.#words, at);
    // The following entries move up by one slot, until an entry that is in its home slot.
    let end = at + slotWords;
    while (this.#word(end + 7) !== 0 && this.#home(this.#word(end), this.#word(end + 1)) < end) {
      end += slotWords;
    }
    this.#words.copyWithin(at, at + slotWords, end);
    this.#words.fill(0, end - slotWords, end);
    this.#blocks?.noteMoved(this.#words, slot, end / slotWords - 1);
    this.#count--;
    if (this.#count === 0) this.#rebuild(0, noWords);
  }

  /** The slot with the lowest token, or -1 in an empty table. */
  firstSlot(): number {
    const slot = this.slotAfter(this.#emptyBelow - 1);
    if (slot >= 0) this.#emptyBelow = slot;
    return slot;
  }

  /** The next occupied slot in token order, or -1 at the end. */
  slotAfter(slot: number): number {
    return this.#occupiedFrom((slot + 1) * slotWords);
  }

  /** The first slot with this token or a greater one, or -1. Scans resume here. */
  seek(token: Token): number {
    return this.#occupiedFrom(this.#lowerBound(token.high, token.low));
  }

  /**
   * Replaces the whole content by `count` slots, packed as by `dump`; `words` is only read. Throws
   * `LOG_CORRUPT`, and changes nothing, if they are not occupied slots in token order.
   */
  loadSorted(words: Uint32Array, count: number): void {
    const packed = words.subarray(0, count * slotWords);
    if (packed.length !== count * slotWords || !areSortedSlots(packed)) {
      throw new StoreError('LOG_CORRUPT', `${count} packed index slots are truncated or out of token order`);
    }
    for (let slot = this.firstSlot(); slot >= 0; slot = this.slotAfter(slot)) {
      this.#tally?.remove(this.#words, slot * slotWords);
    }
    for (let at = 0; at < packed.length; at += slotWords) this.#tally?.add(packed, at);
    this.#count = count;
    this.#rebuild(count === 0 ? 0 : this.#capacityAbove(count / loadMax), packed);
    this.recountSum();
  }

  /** Recomputes the sum from all slots; returns whether the old sum was correct. */
  recountSum(): boolean {
    const before = this.#sum.value();
    this.#sum.clear();
    this.#damaged = 0;
    for (let at = 0; at < this.#words.length; at += slotWords) {
      if (this.#word(at + 7) !== 0) this.#addToSum(at);
    }
    return equalSums(before, this.#sum);
  }

  /**
   * The sum of the intact versions with timestamps up to `upToMs`: the table's sum minus the later versions. Only blocks that may have
   * such versions are visited, and `seen` counts their slots. Undefined if those would be more than `slotsMax`.
   */
  sumUpTo(upToMs: number, slotsMax: number): { readonly sum: VersionSum; readonly seen: number } | undefined {
    const words = this.#words;
    const firstSlots = this.#blocks?.blocksAfter(upToMs) ?? [0];
    const seen = firstSlots.length * Math.min(blockSlots, this.#count);
    if (seen > slotsMax) return undefined;
    const later = new RunningSum();
    for (const first of firstSlots) {
      const end = Math.min(words.length, (first + blockSlots) * slotWords);
      for (let at = first * slotWords; at < end; at += slotWords) {
        if (wallMsIn(words, at) > upToMs && (this.#word(at + 7) & damagedFlag) === 0)
          later.addWords(words, at);
      }
    }
    return { sum: subtractSums(this.#sum, later), seen };
  }

  /** Skips slots that are not collectable at a tombstone floor. Returns the first slot that may be, or `to`. */
  skipLiving(from: number, to: number, floorMs: number): number {
    return this.#blocks?.findCollectable(this.#words, from, to, floorMs) ?? from;
  }

  /** Like `addSlotRange`, with slot numbers instead of positions. */
  addRangeTo(sum: RunningSum, slot: number, range: SlotRange): number {
    const at = addSlotRange(this.#words, slot * slotWords, sum, range);
    return at < 0 ? -1 : at / slotWords;
  }

  /** A copy of all occupied slots in token order, without gaps. */
  dump(): Uint32Array {
    return packSlots(this.#words, this.#count);
  }

  /** Reads a whole slot into a new object. The accessors below allocate nothing. */
  read(slot: number): SlotEntry {
    return readSlot(this.#words, this.#occupied(slot));
  }

  tokenAt(slot: number): Token {
    return { high: this.#word(slot * slotWords), low: this.#word(slot * slotWords + 1) };
  }

  wallMsAt(slot: number): number {
    return wallMsIn(this.#words, slot * slotWords);
  }

  counterAt(slot: number): number {
    return this.#word(slot * slotWords + 3) & 0xffff;
  }

  checksumAt(slot: number): number {
    return this.#word(slot * slotWords + 4);
  }

  actorAt(slot: number): number {
    return this.#word(slot * slotWords + 5) & 0xffff;
  }

  segmentAt(slot: number): number {
    return this.#word(slot * slotWords + 5) >>> 16;
  }

  offsetAt(slot: number): number {
    return this.#word(slot * slotWords + 6);
  }

  lengthAt(slot: number): number {
    return this.#word(slot * slotWords + 7) & entryBytesMax;
  }

  isTombstoneAt(slot: number): boolean {
    return isTombstoneSlot(this.#word(slot * slotWords + 7));
  }

  /** Whether the version expires at some time, not whether it has. */
  expiresAt(slot: number): boolean {
    const flags = this.#word(slot * slotWords + 7);
    return (flags & expiresFlag) !== 0 && !isIntentSlot(flags);
  }

  /** See `SlotEntry.expiresAtMs`. */
  expiryAt(slot: number): number {
    return expiryIn(this.#words, slot * slotWords);
  }

  /** Whether the version has an expiry that must still be read from its record. */
  lacksExpiryAt(slot: number): boolean {
    return this.expiresAt(slot) && this.expiryAt(slot) === 0;
  }

  branchAt(slot: number): number {
    return branchIn(this.#words, slot * slotWords);
  }

  /** Whether it is a consensus version. */
  isAgreedAt(slot: number): boolean {
    return (this.#word(slot * slotWords + 7) & agreedFlag) !== 0;
  }

  /** Whether it is a write intent, whose value depends on a transaction record. */
  isIntentAt(slot: number): boolean {
    return isIntentSlot(this.#word(slot * slotWords + 7));
  }

  isDamagedAt(slot: number): boolean {
    return (this.#word(slot * slotWords + 7) & damagedFlag) !== 0;
  }

  #addToSum(at: number): void {
    if ((this.#word(at + 7) & damagedFlag) === 0) this.#sum.addWords(this.#words, at);
    else this.#damaged++;
  }

  #takeFromSum(at: number): void {
    if ((this.#word(at + 7) & damagedFlag) === 0) this.#sum.subtractWords(this.#words, at);
    else this.#damaged--;
  }

  /** A word of the array. Past the end it is zero, which reads as an empty slot. */
  #word(at: number): number {
    return this.#words[at] ?? 0;
  }

  #occupied(slot: number): number {
    const at = slot * slotWords;
    if (this.#word(at + 7) === 0) assert(false, `slot ${slot} is empty`);
    return at;
  }

  #occupiedFrom(start: number): number {
    for (let at = start; at < this.#words.length; at += slotWords) {
      if (this.#word(at + 7) !== 0) return at / slotWords;
    }
    return -1;
  }

  #holdsToken(at: number, high: number, low: number): boolean {
    return this.#word(at + 7) !== 0 && this.#word(at) === high && this.#word(at + 1) === low;
  }

  #home(high: number, low: number): number {
    return homeOf(high, low, this.#partitionBits, this.#capacity);
  }

  #lowerBound(high: number, low: number): number {
    return lowerBound(this.#words, this.#home(high, low), high, low);
  }

  /** The next capacity in this table's series. */
  #capacityAbove(homes: number): number {
    let capacity = capacityMin * (1 + this.#phase * (growthFactor - 1));
    while (capacity <= homes) capacity *= growthFactor;
    return Math.ceil(capacity);
  }

  #maySpread(): boolean {
    return this.#capacity * 2 <= this.#count * homesPerKeyMax;
  }

  /**
   * Moves all occupied slots of `source` to a new array with `capacity` homes, or more if tokens are uneven.
   */
  #rebuild(capacity: number, source: Uint32Array): void {
    this.#capacity = capacity;
    let placed = this.#place(source);
    while (placed.displacement > displacementMax * slotWords && this.#maySpread()) {
      this.#capacity *= 2;
      placed = this.#place(source);
    }
    // Frees the old array now. The garbage collector would keep the old arrays of many tables at once.
    giveBack(this.#words);
    this.#setWords(placed.words);
    this.#emptyBelow = 0;
  }

  #place(source: Uint32Array): { readonly words: Uint32Array; readonly displacement: number } {
    const slackSlots = this.#capacity === 0 ? 0 : Math.min(32, 2 + (this.#capacity >>> 3));
    let words: Uint32Array = new Uint32Array((this.#capacity + slackSlots) * slotWords);
    let placed = placeSlots(source, words, this.#partitionBits, this.#capacity);
    if (placed.end > words.length) {
      // Slots that cluster at the upper end need more slack than usual.
      words = new Uint32Array(placed.end);
      placed = placeSlots(source, words, this.#partitionBits, this.#capacity);
    }
    return { words, displacement: placed.displacement };
  }

  /** Appends empty slots when a cluster has run into the end; homes stay as they are. */
  #extendSlack(): void {
    const slots = this.#words.length / slotWords;
    const words = new Uint32Array((slots + 8 + ((slots - this.#capacity) >>> 1)) * slotWords);
    words.set(this.#words);
    this.#setWords(words);
  }

  #setWords(words: Uint32Array): void {
    this.#words = words;
    this.#blocks = this.slotCount > blockSlots ? new BlockTimes(words) : undefined;
  }
}
