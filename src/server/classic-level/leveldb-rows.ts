/**
 * compat(0.1.0): reads the rows of a LevelDB database, and leaves its folder unchanged.
 *
 * Versions of a key may be spread over several tables and the write-ahead log. These sources are merged in key order, and the newest entry
 * of each key wins. The reader keeps the whole log in memory (up to 4 MiB), plus one block of each table whose key range includes the
 * current key.
 */

import { compareBytes } from '../../core/bytes/bytes.ts';
import { StoreError } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import { LittleCursor, logRecords, type OnDamage } from './leveldb-log.ts';
import { levelEntry, tableBlocks, type LevelEntry } from './leveldb-table.ts';

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The file that names the current `MANIFEST` (the list of tables); a folder without this file holds no database. */
export const currentFileName = 'CURRENT';

/** Yields all rows of the database in `folder`, in key order. Throws `LOG_CORRUPT` if the database's list of files is unreadable. */
export async function* levelRows(disk: Disk, folder: string, onDamage: OnDamage): AsyncGenerator<Row> {
  const { tables, logs } = await listFiles(disk, folder);
  const inMemory: LevelEntry[] = [];
  for (const path of logs) {
    const file = await disk.open(path, 'read');
    for await (const record of logRecords(file, onDamage)) {
      for (const entry of entriesOfBatch(record)) inMemory.push(entry);
    }
    await file.close();
  }
  const open = [new EntrySource(blockOf(inMemory.sort(compareEntries)))];
  await open[0]?.advance();
  let last: Uint8Array | undefined;
  try {
    for (;;) {
      const least = open.reduce(
        (found: EntrySource | undefined, each) => (found && !each.isBefore(found) ? found : each),
        undefined,
      );
      const [table] = tables;
      const entry = least?.entry;
      if (table !== undefined && (entry === undefined || compareBytes(table.smallest, entry.key) <= 0)) {
        tables.shift();
        const source = new EntrySource(blocksOfTable(disk, table.path, onDamage));
        open.push(source);
        await source.advance();
        continue;
      }
      if (least === undefined || entry === undefined) return;
      if (last === undefined || compareBytes(last, entry.key) !== 0) {
        last = entry.key;
        if (entry.value !== undefined) yield { key: entry.key, value: entry.value };
      }
      if (!least.advanceInBlock()) await least.advance();
      if (least.entry === undefined) open.splice(open.indexOf(least), 1);
    }
  } finally {
    for (const source of open) await source.close();
  }
}

/** A cursor over the sorted entries of the log or of one table. */
class EntrySource {
  readonly #blocks: AsyncGenerator<readonly LevelEntry[]>;
  #block: readonly LevelEntry[] = [];
  #at = 0;

  constructor(blocks: AsyncGenerator<readonly LevelEntry[]>) {
    this.#blocks = blocks;
  }

  /** The current entry; undefined at the end. */
  get entry(): LevelEntry | undefined {
    return this.#block[this.#at];
  }

  isBefore(other: EntrySource): boolean {
    if (this.entry === undefined || other.entry === undefined) return other.entry === undefined;
    return compareEntries(this.entry, other.entry) < 0;
  }

  /** Moves to the next entry. Returns false if the current block is exhausted. */
  advanceInBlock(): boolean {
    return ++this.#at < this.#block.length;
  }

