/**
 * A dictionary of branches, with a key count for each. The
 * dictionary lets prefix scans skip keys without reading them. Each record that the node stores as a replica has a 16-bit branch ordinal in
 * its index slot:
 *
 *   0              unknown: the slot came from a checkpoint of format 2, and its key has not been read since
 *   1              the key has no branch
 *   2              the key is a bare hash tag, such as `{shop}`
 *   3 and up       a branch in the dictionary
 *   0x8000 and up  a hash of a branch for which the dictionary had no space
 *
 * The dictionary is bounded, since every key may have a branch of its own. Once it is full, new branches get hashed ordinals. Prefix scans
 * can still filter on those, but the branch names cannot be listed. Within one branch, some keys may have a dictionary ordinal and others a
 * hashed ordinal.
 */

import { outOfRange } from '../../core/errors.ts';
import { equalRanges } from '../../core/bytes/bytes.ts';
import {
  branchLength,
  branchLengthOfPrefix,
  isHashTag,
  isHashTagPrefix,
  segmentEnd,
  type BranchList,
  type KeyFilter,
} from '../../core/keys/key-branch.ts';
import { classifyBranch, type KeyScope, type Overlap } from '../../core/keys/key-scope.ts';
import { startsWith, copyKey, keyBytes, keyView, type KeyBytes } from '../../core/record/key-bytes.ts';
import { limits } from '../../core/limits.ts';
import { readBranch, readExpiry, isTombstoneSlot, type SlotListener } from './index-slot.ts';

export const unknownBranch = 0;
const noBranch = 1;
const tagBranch = 2;
const firstNamedOrdinal = 3;
const firstHashedOrdinal = 0x8000;

const noName: Uint8Array = new Uint8Array(0);

class Branch {
  readonly ordinal: number;
  name = noName;
  slotCount = 0;
  /** `valueCount` is the number of slots that are not tombstones. `persistentCount` is how many of those have no expiry. */
  valueCount = 0;
  persistentCount = 0;
  /** An upper bound on the expiry times of the branch's values. */
  latestExpiryMs = 0;

  constructor(ordinal: number) {
    this.ordinal = ordinal;
  }

  hasLiveKeys(nowMs: number): boolean {
    return this.persistentCount > 0 || (this.valueCount > 0 && this.latestExpiryMs > nowMs);
  }
}

export class BranchTable implements SlotListener {
  /**
   * While true, ordinals are not reused. It is set during a checkpoint. A checkpoint writes the branch names after the slots, and the names
   * must still match the ordinals in those slots.
   */
  isReuseBlocked = false;
  readonly #byOrdinal: Branch[] = [new Branch(unknownBranch), new Branch(noBranch), new Branch(tagBranch)];
  readonly #overflowBranch = new Branch(firstHashedOrdinal);
  readonly #byHash = new Map<number, Branch[]>();
  /** Entries that no slot refers to. Once the dictionary is full, their ordinals are reused for new branches. */
  readonly #unusedBranches = new Set<Branch>();

  /** Number of slots whose branch is unknown. */
  get unknownSlotCount(): number {
    return this.#getOrCreate(unknownBranch).slotCount;
  }

  /** The names in the dictionary, in the order of their ordinals. */
  get names(): readonly Uint8Array[] {
    return this.#byOrdinal.slice(firstNamedOrdinal).map(({ name }) => name);
  }

