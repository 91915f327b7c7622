/** Reads and edits a node's store behind the node's back. Keys are strings in Latin-1, which holds any bytes. */

import assert from 'node:assert/strict';
import { isLedgerKey } from '../../../src/core/transactions/ledger.ts';
import type { StoredRecord } from '../../../src/core/record/record.ts';
import type { ScanCursor, Store } from '../../../src/storage/store.ts';

export class StoredRecords {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  /** The number of records, including tombstones. */
  get size(): number {
    return this.#store.status().keys;
  }

  /** The record of a key, which must still be in the cached tail of the log. */
  get(name: string): StoredRecord | undefined {
    const key = Buffer.from(name, 'latin1');
    const record = this.#store.get(key, this.#store.partitioner.tokenOf(key));
    assert.ok(!(record instanceof Promise), `the record of ${name} is not in memory`);
    return record;
  }

  has(name: string): boolean {
    return this.#store.recordBytes(this.#store.partitioner.tokenOf(Buffer.from(name, 'latin1'))) > 0;
  }

  /** The keys of `list`. */
  async keys(): Promise<string[]> {
    return (await this.list()).map(({ key }) => Buffer.from(key).toString('latin1'));
  }

  /** All records but the ledgers of transactions, in the order of their keys. */
  async list(): Promise<StoredRecord[]> {
    return (await this.listWithLedgers()).filter((record) => !isLedgerKey(record));
  }

  async listWithLedgers(): Promise<StoredRecord[]> {
    const keys: Uint8Array[] = [];
    let after: ScanCursor | undefined;
    do {
      const page = await this.#store.scan({ after, limit: 1_000 });
      keys.push(...page.entries.map(({ key }) => key));
      after = page.next;
    } while (after !== undefined);
    keys.sort((left, right) => Buffer.compare(left, right));
    const records = await Promise.all(keys.map((key) => this.#read(key)));
    return records.filter((record) => record !== undefined);
  }

  /** Stores a record in place of its key's, even if that one is newer. */
  async set(record: StoredRecord): Promise<void> {
    const stored = await this.#read(record.key);
    if (stored !== undefined) await this.#store.removeRecord(stored);
    await this.#store.merge(record);
  }

  /** Removes all records without leaving tombstones, and stores these instead. */
  async reset(records: readonly StoredRecord[] = []): Promise<void> {
    await Promise.all((await this.list()).map((record) => this.#store.removeRecord(record)));
    await Promise.all(records.map((record) => this.#store.merge(record)));
  }

  async #read(key: Uint8Array): Promise<StoredRecord | undefined> {
    return await this.#store.get(key, this.#store.partitioner.tokenOf(key));
  }
}
