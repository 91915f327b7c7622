/**
 * Reads the records of a backup. For each key, the result is the newest version among the records and hints of all nodes, so no
 * acknowledged write is missed. Siblings are merged. A version that any node's cache has evicted counts as absent,
 * because the delete that superseded it may have been evicted too. So does a stray, whose tombstone the replicas have purged.
 */

import type { NodeId } from '../../core/config.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { compareDots } from '../../core/record/dot.ts';
import { noFloorMs } from '../../core/floor/tombstone-floor.ts';
import { isGroupRecord } from '../../core/groups/group-record.ts';
import { toOriginalVersion } from '../../core/record/history.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import { decodeIntent } from '../../core/record/write-intent.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { compareTokens, nextToken, partitionOf, type Token, type TokenRange } from '../../core/ring/token.ts';
import type { ReplicaTable } from '../../core/cluster/cluster-record.ts';
import type { HomeRegions } from '../../core/cluster/home-regions.ts';
import { murmur3, type Partitioner } from '../../core/ring/partitioner.ts';
import { readPartitioner } from '../../storage/node-files/partitioner-marker.ts';
import { isExpiryUpdate, mayRevivePurgedValue } from '../../core/record/expiry-update.ts';
import { holdsValueOf, reconcileRecords } from '../../core/siblings/sibling-record.ts';
import { commitMarkerKey, decodeLedger, isLedgerKey } from '../../core/transactions/ledger.ts';
import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import { silentObserver } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { CacheCutoffs } from '../../storage/caches/cache-cutoffs.ts';
import { StoreCaches } from '../../storage/caches/store-caches.ts';
import { openLogStore } from '../../storage/log-store.ts';
import { outOfRange, StoreError } from '../../core/errors.ts';
import { adoptLateWrite } from '../../core/consensus/late-write.ts';
import { mergeRecords } from '../../core/record/merge.ts';
import {
  wouldApplyLateWrite,
  listGroupKeys,
  groupHasNewerVersion,
  type KeyContent,
} from '../groups/group-contents.ts';
import { OfflinePages } from '../pages/offline-pages.ts';
import { refuseNewerFormats } from '../../storage/recovery/format-check.ts';
import type { Store } from '../../storage/store.ts';

const batchBytes = 4 * 1024 * 1024;

export interface BackupOptions {
  /** The replicas of each partition when the backup was taken. */
  readonly replicaTable: ReplicaTable;
  /** The home regions of the keys when the backup was taken. */
  readonly homes?: Pick<HomeRegions, 'findTakeover'> | undefined;
  readonly checksum: Checksum;
  readonly clock: Clock;
  readonly random: Random;
}

export class BackupRecords implements AsyncDisposable {
  readonly partitionCount: number;
  readonly #stores: readonly Store[];
  /** The stores that have lost no acknowledged write. */
  readonly #intactStores: ReadonlyMap<NodeId, Store>;
  readonly #replicaTable: ReplicaTable;
  readonly #pages: OfflinePages;
  /** The eviction cutoffs of each node. */
  readonly #cutoffs: readonly CacheCutoffs[];
  readonly #checksum: Checksum;
  readonly #partitioner: Partitioner;
  readonly #homes: BackupOptions['homes'];

  private constructor(
    storesById: ReadonlyMap<NodeId, Store>,
    cutoffs: readonly CacheCutoffs[],
    options: BackupOptions,
  ) {
    const stores = [...storesById.values()];
    this.#stores = stores;
    this.#intactStores = new Map([...storesById].filter(([, store]) => store.status().lossReason === false));
    this.#replicaTable = options.replicaTable;
    this.#pages = new OfflinePages(stores.map(({ pages }) => pages));
    this.#cutoffs = cutoffs;
    this.#checksum = options.checksum;
    this.#homes = options.homes;
    this.#partitioner = stores[0]?.partitioner ?? murmur3;
    this.partitionCount = options.replicaTable.length;
  }

  /** Opens the store of each node. Recovery may write to `disks`, so pass copies or read-only views. */
  static async open(disks: ReadonlyMap<NodeId, Disk>, options: BackupOptions): Promise<BackupRecords> {
    const stores = new Map<NodeId, Store>();
    const cutoffs: CacheCutoffs[] = [];
    const [firstDisk] = disks.values();
    const partitioner = firstDisk && (await readPartitioner(firstDisk));
    const { replicaTable, checksum, clock, random } = options;
    const partitionCount = replicaTable.length;
    for (const [id, disk] of disks) {
      await refuseNewerFormats(disk);
      const storeOptions = {
        checksum,
        clock,
        random,
        partitions: partitionCount,
        partitioner,
        disk,
        observer: silentObserver,
      };
      const caches = new StoreCaches(storeOptions);
      const problem = await caches.load();
      if (problem !== undefined) throw new StoreError('RECORD_CORRUPT', `the backup is corrupt: ${problem}`);
      cutoffs.push(caches.cuts);
      stores.set(id, await openLogStore({ ...storeOptions, durability: { mode: 'never' } }));
    }
    return new BackupRecords(stores, cutoffs, options);
  }

