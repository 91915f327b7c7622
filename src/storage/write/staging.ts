/**
 * Staged entries: entries that were appended to a batch and are not durable yet.
 *
 * A "drop" is a log entry that removes a key from this store only, such as a delivered hint. A "run" is a list of records that are already
 * encoded as consecutive log entries.
 *
 * A merge compares with the newest staged entry of its key; otherwise two writes of one key in a batch could both win. Reads skip
 * staged entries, because they could still be lost.
 */

import { equalRanges } from '../../core/bytes.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import type { KeyBytes } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import type { Batch, RunCopy } from '../log/batch.ts';
import type { EntryPlace } from '../log/entry-reader.ts';
import type { GroupCommit } from '../log/group-commit.ts';
import type { IndexedVersion, KeySpace } from '../index/log-index.ts';
import { rowWords } from '../index/index-row.ts';
import type { MergeGroup, MergeWaiter } from './merge-group.ts';

/** Parts of the log that hold staged entries. */
export type StagedBatch = Batch<StagedEntry, StagedRows>;
export type StagedCopy = RunCopy<StagedEntry, StagedRows>;
export type StagedCommit = GroupCommit<StagedEntry, StagedRows>;

export interface StagedEntryParts {
  readonly space: KeySpace;
  /** The record. A drop has only a key and a dot. */
  readonly version: IndexedVersion;
  /** The same record, with its value; undefined for a drop. */
  readonly record: StoredRecord | undefined;
  readonly batch: StagedBatch;
  /** Start of the entry, counted from the start of the batch. */
  readonly batchOffset: number;
  readonly length: number;
  /** The replaced entry: an entry in the log, or an earlier staged entry. */
  readonly replaces: EntryPlace | StagedEntry | undefined;
  /** True if this entry replaces a newer version, which is allowed because that version is unreadable. */
  readonly supplants: boolean;
  readonly waiter: MergeWaiter;
  /** Number of this write among the writes of its waiter. */
  readonly waiterIndex: number;
}

/** Copies its fields from `parts`, which saves one object per write. */
export class StagedEntry implements StagedEntryParts {
  readonly space: KeySpace;
  readonly version: IndexedVersion;
  readonly record: StoredRecord | undefined;
  readonly batch: StagedBatch;
  readonly batchOffset: number;
  readonly length: number;
  /** Cleared once this entry is in the log. Otherwise a frequently written key would keep all of its past entries in memory. */
  replaces: EntryPlace | StagedEntry | undefined;
  readonly supplants: boolean;
  readonly waiter: MergeWaiter;
  readonly waiterIndex: number;
  /** Place of the entry, once it is in the log. */
  place: EntryPlace | undefined = undefined;
  /** The next entry in the same bucket of the staging map. */
  next: StagedEntry | undefined = undefined;

  constructor(parts: StagedEntryParts) {
    this.space = parts.space;
    this.version = parts.version;
    this.record = parts.record;
    this.batch = parts.batch;
    this.batchOffset = parts.batchOffset;
    this.length = parts.length;
    this.replaces = parts.replaces;
    this.supplants = parts.supplants;
    this.waiter = parts.waiter;
    this.waiterIndex = parts.waiterIndex;
  }

  /** Place of the replaced entry. Batches settle in order, so an earlier staged entry has its place by now, or has failed. */
  get replacedPlace(): EntryPlace | undefined {
    let replaced = this.replaces;
    while (replaced instanceof StagedEntry) replaced = replaced.place ?? replaced.replaces;
    return replaced;
  }
}

/** Initial number of buckets. It is small because simulations start thousands of nodes. */
const bucketsMin = 64;

/**
 * The newest staged entry of each key, in a chained hash table by token. It replaces a `Map`, whose old tables keep the garbage
 * collector busy with entries that settled long ago (see `replica/peers/call-table.ts`).
 */
export class StagingMap {
  #buckets = emptyBuckets(bucketsMin);
  #count = 0;

  find(space: KeySpace, key: KeyBytes & { readonly token: Token }): StagedEntry | undefined {
    let entry = this.#buckets[this.#bucketOf(key.token)];
    while (entry !== undefined && !isOf(entry, space, key)) entry = entry.next;
    return entry;
  }

