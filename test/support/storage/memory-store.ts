/**
 * An in-memory reference model of a store, used as the oracle in `src/storage/differential.test.ts`. It has one map for the replica's
 * records and one for each hint target.
 *
 * It retains every key, responds immediately and never fails. It has no disk, limits or tombstone garbage collection.
 */

import type { EntryRun } from '../../../src/core/record/entry-run.ts';
import { compareDots } from '../../../src/core/record/dot.ts';
import { compareVersions, supersedes } from '../../../src/core/record/merge.ts';
import type { StoredRecord, VersionFingerprint } from '../../../src/core/record/record.ts';
import { compareTokens, partitionOf, type Token, type TokenRange } from '../../../src/core/ring/token.ts';
import { RunningHash, type RangeHash } from '../../../src/core/merkle/range-hash.ts';
import type { MergeResult, ScanCursor, ScanPage, Store, VersionPage } from '../../../src/storage/store.ts';
import { keyText } from './store-contract-records.ts';

/** The subset of `Store` that the model implements. */
export type ModelledStore = Pick<
  Store,
  | 'get'
  | 'fingerprint'
  | 'merge'
  | 'mergeRun'
  | 'scan'
  | 'partitionHash'
  | 'hashRanges'
  | 'listVersions'
  | 'putHint'
  | 'readHints'
  | 'removeHint'
  | 'findHint'
  | 'checkpoint'
  | 'sync'
>;

type Space = Map<string, StoredRecord>;

export class MemoryStore implements ModelledStore {
  readonly #partitions: number;
  readonly #records: Space = new Map();
  readonly #hints = new Map<string, Space>();

  constructor(options: { readonly partitions: number }) {
    this.#partitions = options.partitions;
  }

  get(key: Uint8Array): StoredRecord | undefined {
    return this.#records.get(keyText(key));
  }

  /** Records are in memory, so reading one needs no more of it. */
  recordBytes(): number {
    return 0;
  }

  fingerprint(key: Uint8Array): VersionFingerprint | undefined {
    return this.get(key)?.version;
  }

  merge(record: StoredRecord): Promise<MergeResult> {
    return Promise.resolve(mergeInto(this.#records, record));
  }

  mergeRun({ records }: EntryRun): Promise<readonly MergeResult[]> {
    return Promise.resolve(records.map((record) => mergeInto(this.#records, record)));
  }

  /** The cursor is a plain offset, which is safe because the test does not write during a scan. */
  scan({ after, partition, limit }: Parameters<Store['scan']>[0]): Promise<ScanPage> {
    const from = Number(after ?? 0);
    const all = this.#inOrder().filter(
      ({ token }) => partition === undefined || partitionOf(token, this.#partitions) === partition,
    );
    const entries = all.slice(from, from + limit).map(({ key, token, version, length }) => {
      return { key, token, fingerprint: version, recordBytes: length };
    });
    const next = from + limit < all.length ? (String(from + limit) as ScanCursor) : undefined;
    return Promise.resolve({ entries, next });
  }

  partitionHash(partition: number): RangeHash {
    return this.#sum(({ token }) => partitionOf(token, this.#partitions) === partition);
  }

  hashRanges(ranges: readonly TokenRange[], upToMs: number): Promise<readonly RangeHash[]> {
    const sums = ranges.map((range) =>
      this.#sum(({ token, wallMs }) => isWithin(token, range) && wallMs <= upToMs),
    );
    return Promise.resolve(sums);
  }

  /** Returns all versions in the range as a single page, ignoring the limit. */
  listVersions(range: TokenRange): Promise<VersionPage> {
    const records = this.#inOrder().filter(({ token }) => isWithin(token, range));
    const versions = records.map(({ token, version }) => {
      const { dot, checksum, tombstone, expiresAtMs } = version;
      const { wallMs, counter } = dot;
      return { token, wallMs, counter, checksum, tombstone, expires: expiresAtMs !== 0, hasSiblings: false };
    });
    return Promise.resolve({ versions, next: undefined });
  }

  putHint(target: string, record: StoredRecord): Promise<void> {
    const space = this.#hints.get(target) ?? new Map<string, StoredRecord>();
    this.#hints.set(target, space);
    mergeInto(space, record);
    return Promise.resolve();
  }

  readHints(target: string, limit: number): Promise<readonly StoredRecord[]> {
    return Promise.resolve([...(this.#hints.get(target)?.values() ?? [])].slice(0, limit));
  }

  removeHint(target: string, record: StoredRecord): Promise<void> {
    const space = this.#hints.get(target);
    const held = space?.get(keyText(record.key));
    if (held !== undefined && compareDots(held.version.dot, record.version.dot) <= 0) {
      space?.delete(keyText(record.key));
    }
    return Promise.resolve();
  }

  findHint(key: Uint8Array): Promise<StoredRecord | undefined> {
    const found = [...this.#hints.values()].flatMap((space) => space.get(keyText(key)) ?? []);
    return Promise.resolve(found.toSorted((left, right) => compareVersions(right.version, left.version))[0]);
  }

  checkpoint(): Promise<void> {
    return Promise.resolve();
  }

  sync(): Promise<void> {
    return Promise.resolve();
  }

  #inOrder(): StoredRecord[] {
    return [...this.#records.values()].sort((left, right) => compareTokens(left.token, right.token));
  }

  #sum(isCounted: (record: StoredRecord) => boolean): RangeHash {
    const sum = new RunningHash();
    for (const record of this.#records.values()) {
      if (isCounted(record))
        sum.add({ ...record.version.dot, token: record.token, checksum: record.version.checksum });
    }
    return sum.snapshot();
  }
}

function mergeInto(space: Space, record: StoredRecord): MergeResult {
  const held = space.get(keyText(record.key));
  if (held !== undefined && !supersedes(record.version, held.version))
    return { changed: false, stored: held.version };
  space.set(keyText(record.key), record);
  return { changed: true };
}

function isWithin(token: Token, { first, last }: TokenRange): boolean {
  return compareTokens(first, token) <= 0 && compareTokens(token, last) <= 0;
}
