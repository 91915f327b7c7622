/**
 * compat(0.1.0): merges the data of a `classic-level` (LevelDB) database into the log-structured store. Release 0.1.0 offered LevelDB as an
 * alternative storage engine.
 *
 * If the `engine` setting was ever changed, the directory contains two independent stores. Each store has a tombstone floor
 * per partition. A version that one store purged below its floor may survive in the other store, so each partition gets the
 * lower of the two floors. Each store has the writes that the other missed. The merged store therefore counts as incomplete only if both
 * stores were incomplete, or if any data is corrupt.
 *
 * The database is deleted once everything is durable elsewhere. An interrupted conversion restarts from the first row, which is safe
 * because merging is idempotent.
 *
 *   row     u8 kind · u8 length of the key space name · name · u64 token · key
 *   kinds   2 tombstone floors · 3 whether and why data may be missing (one word) · "d" digest of a record · "r" record
 *           rows of kinds 2 and 3 have a key of one byte, the kind
 */

import { compareBytes } from '../../core/bytes/bytes.ts';
import { isNodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import { decodeRecord, verifyRecord, type StoredRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { floorFileName, loadFloors, saveFloors, TombstoneFloors } from '../floor/tombstone-floors.ts';
import { openLogStore, type LogStore } from '../log-store.ts';
import type { LogStoreOptions } from '../log-store-options.ts';
import { logDirectory } from '../log/segment-name.ts';
import { beginGeneration } from '../node-files/node-state.ts';
import { lossReasons, Quarantine, quarantineDirectory } from '../recovery/quarantine.ts';
import type { LossReason } from '../store.ts';
import { currentFileName, readRows, type Row } from './leveldb-rows.ts';

/** The folder of the database in the data directory. */
export const classicLevelFolder = 'classic-level';

const [floorsKind, lossReasonKind, digestKind, recordKind] = [0x02, 0x03, 0x64, 0x72];
const tokenBytes = 8;

/** Converts the database of a data directory, if there is one. Throws `LOG_CORRUPT` and disk errors. */
export async function convertClassicLevel(options: LogStoreOptions): Promise<void> {
  const { disk } = options;
  const names = (await disk.list(classicLevelFolder)).map(({ name }) => name);
  if (names.includes(currentFileName)) {
    if (await new Conversion(options).run()) return;
    // Remove `CURRENT` first, so that after a crash the remaining files are not mistaken for a database.
    await disk.remove(`${classicLevelFolder}/${currentFileName}`);
    await disk.syncDirectory(classicLevelFolder);
  }
  for (const name of names) await disk.remove(`${classicLevelFolder}/${name}`);
}

class Conversion {
  readonly #options: LogStoreOptions;
  #isCorrupt = false;

  constructor(options: LogStoreOptions) {
    this.#options = options;
  }

  /** Runs the conversion. Returns true if the database was quarantined because part of it was unreadable. */
  async run(): Promise<boolean> {
    const { disk, observer, random, clock, partitions } = this.#options;
    observer.log('info', 'conversion.started', 'converting the classic-level data to the log');
    const { floors, lossReason } = await this.#readMetadata();
    await this.#mergeFloors(floors);
    // Skip per-write fsyncs, since everything is fsynced at the end. Lift the size limits, since the old store already accepted this data.
    const store = await openLogStore({
      ...this.#options,
      durability: { mode: 'never' },
      valueBytesMax: storageLimits.valueBytesCeiling,
      hintBytesMax: Number.POSITIVE_INFINITY,
      hintBytesPerTargetMax: Number.POSITIVE_INFINITY,
    });
    let recordCount: number;
    try {
      for (let partition = 0; partition < partitions; partition++) store.setAuthoritative(partition, false);
      recordCount = await this.#mergeRecords(store);
      await store.sync();
      await this.#mergeLossReason(store, lossReason);
    } finally {
      await store.close();
    }
    // Peers may remember positions beyond the end of this log. Start a new log generation to invalidate those positions.
    await beginGeneration(disk, random);
    observer.log(
      'info',
      'conversion.finished',
      `converted ${recordCount} records from classic-level to the log`,
      {
        records: recordCount,
      },
    );
    if (!this.#isCorrupt) return false;
    const quarantinePath = `${quarantineDirectory}/${classicLevelFolder}-${clock.wallNow()}`;
    await disk.makeDirectory(quarantineDirectory);
    await disk.rename(classicLevelFolder, quarantinePath);
    await disk.syncDirectory(quarantineDirectory);
    await disk.syncDirectory('');
    observer.log(
      'error',
      'conversion.damage',
      `the unreadable classic-level data is kept in ${quarantinePath}`,
    );
    return true;
  }

  /** Reads the floors, and the reason why the database may be missing data. These rows sort before all others. */
  async #readMetadata(): Promise<{
    readonly floors: TombstoneFloors;
    readonly lossReason: false | LossReason;
  }> {
    const { checksum, partitions } = this.#options;
    const floors = new TombstoneFloors({ partitions });
    // A node writes the `lossReasonKind` row at its first start, so a database without that row is treated as new.
    let lossReason: false | LossReason = 'fresh';
    for await (const { key, value } of this.#readRows()) {
      if (key[0] === floorsKind) {
        const reason = floors.decode(value, checksum);
        if (reason !== undefined)
          this.#reportCorruption(`cannot read the stability floors (tombstone GC watermarks): ${reason}`);
      } else if (key[0] === lossReasonKind) {
        const text = new TextDecoder().decode(value);
        lossReason = text === 'whole' ? false : (lossReasons.find((cause) => cause === text) ?? 'damaged');
      } else if (key[0] === digestKind) break;
    }
    return { floors, lossReason };
  }

  /** Writes the lower of the two stores' floors for each partition. It is idempotent, so it is safe to repeat after a crash. */
  async #mergeFloors(floors: TombstoneFloors): Promise<void> {
    const { disk, partitions } = this.#options;
    const hasLog = (await disk.list(logDirectory)).length > 0;
    const hasFloors = hasLog || (await disk.list('')).some(({ name }) => name === floorFileName);
    const quarantine = new Quarantine(this.#options);
    const logFloors = hasFloors ? await loadFloors({ ...this.#options, quarantine }) : floors;
    const raisedFloors = Array.from({ length: partitions }, (_, partition) => ({
      partition,
      floorMs: Math.min(floors.partitionFloor(partition), logFloors.partitionFloor(partition)),
    }));
    await saveFloors({ ...this.#options, floors: new TombstoneFloors({ partitions }), raises: raisedFloors });
  }

  async #mergeLossReason(store: LogStore, legacyReason: false | LossReason): Promise<void> {
    const logReason = store.status().lossReason;
    const isCorrupt = this.#isCorrupt || logReason === 'damaged' || legacyReason === 'damaged';
    const cause = isCorrupt ? 'damaged' : logReason && legacyReason;
    if (cause === false) await store.clearLoss();
    else await store.recordLoss(cause);
  }

  /** Merges all records and hints into the store, and returns their number. */
  async #mergeRecords(store: LogStore): Promise<number> {
    let digestCount = 0;
    let recordCount = 0;
    let merges: (() => Promise<unknown>)[] = [];
    let bytes = 0;
    const mergeAll = async (): Promise<void> => {
      await Promise.all(merges.map((merge) => merge()));
      merges = [];
      bytes = 0;
    };
    for await (const row of this.#readRows()) {
      if (row.key[0] === digestKind) digestCount++;
      if (row.key[0] !== recordKind) continue;
      recordCount++;
      const record = this.#decodeRow(row);
      if (record === undefined) continue;
      const space = new TextDecoder().decode(row.key.subarray(2, 2 + (row.key[1] ?? 0)));
      merges.push(() => mergeInto(store, space, record));
      bytes += record.length;
      if (bytes >= storageLimits.conversionBatchBytes) await mergeAll();
    }
    await mergeAll();
    if (recordCount < digestCount) this.#reportCorruption(`${digestCount - recordCount} records are missing`);
    return recordCount;
  }

  /** Decodes the record in a row. Returns undefined if the row is corrupt. */
  #decodeRow({ key: rowKey, value }: Row): StoredRecord | undefined {
    const key = rowKey.subarray(2 + (rowKey[1] ?? 0) + tokenBytes);
    try {
      const record = decodeRecord(value, murmur3);
      if (compareBytes(record.key, key) === 0 && verifyRecord(record, this.#options.checksum)) return record;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    }
    this.#reportCorruption(
      `the record of ${JSON.stringify(new TextDecoder().decode(key))} fails its checksum`,
    );
    return undefined;
  }

  #readRows(): AsyncGenerator<Row> {
    return readRows(this.#options.disk, classicLevelFolder, ({ file, offset, reason }) =>
      this.#reportCorruption(`${file}, offset ${offset}: ${reason}`),
    );
  }

  #reportCorruption(detail: string): void {
    this.#isCorrupt = true;
    this.#options.observer.log('error', 'conversion.damage', `${detail}; the other replicas hold the data`);
  }
}

/**
 * Merges a record or a hint. If the store rejects a record as older than the floor, any older version that the record supersedes is removed
 * from the store.
 */
async function mergeInto(store: LogStore, space: string, record: StoredRecord): Promise<void> {
  try {
    if (isNodeId(space)) await store.putHint(space, record);
    else await store.merge(record);
  } catch (error) {
    if (!(error instanceof StoreError) || error.code !== 'STALE_VERSION') throw error;
    if (!isNodeId(space)) await store.removeRecord(record);
  }
}