  /** Adds an entry, which replaces an earlier one of its key. */
  put(entry: StagedEntry): void {
    const earlier = this.find(entry.space, entry.version);
    if (earlier !== undefined) this.settle(earlier);
    if (this.#count >= 2 * this.#buckets.length) this.#grow();
    this.#link(entry);
    this.#count++;
  }

  /** Removes a settled entry, unless a later one of its key has replaced it. */
  settle(entry: StagedEntry): void {
    const bucket = this.#bucketOf(entry.version.token);
    const first = this.#buckets[bucket];
    if (first === entry) {
      this.#buckets[bucket] = entry.next;
    } else {
      let before = first;
      while (before !== undefined && before.next !== entry) before = before.next;
      if (before === undefined) return;
      before.next = entry.next;
    }
    entry.next = undefined;
    this.#count--;
  }

  #bucketOf(token: Token): number {
    return token.low & (this.#buckets.length - 1);
  }

  #link(entry: StagedEntry): void {
    const bucket = this.#bucketOf(entry.version.token);
    entry.next = this.#buckets[bucket];
    this.#buckets[bucket] = entry;
  }

  #grow(): void {
    const old = this.#buckets;
    this.#buckets = emptyBuckets(old.length * 4);
    for (let entry of old) {
      while (entry !== undefined) {
        const { next } = entry;
        this.#link(entry);
        entry = next;
      }
    }
  }
}

function emptyBuckets(length: number): (StagedEntry | undefined)[] {
  return new Array<StagedEntry | undefined>(length).fill(undefined);
}

function isOf({ space, version }: StagedEntry, ofSpace: KeySpace, key: KeyBytes): boolean {
  const { keyLength } = key;
  return (
    space === ofSpace &&
    version.keyLength === keyLength &&
    equalRanges(version.source, version.keyStart, key.source, key.keyStart, keyLength)
  );
}

/** Initial capacity, in rows. */
const rowsAtFirst = 256;

/** A run, its waiter, and the number of its records that have a row. */
export interface StagedRun {
  readonly run: EntryRun;
  readonly group: MergeGroup;
  rows: number;
}

/**
 * The rows (index-row.ts) of one batch. They hold the records of runs that wait for their fsync, without an
 * object for each.
 *
 * Words 13 and 14 of a row are the number of its run, and the record's position in that run. A key has at most one row, and only
 * while no other write of the key is staged. A further write turns the row into a `StagedEntry`, and sets its word 7 to 0.
 */
export class StagedRows {
  /** The words of all rows, one after the other. */
  words = new Uint32Array(rowsAtFirst * rowWords);
  /** Number of rows added, including those removed later. */
  count = 0;
  readonly #runs: StagedRun[] = [];
  batch: StagedBatch | undefined = undefined;
  /** Row numbers by token, plus one, in an open-addressed hash table. */
  #table = new Int32Array(4 * rowsAtFirst);

  /** Makes space for a row; returns the position of its words. */
  reserve(): number {
    const at = this.count * rowWords;
    if (at === this.words.length) this.#grow();
    return at;
  }

  /** Adds the row reserved last, once its words are filled in. `index` is the record's place in the run. */
  add(at: number, { run, group }: Omit<StagedRun, 'rows'>, index: number): void {
    let last = this.#runs.at(-1);
    if (last?.run !== run) {
      last = { run, group, rows: 0 };
      this.#runs.push(last);
    }
    last.rows++;
    this.words[at + 13] = this.#runs.length - 1;
    this.words[at + 14] = index;
    this.#link(this.count++);
  }

  get runs(): readonly StagedRun[] {
    return this.#runs;
  }

  /** The run of a row. */
  runAt(at: number): StagedRun | undefined {
    return this.#runs[this.words[at + 13] ?? 0];
  }

  recordAt(at: number): StoredRecord | undefined {
    return this.runAt(at)?.run.records[this.words[at + 14] ?? 0];
  }

  /** Position of the row with a token, or -1. */
  find(high: number, low: number): number {
    const table = this.#table;
    const words = this.words;
    const mask = table.length - 1;
    for (let place = low & mask; ; place = (place + 1) & mask) {
      const row = table[place] ?? 0;
      if (row === 0) return -1;
      const at = (row - 1) * rowWords;
      if (words[at + 1] === low && words[at] === high && words[at + 7] !== 0) return at;
    }
  }

  /** Empties the rows for another batch. */
  clear(): void {
    this.#table.fill(0);
    this.count = 0;
    this.#runs.length = 0;
    this.batch = undefined;
  }

  #link(row: number): void {
    const table = this.#table;
    const mask = table.length - 1;
    let place = (this.words[row * rowWords + 1] ?? 0) & mask;
    while (table[place] !== 0) place = (place + 1) & mask;
    table[place] = row + 1;
  }

  #grow(): void {
    const words = new Uint32Array(2 * this.words.length);
    words.set(this.words);
    this.words = words;
    this.#table = new Int32Array(2 * this.#table.length);
    for (let row = 0; row < this.count; row++) this.#link(row);
  }
}
