/**
 * Reads individual records and hints from the log, and verifies their checksums. It reads only entries that the index points to, and those
 * entries are always durable.
 *
 * Before a read waits for the disk, it copies all the log locations that it may need, because index slots may move in the meantime. The
 * read also pins the segments, because compaction may replace them.
 */

import type { NodeId } from '../../core/config.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { selectReadableHints } from '../../core/record/expiry-update.ts';
import { Fingerprints, tokenWords } from '../../core/record/fingerprint.ts';
import { errorCodeOf, outOfRange } from '../../core/errors.ts';
import type { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { reconcileRecords } from '../../core/siblings/sibling-record.ts';
import { storageLimits } from '../storage-limits.ts';
import { rejectWith, type MaybePromise } from '../../core/async/maybe-promise.ts';
import type { StoredRecord, VersionFingerprint } from '../../core/record/record.ts';
import { allTokens, compareTokens, partitionOf, type Token, type TokenRange } from '../../core/ring/token.ts';
import type { EntryLocation, EntryReader } from '../log/entry-reader.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import type { LogTail } from '../log/log-tail.ts';
import { slotWords } from '../index/index-slot.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import { decodeCachedRecord } from './cached-record.ts';
import type { OldestHint } from '../store.ts';

/** Cached in a constant because it is on the hot path of every read. */
const { synchronousReadBytesMax } = storageLimits;

export class LogReader {
  readonly #index: LogIndex;
  readonly #entryReader: EntryReader;
  readonly #tail: LogTail;
  readonly #checksum: Checksum;
  readonly #siblingKeys: SiblingKeys;
  /** Whether any entry was ever unreadable. While this is false, a successful read need not clear the corruption mark of its slot. */
  #hasSeenCorruption = false;

  constructor(options: {
    readonly index: LogIndex;
    readonly reader: EntryReader;
    readonly tail: LogTail;
    readonly checksum: Checksum;
    readonly siblingKeys: SiblingKeys;
  }) {
    this.#checksum = options.checksum;
    this.#siblingKeys = options.siblingKeys;
    this.#index = options.index;
    this.#entryReader = options.reader;
    this.#tail = options.tail;
  }

  /**
   * Reads the record of a key. Rejects if the key is not found but an entry with the same token is unreadable, since that entry
   * might belong to the key.
   */
  get(space: KeySpace, key: Uint8Array, token: Token): MaybePromise<StoredRecord | undefined> {
    try {
      return this.#get(space, key, token);
    } catch (error) {
      return rejectWith(error);
    }
  }

  #get(space: KeySpace, key: Uint8Array, token: Token): MaybePromise<StoredRecord | undefined> {
    const table = space.table(token);
    const firstSlot = this.#firstVisibleSlot(space, table, table.find(token));
    if (firstSlot < 0) return undefined;
    return isSingleSmallEntry(table, firstSlot)
      ? this.#readSync(space, key, token, firstSlot)
      : this.#getFromCandidates(space, key, token, firstSlot);
  }

  /** Like `get`, but returns undefined unless the record can be read without waiting. */
  peek(space: KeySpace, key: Uint8Array, token: Token): StoredRecord | undefined {
    const table = space.table(token);
    const slot = this.#firstVisibleSlot(space, table, table.find(token));
    if (slot < 0 || !isSingleSmallEntry(table, slot)) return undefined;
    try {
      return this.#readSync(space, key, token, slot);
    } catch {
      // The entry is now marked as corrupt, and `get` reports the error.
      return undefined;
    }
  }

  #readSync(space: KeySpace, key: Uint8Array, token: Token, slot: number): StoredRecord | undefined {
    const cached = this.#readFromTail(space, key, token, slot);
    if (cached !== undefined) return cached;
    const record = this.#readFromDisk(space, token, slot);
    return record.hasKey(key) ? record : undefined;
  }

  async #getFromCandidates(
    space: KeySpace,
    key: Uint8Array,
    token: Token,
    firstSlot: number,
  ): Promise<StoredRecord | undefined> {
    const table = space.table(token);
    const locations: EntryLocation[] = [];
    for (let slot = firstSlot; slot >= 0; slot = this.#firstVisibleSlot(space, table, table.findNext(slot))) {
      locations.push(this.#locationAt(table, slot));
    }
    let failure: unknown;
    for (const location of locations) location.segment.pin();
    try {
      for (const location of locations) {
        try {
          const record = await this.readRecordAt(space, token, location);
          if (record.hasKey(key)) return record;
        } catch (error) {
          failure = error;
        }
      }
    } finally {
      for (const location of locations) location.segment.unpin();
    }
    if (failure !== undefined) throw failure;
    return undefined;
  }

  /** Rereads an unreadable key in the background. If the read succeeds, the entry is no longer marked as corrupt. */
  retryRead(space: KeySpace, { key, token }: StoredRecord): void {
    this.#getAsync(space, key, token).catch(() => undefined);
  }

  /** Whether the entry at `location` fails its checksum. Returns false on an I/O error. */
  async failsChecksum(space: KeySpace, token: Token, location: EntryLocation): Promise<boolean> {
    this.#hasSeenCorruption = true;
    location.segment.pin();
    try {
      await this.readRecordAt(space, token, location);
      return false;
    } catch (error) {
      return errorCodeOf(error) === 'RECORD_CORRUPT';
    } finally {
      location.segment.unpin();
    }
  }

  /**
   * The fingerprint of a key's version, for merging. Rejects with `RECORD_CORRUPT` if the version can't be read. If the entry is marked as
   * corrupt, it is read again. Without this retry, one transient disk error would make the fingerprint unavailable until a client read the whole
   * record.
   */
  fingerprint(space: KeySpace, key: Uint8Array, token: Token): MaybePromise<VersionFingerprint | undefined> {
    try {
      const slot = this.#index.find(space, key, token);
      const table = space.table(token);
      if (slot < 0 || (space.isReplicaSpace && this.#index.isEvictedAt(table, slot))) return undefined;
      if (table.isCorruptAt(slot)) return this.#getAsync(space, key, token).then((record) => record?.version);
      return this.#index.fingerprintAt(table, slot);
    } catch (error) {
      return rejectWith(error);
    }
  }

  /** Returns the version fingerprints for many tokens, using only the index. */
  fingerprints(space: KeySpace, tokens: readonly number[]): Fingerprints {
    const fingerprints = Fingerprints.withCapacity(tokens.length / tokenWords);
    for (let offset = 0; offset < tokens.length; offset += tokenWords) {
      const token = { high: (tokens[offset] ?? 0) >>> 0, low: (tokens[offset + 1] ?? 0) >>> 0 };
      const table = space.table(token);
      const slot = this.#firstVisibleSlot(space, table, table.find(token));
      if (slot < 0) fingerprints.addAbsent();
      else if (table.isCorruptAt(slot) || table.findNext(slot) >= 0) fingerprints.addUnknown();
      else fingerprints.addFromSlot(table.words, slot * slotWords + 2);
    }
    return fingerprints;
  }

  /**
   * Returns the first slot, from `fromSlot` onwards, that has the same token and whose version has not been evicted from a cache. Returns -1
   * if there is none.
   */
  #firstVisibleSlot(space: KeySpace, table: PartitionIndex, fromSlot: number): number {
    let slot = fromSlot;
    while (slot >= 0 && space.isReplicaSpace && this.#index.isEvictedAt(table, slot))
      slot = table.findNext(slot);
    return slot;
  }

  async #getAsync(space: KeySpace, key: Uint8Array, token: Token): Promise<StoredRecord | undefined> {
    return await this.get(space, key, token);
  }

  /**
   * Reads up to `limit` hints for a target node, from the start of a token range. A corrupt hint is discarded, because it can't be
   * delivered and would block later hints. Anti-entropy repairs its key instead.
   */
  async readHints(
    target: NodeId,
    limit: number,
    range: TokenRange = allTokens,
  ): Promise<readonly StoredRecord[]> {
    const space = this.#index.hints.get(target);
    return space === undefined ? [] : await this.#readRange(space, limit, range);
  }

  async readPromises(limit: number, range: TokenRange = allTokens): Promise<readonly StoredRecord[]> {
    return await this.#readRange(this.#index.storedPromises, limit, range);
  }

  async readPendingCommits(range: TokenRange): Promise<readonly StoredRecord[]> {
    return await this.#readRange(this.#index.pendingCommits, Infinity, range);
  }

  /** Finds the first `limit` entries of a key space in a token range. */
  #locationsIn(
    space: KeySpace,
    limit: number,
    range: TokenRange,
  ): readonly { readonly token: Token; readonly location: EntryLocation }[] {
    const locations: { readonly token: Token; readonly location: EntryLocation }[] = [];
    let bytes = 0;
    const { tables } = space;
    const firstPartition = partitionOf(range.first, tables.length);
    for (let partition = firstPartition; partition <= partitionOf(range.last, tables.length); partition++) {
      const table = tables[partition] ?? outOfRange();
      const start = partition === firstPartition ? table.seek(range.first) : table.firstSlot();
      for (let slot = start; slot >= 0; slot = table.slotAfter(slot)) {
        const token = table.tokenAt(slot);
        if (locations.length >= limit || compareTokens(token, range.last) > 0) return locations;
        const location = this.#index.locationAt(table, slot);
        if (locations.length > 0 && bytes + location.length > storageLimits.hintReadBytesMax)
          return locations;
        bytes += location.length;
        locations.push({ token, location });
      }
    }
    return locations;
  }

  async #readRange(space: KeySpace, limit: number, range: TokenRange): Promise<readonly StoredRecord[]> {
    const records: StoredRecord[] = [];
    let failure: unknown;
    const locations = this.#locationsIn(space, limit, range);
    for (const { location } of locations) location.segment.pin();
    try {
      for (const { token, location } of locations) {
        try {
          records.push(await this.readRecordAt(space, token, location));
        } catch (error) {
          failure = error;
          if (errorCodeOf(error) === 'RECORD_CORRUPT') this.#removeEntry(space, token, location);
        }
      }
    } finally {
      for (const { location } of locations) location.segment.unpin();
    }
    if (records.length === 0 && failure !== undefined) throw failure;
    return records;
  }

  /** See `Store.findHint`. */
  async findHint(key: Uint8Array, token: Token, target?: NodeId): Promise<StoredRecord | undefined> {
    const hints: StoredRecord[] = [];
    for (const [hintTarget, space] of [...this.#index.hints]) {
      if (target !== undefined && hintTarget !== target) continue;
      const record = await this.get(space, key, token);
      if (record !== undefined) hints.push(record);
    }
    const [first, ...others] = target === undefined ? selectReadableHints(hints, this.#checksum) : hints;
    if (first === undefined) return undefined;
    return others.reduce(
      (newest, hint) => reconcileRecords(newest, hint, this.#checksum, this.#siblingKeys),
      first,
    );
  }

  /** The timestamp of the oldest hint for each target node. */
  oldestHints(): readonly OldestHint[] {
    const oldestHints: OldestHint[] = [];
    for (const [target, { tables }] of this.#index.hints) {
      let earliestMs = Number.POSITIVE_INFINITY;
      for (const table of tables) {
        for (let slot = table.firstSlot(); slot >= 0; slot = table.slotAfter(slot)) {
          earliestMs = Math.min(earliestMs, table.wallMsAt(slot));
        }
      }
      if (earliestMs < Number.POSITIVE_INFINITY) oldestHints.push({ target, wallMs: earliestMs });
    }
    return oldestHints;
  }

  #removeEntry(space: KeySpace, token: Token, location: EntryLocation): void {
    const table = space.table(token);
    const slot = this.#index.findByLocation(table, token, location);
    if (slot >= 0) this.#index.removeSlot(space, table, slot);
  }

  #locationAt(table: PartitionIndex, slot: number): EntryLocation {
    // A slot may also have been marked as corrupt by a merge, by a scrub, or before a restart.
    if (table.isCorruptAt(slot)) this.#hasSeenCorruption = true;
    return this.#index.locationAt(table, slot);
  }

  /** Reads a slot's record from the in-memory log tail; undefined if it is not cached there or the cache is bypassed. */
  #readFromTail(space: KeySpace, key: Uint8Array, token: Token, slot: number): StoredRecord | undefined {
    const table = space.table(token);
    // After any corruption, reads bypass the in-memory tail.
    if (this.#hasSeenCorruption || table.isCorruptAt(slot)) return undefined;
    const length = table.lengthAt(slot);
    const segment = this.#index.segments.at(table.segmentAt(slot));
    const copy = this.#tail.copy(segment, table.offsetAt(slot), length);
    if (copy === undefined) return undefined;
    const expected = { key, token, table, slot, nameLength: space.nameBytes.length };
    return decodeCachedRecord(copy, expected, this.#entryReader.checksum);
  }

  #readFromDisk(space: KeySpace, token: Token, slot: number): StoredRecord {
    const location = this.#locationAt(space.table(token), slot);
    try {
      const record = this.#entryReader.readRecordSync(location, space.nameBytes.length);
      if (this.#hasSeenCorruption) this.#index.markIntact(space, token, location);
      return record;
    } catch (error) {
      this.#hasSeenCorruption = true;
      this.#index.markCorrupt(space, token, location);
      throw error;
    }
  }

  /**
   * Reads and verifies the record at `location`. If it is unreadable, marks it as corrupt and rejects. The caller must have pinned the
   * segment.
   */
  async readRecordAt(space: KeySpace, token: Token, location: EntryLocation): Promise<StoredRecord> {
    try {
      const record = await this.#entryReader.readRecord(location, space.nameBytes.length);
      if (this.#hasSeenCorruption) this.#index.markIntact(space, token, location);
      return record;
    } catch (error) {
      this.#hasSeenCorruption = true;
      this.#index.markCorrupt(space, token, location);
      throw error;
    }
  }
}

/** The usual case, which is read synchronously: the token has one entry, and that entry is small. */
function isSingleSmallEntry(table: PartitionIndex, slot: number): boolean {
  return table.lengthAt(slot) <= synchronousReadBytesMax && table.findNext(slot) < 0;
}