  /** Yields the records of a partition in batches, including tombstones, but without ledgers. */
  async *readBatches(partition: number): AsyncGenerator<readonly StoredRecord[]> {
    const range = merkleRange(merkleRoot(partition), this.partitionCount);
    for (let startToken: Token | undefined = range.first; startToken !== undefined;) {
      const batch = await this.#readBatch({ first: startToken, last: range.last });
      const resolved = await Promise.all(
        batch.records
          .filter((record) => !isLedgerKey(record))
          .map(async (record) => {
            const [base, write] = [
              await this.#resolveIntent(record),
              batch.blindWrites.get(keyToString(record)),
            ];
            return base === undefined && write !== undefined && this.#isEvicted(write)
              ? undefined
              : applyLateWrite(base, write, this.#homes);
          }),
      );
      // A plain write under a key group's name changes only the key of that name, so yield the write in addition to the group's record.
      yield resolved
        .flatMap((record) => record ?? [])
        .flatMap((record) => {
          const write = isGroupRecord(record) ? batch.blindWrites.get(keyToString(record)) : undefined;
          return write === undefined || this.#isEvicted(write) ? [record] : [record, write];
        });
      startToken = batch.next;
    }
  }

  /**
   * Resolves a write intent to its after image if its transaction committed, and to its before image otherwise. Other records are returned
   * unchanged. Returns undefined if the chosen image does not exist.
   */
  async #resolveIntent(record: StoredRecord): Promise<StoredRecord | undefined> {
    if (!record.isIntent) return record;
    const { ledger, before, after } = decodeIntent(record);
    const [ledgerRecords, markers] = [
      await this.#getAll(ledger),
      await this.#getAll(commitMarkerKey(record)),
    ];
    const transactions = ledgerRecords.flatMap((entry) =>
      entry.tombstone ? [] : decodeLedger(entry.version.value),
    );
    const isCommitted = transactions.some(
      (transaction) => transaction.isCommitted && compareDots(transaction.dot, record) === 0,
    );
    return isCommitted || markers.length > 0 ? after : before;
  }

  /** The records of a key in the stores that have one. */
  async #getAll(key: Uint8Array): Promise<readonly StoredRecord[]> {
    const token = this.#partitioner.tokenOf(key);
    const records = await Promise.all(this.#stores.map(async (store) => await store.get(key, token)));
    return records.filter((record) => record !== undefined);
  }