  /** Moves to the first entry of the next block that is not empty. */
  async advance(): Promise<void> {
    this.#at = 0;
    do {
      const next: IteratorResult<readonly LevelEntry[], unknown> = await this.#blocks.next();
      this.#block = next.done === true ? [] : next.value;
      if (next.done === true) return;
    } while (this.#block.length === 0);
  }

  async close(): Promise<void> {
    await this.#blocks.return(undefined);
  }
}

/** Orders entries by key, and then from newest to oldest. */
function compareEntries(left: LevelEntry, right: LevelEntry): number {
  return compareBytes(left.key, right.key) || right.sequence - left.sequence;
}

async function* blockOf(entries: readonly LevelEntry[]): AsyncGenerator<readonly LevelEntry[]> {
  yield await Promise.resolve(entries);
}

async function* blocksOfTable(
  disk: Disk,
  path: string,
  onDamage: OnDamage,
): AsyncGenerator<readonly LevelEntry[]> {
  const file = await disk.open(path, 'read');
  try {
    yield* tableBlocks(file, onDamage);
  } finally {
    await file.close();
  }
}

/**
 * Decodes a write batch from the log. The header is a u64 sequence number of the first entry and a u32 entry count. Each entry is a u8 type
 * (1 put, 0 delete), the key and, for a put, the value.
 */
function entriesOfBatch(record: Uint8Array): LevelEntry[] {
  const cursor = new LittleCursor(record);
  let sequence = cursor.little(8);
  const entries: LevelEntry[] = [];
  for (let left = cursor.little(4); left > 0; left--) {
    const isValue = cursor.little(1) === 1;
    const key = cursor.text();
    entries.push({ key, sequence: sequence++, value: isValue ? cursor.text() : undefined });
  }
  return entries;
}

interface LevelFiles {
  /** The tables, sorted by their smallest keys. */
  readonly tables: { readonly path: string; readonly smallest: Uint8Array }[];
  readonly logs: readonly string[];
}

/** Lists the live tables and logs by replaying the `MANIFEST`, which is itself a log of changes. */
async function listFiles(disk: Disk, folder: string): Promise<LevelFiles> {
  const names = (await disk.list(folder)).map(({ name }) => name);
  const current = await disk.open(`${folder}/${currentFileName}`, 'read');
  const text = new Uint8Array(await current.size());
  await current.read(text, 0);
  await current.close();
  const manifest = new TextDecoder().decode(text).trim();
  if (!names.includes(manifest))
    throw unreadable(folder, `${currentFileName} refers to a manifest file that does not exist`);
  const file = await disk.open(`${folder}/${manifest}`, 'read');
  const list = new TableList();
  try {
    const refuse: OnDamage = ({ reason }) => {
      throw unreadable(folder, `${manifest}: ${reason}`);
    };
    for await (const change of logRecords(file, refuse)) list.apply(new LittleCursor(change));
  } finally {
    await file.close();
  }
  const tables = Array.from(list.tables, ([number, smallest]) => {
    const name = names.find((each) => /\.(ldb|sst)$/.test(each) && Number.parseInt(each, 10) === number);
    if (name === undefined) throw unreadable(folder, `table ${number} is missing`);
    return { path: `${folder}/${name}`, smallest };
  });
  const logs = names.filter((name) => name.endsWith('.log') && Number.parseInt(name, 10) >= list.firstLog);
  return {
    tables: tables.toSorted((left, right) => compareBytes(left.smallest, right.smallest)),
    logs: logs.map((name) => `${folder}/${name}`),
  };
}

/** The live tables (table number to smallest key), and the number of the first log that has not yet been flushed to a table. */
class TableList {
  readonly tables = new Map<number, Uint8Array>();
  firstLog = 0;

  /** Applies one change, a list of tagged fields (`db/version_edit.cc`). */
  apply(change: LittleCursor): void {
    const added = new Map<number, Uint8Array>();
    while (!change.isAtEnd) {
      const tag = change.varint();
      if (tag === 1) change.text();
      else if (tag === 2) this.firstLog = change.varint();
      else if (tag === 5) {
        change.varint();
        change.text();
      } else if (tag === 6) {
        change.varint();
        this.tables.delete(change.varint());
      } else if (tag === 7) {
        change.varint();
        const number = change.varint();
        change.varint();
        added.set(number, levelEntry(change.text(), change.bytes).key);
        change.text();
      } else {
        // The other tags each hold one varint that is not needed here: the next file number, the last sequence number or the previous log
        // number.
        change.varint();
      }
    }
    // Apply additions last, because a table that moves to another level is both removed and added in the same change.
    for (const [number, smallest] of added) this.tables.set(number, smallest);
  }
}

function unreadable(folder: string, reason: string): StoreError {
  return new StoreError(
    'LOG_CORRUPT',
    `the database in ${folder} can't be read: ${reason}. Restore it from a backup, or move the whole data ` +
      'directory away and start empty: this node is then rebuilt from the other replicas.',
  );
}