  /** Loads the branch names from a checkpoint. Call it after loading the slots. Returns false if a slot's ordinal has no name. */
  restore(names: readonly Uint8Array[]): boolean {
    if (names.length > limits.branchesMax || this.#byOrdinal.length > firstNamedOrdinal + names.length)
      return false;
    for (const [index, name] of names.entries())
      this.#assignName(this.#getOrCreate(firstNamedOrdinal + index), name);
    return true;
  }

  /** The branch ordinal for a key. The caller must store the ordinal in a slot, or the next call may reuse it for another branch. */
  intern(key: KeyBytes): number {
    if (isHashTag(key)) return tagBranch;
    const length = branchLength(key);
    if (length === 0) return noBranch;
    const { source, keyStart } = key;
    const hash = hashPrefix(key, length);
    for (const { name, ordinal } of this.#byHash.get(hash) ?? []) {
      if (name.length === length && equalRanges(name, 0, source, keyStart, length)) return ordinal;
    }
    const branch = length <= limits.branchBytesMax ? this.#allocateBranch() : undefined;
    if (branch === undefined) return hashedOrdinal(hash);
    this.#assignName(branch, copyKey(keyView({ source, keyStart, keyLength: length })));
    return branch.ordinal;
  }

  /** Like `intern`, for a key whose slot already has the ordinal `ordinal`. Usually `ordinal` can be returned without parsing the key. */
  reintern(key: KeyBytes, ordinal: number): number {
    return ordinal >= firstHashedOrdinal ? this.intern(key) : ordinal;
  }

  add(words: Uint32Array, slotStart: number): void {
    const branch = this.#getOrCreate(readBranch(words, slotStart));
    if (branch.slotCount++ === 0) this.#unusedBranches.delete(branch);
    if (isTombstoneSlot(words[slotStart + 7] ?? outOfRange())) return;
    const expiresAtMs = readExpiry(words, slotStart);
    branch.valueCount++;
    if (expiresAtMs === 0) branch.persistentCount++;
    else if (expiresAtMs > branch.latestExpiryMs) branch.latestExpiryMs = expiresAtMs;
  }

  remove(words: Uint32Array, slotStart: number): void {
    const branch = this.#getOrCreate(readBranch(words, slotStart));
    if (--branch.slotCount === 0 && branch.name !== noName) this.#unusedBranches.add(branch);
    if (isTombstoneSlot(words[slotStart + 7] ?? outOfRange())) return;
    if (readExpiry(words, slotStart) === 0) branch.persistentCount--;
    if (--branch.valueCount === branch.persistentCount) branch.latestExpiryMs = 0;
  }

  /** The branches that have unexpired keys at `nowMs`. */
  list(nowMs: number): BranchList {
    const namedBranches = this.#byOrdinal
      .slice(firstNamedOrdinal)
      .filter((branch) => branch.hasLiveKeys(nowMs));
    return {
      branches: namedBranches.map(({ name, valueCount }) => ({ name, keys: valueCount })),
      isComplete: !this.#overflowBranch.hasLiveKeys(nowMs),
    };
  }

  /**
   * Returns a lookup table indexed by ordinal: 1 if keys with that ordinal may match the filter, else 0. The table is valid until the next
   * write. The caller must separately look up the filter's `tokens`, and any key that is exactly equal to one of its prefixes.
   */
  buildSelection({ prefixes, hasTags }: Pick<KeyFilter, 'prefixes' | 'hasTags'>): Uint8Array {
    const selection = new Uint8Array(2 * firstHashedOrdinal);
    if (hasTags) selection[tagBranch] = 1;
    for (const prefix of prefixes) this.#selectPrefix(prefix, selection);
    return selection;
  }

  /** Returns a function that tells how many keys with an ordinal are in the scope (`classifyBranch`). It is valid until the next write. */
  createClassifier(scope: KeyScope): (ordinal: number) => Overlap {
    const overlaps = new Array<Overlap | undefined>(this.#byOrdinal.length);
    return (ordinal) => {
      // The record of a bare hash tag may hold keys with any prefix.
      if (ordinal === unknownBranch || ordinal === tagBranch || ordinal >= firstHashedOrdinal) return 'some';
      return (overlaps[ordinal] ??= classifyBranch(scope, this.#getOrCreate(ordinal).name));
    };
  }

  #selectPrefix(prefix: Uint8Array, selection: Uint8Array): void {
    const prefixKey = keyBytes(prefix);
    if (prefix.length === 0 || isHashTagPrefix(prefixKey)) selection[tagBranch] = 1;
    const length = branchLengthOfPrefix(prefixKey);
    if (length > 0) selection[hashedOrdinal(hashPrefix(prefixKey, length))] = 1;
    else selection.fill(1, firstHashedOrdinal);
    // A key that extends a prefix with a separator, such as `@db1/`, always has a branch.
    if (segmentEnd(prefixKey, 0) === 0) selection[noBranch] = 1;
    for (const { name, ordinal } of this.#byOrdinal.slice(firstNamedOrdinal)) {
      const isPrefixInBranch = startsWith(prefixKey, name) && (length === 0 || name.length === length);
      if (isPrefixInBranch || startsWith(keyBytes(name), prefix)) selection[ordinal] = 1;
    }
  }

  /** Returns the entry for an ordinal. Entries are created on demand, since a checkpoint's slots are loaded before its branch names. */
  #getOrCreate(ordinal: number): Branch {
    if (ordinal >= firstHashedOrdinal) return this.#overflowBranch;
    for (;;) {
      const branch = this.#byOrdinal[ordinal];
      if (branch !== undefined) return branch;
      this.#byOrdinal.push(new Branch(this.#byOrdinal.length));
    }
  }

  #allocateBranch(): Branch | undefined {
    const { length } = this.#byOrdinal;
    if (length < firstNamedOrdinal + limits.branchesMax) return this.#getOrCreate(length);
    if (this.isReuseBlocked || this.#unusedBranches.size === 0) return undefined;
    const [branch] = this.#unusedBranches;
    if (branch === undefined) return undefined;
    const hash = hashPrefix(keyBytes(branch.name), branch.name.length);
    const others = this.#byHash.get(hash)?.filter((other) => other !== branch) ?? [];
    if (others.length === 0) this.#byHash.delete(hash);
    else this.#byHash.set(hash, others);
    return branch;
  }

  #assignName(branch: Branch, name: Uint8Array): void {
    const hash = hashPrefix(keyBytes(name), name.length);
    branch.name = name;
    this.#byHash.set(hash, [...(this.#byHash.get(hash) ?? []), branch]);
    if (branch.slotCount === 0) this.#unusedBranches.add(branch);
  }
}

/** The FNV-1a hash of the first `length` bytes of a key, truncated to 30 bits. It must not change, since checkpoints depend on it. */
function hashPrefix({ source, keyStart }: KeyBytes, length: number): number {
  let hash = 0x811c9dc5;
  for (let index = keyStart; index < keyStart + length; index++)
    hash = Math.imul(hash ^ (source[index] ?? outOfRange()), 0x01000193);
  return hash >>> 2;
}

function hashedOrdinal(hash: number): number {
  return firstHashedOrdinal | ((hash ^ (hash >>> 15)) & (firstHashedOrdinal - 1));
}