  /**
   * Reads the first batch of records in a token range from every store, and merges the batches. Each store's batch may end at a different
   * token, so the result stops at the lowest of those tokens.
   */
  async #readBatch(range: TokenRange): Promise<{
    readonly records: readonly StoredRecord[];
    /**
     * The latest plain (non-Paxos) write of each key. These writes are tracked separately because they can be hidden: while a write exists
     * only as a hint, Paxos may rewrite an older value under a higher ballot. The older value then looks newer than the write.
     */
    readonly blindWrites: ReadonlyMap<string, StoredRecord>;
    readonly next: Token | undefined;
  }> {
    const batches = await Promise.all(
      this.#stores.flatMap((store) => [
        store.readRange(range, batchBytes).then((batch) => ({ ...batch, replicaStore: store })),
        ...store.hints().map(({ target }) => readHintBatch(store, target, range)),
      ]),
    );
    const [next] = batches.flatMap((batch) => batch.next ?? []).toSorted(compareTokens);
    const newest = new Map<string, StoredRecord>();
    const blindWrites = new Map<string, StoredRecord>();
    const copies = batches
      .flatMap(listCopies)
      .filter(({ record }) => next === undefined || compareTokens(record.token, next) < 0);
    const copiesByKey = new Map<string, Copy[]>();
    for (const copy of copies) {
      const keyId = keyToString(copy.record);
      copiesByKey.set(keyId, [...(copiesByKey.get(keyId) ?? []), copy]);
    }
    for (const [keyId, keyCopies] of copiesByKey) {
      for (const copy of keyCopies) {
        if (this.#isStray(copy, keyCopies)) continue;
        const { record } = copy;
        const stored = newest.get(keyId);
        newest.set(keyId, stored === undefined ? record : mergeNewest(stored, record, this.#checksum));
        if (!record.isConsensus)
          blindWrites.set(keyId, mergeRecords(blindWrites.get(keyId) ?? record, record));
      }
    }
    const records = [...newest.values()].filter((record) => !this.#isEvicted(record));
    return { records, blindWrites, next };
  }

  /**
   * Whether a version survives only on an outdated disk: a majority of its replicas are in sync beyond its timestamp, and lack its key or
   * have a later version. The other holders of the key must be a minority, because a replica's copy may have been taken just before the
   * partition moved to it. The hint of an expiry update is judged by the value that it carries.
   */
  #isStray({ record, replicaStore }: Copy, keyCopies: readonly Copy[]): boolean {
    const isHintedUpdate = replicaStore === undefined && isExpiryUpdate(record);
    const supportsRecord = (other: StoredRecord): boolean =>
      isHintedUpdate ? holdsValueOf(other, record) : compareDots(other, record) <= 0;
    const replicaStores = keyCopies.flatMap((copy) =>
      supportsRecord(copy.record) ? (copy.replicaStore ?? []) : [],
    );
    const partition = partitionOf(record.token, this.partitionCount);
    const replicaIds = this.#replicaTable[partition] ?? outOfRange();
    const majority = Math.floor(replicaIds.length / 2) + 1;
    if (replicaStores.length >= majority) return false;
    const replicasWithoutKey = replicaIds.filter((id) => {
      const store = this.#intactStores.get(id);
      if (store === undefined || replicaStores.includes(store)) return false;
      const floorMs = store.partitionFloor(partition);
      if (floorMs === noFloorMs) return false;
      return record.wallMs <= floorMs || (isHintedUpdate && mayRevivePurgedValue(record, floorMs));
    });
    return replicasWithoutKey.length >= majority;
  }

  #isEvicted(record: StoredRecord): boolean {
    return this.#cutoffs.some((cutoffs) => cutoffs.isEvicted(record));
  }

  /** The keys stored in a record: normally only its own key, but the record of a key group holds all of the group's keys. */
  listKeys(record: StoredRecord): Iterable<KeyContent> | AsyncIterable<KeyContent> {
    const { key, version } = record;
    const pages = this.#pages.pagesOf(record);
    return pages !== undefined && isGroupRecord(record)
      ? listGroupKeys(record, pages)
      : [{ key, version, originalVersion: toOriginalVersion(record), pages }];
  }

  /** Whether a key was written or deleted after it joined `group`. `ungroupedRecord` is the key's own record, from before it joined. */
  async isSupersededInGroup(group: Uint8Array, ungroupedRecord: StoredRecord): Promise<boolean> {
    const newest = (await this.#getAll(group))
      .filter(({ isConsensus }) => isConsensus)
      .toSorted(compareDots)
      .at(-1);
    const record = newest && (await this.#resolveIntent(newest));
    const pages = record && isGroupRecord(record) ? this.#pages.pagesOf(record) : undefined;
    return (
      record !== undefined &&
      pages !== undefined &&
      (await groupHasNewerVersion(record, pages, ungroupedRecord))
    );
  }

  /**
   * Whether `key` has an acknowledged delete that had not reached its key group when the backup was taken. `record` is the group's record.
   */
  async hasPendingDelete(record: StoredRecord, key: Uint8Array): Promise<boolean> {
    const token = this.#partitioner.tokenOf(key);
    const write = (await this.#readBatch({ first: token, last: token })).blindWrites.get(
      keyToString(keyBytes(key)),
    );
    const pages = this.#pages.pagesOf(record);
    return (
      write?.tombstone === true && pages !== undefined && (await wouldApplyLateWrite(record, pages, write))
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const store of this.#stores) await store.close();
  }
}

interface StoreBatch {
  readonly records: readonly StoredRecord[];
  readonly next: Token | undefined;
  /** The store that holds the records as a replica; absent for hints. */
  readonly replicaStore?: Store;
}

interface Copy {
  readonly record: StoredRecord;
  readonly replicaStore: Store | undefined;
}

function listCopies({ records, replicaStore }: StoreBatch): Copy[] {
  return records.map((record) => ({ record, replicaStore }));
}

/**
 * Merges two records of one key. As in a Paxos round, a plain write never replaces a key group that has the same name as the written key.
 */
function mergeNewest(stored: StoredRecord, record: StoredRecord, checksum: Checksum): StoredRecord {
  const [consensusRecord, other] = stored.isConsensus ? [stored, record] : [record, stored];
  if (!other.isConsensus && isGroupRecord(consensusRecord)) return consensusRecord;
  return reconcileRecords(stored, record, checksum);
}

/** Chooses between a Paxos-committed record and a plain write of the same key, as the cluster would once the write is delivered. */
function applyLateWrite(
  record: StoredRecord | undefined,
  write: StoredRecord | undefined,
  homes: BackupOptions['homes'],
): StoredRecord | undefined {
  if (write === undefined || (record !== undefined && isGroupRecord(record))) return record;
  // A plain write in `record` is older than `write` only if it is the image of a write intent.
  if (record !== undefined && !record.isConsensus) return compareDots(write, record) > 0 ? write : record;
  const lateWrite = {
    dot: write.version.dot,
    tombstone: write.tombstone,
    takeover: homes?.findTakeover(write, record),
  };
  return adoptLateWrite(lateWrite, { base: record, floorMs: 0, cutoffMs: 0 }) === undefined ? record : write;
}

/**
 * Reads a batch of hints. The store may return only some of the hints in the range, so the next batch starts after the last hint returned.
 */
async function readHintBatch(store: Store, target: NodeId, range: TokenRange): Promise<StoreBatch> {
  const records = await store.readHints(target, Number.MAX_SAFE_INTEGER, range);
  const last = records.at(-1);
  const next = last && nextToken(last.token);
  return { records, next: next !== undefined && compareTokens(next, range.last) <= 0 ? next : undefined };
}
