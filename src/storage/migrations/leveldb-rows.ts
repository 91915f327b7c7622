/**
 * compat(0.1.0): reads the rows of a LevelDB database, and leaves its folder unchanged.
 *
 * Versions of a key may be spread over several tables and the write-ahead log. These sources are merged in key order, and the newest entry
 * of each key wins. The reader keeps the whole log in memory (up to 4 MiB), plus one block of each table whose key range includes the
 * current key.
 *
 * The package `classic-level` would add native code and eleven other packages to every installation.
 */

import { compareBytes } from '../../core/bytes/bytes.ts';
import { StoreError } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import { LittleEndianReader, readLogRecords, type CorruptionHandler } from './leveldb-log.ts';
import { decodeEntry, readTableBlocks, type LevelEntry } from './leveldb-table.ts';

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The file that names the current `MANIFEST` (the list of tables); a folder without this file holds no database. */
export const currentFileName = 'CURRENT';

/** Yields all rows of the database in `folder`, in key order. Throws `LOG_CORRUPT` if the database's list of files is unreadable. */
export async function* readRows(
  disk: Disk,
  folder: string,
  onCorruption: CorruptionHandler,
): AsyncGenerator<Row> {
  const { tables, logs } = await listFiles(disk, folder);
  const logEntries: LevelEntry[] = [];
  for (const path of logs) {
    const file = await disk.open(path, 'read');
    for await (const record of readLogRecords(file, onCorruption)) {
      for (const entry of decodeBatch(record)) logEntries.push(entry);
    }
    await file.close();
  }
  const cursors = [new EntryCursor(singleBlock(logEntries.sort(compareEntries)))];
  await cursors[0]?.nextBlock();
  let lastKey: Uint8Array | undefined;
  try {
    for (;;) {
      const smallestCursor = cursors.reduce(
        (best: EntryCursor | undefined, candidate) => (best && !candidate.isBefore(best) ? best : candidate),
        undefined,
      );
      const [table] = tables;
      const entry = smallestCursor?.entry;
      if (table !== undefined && (entry === undefined || compareBytes(table.smallestKey, entry.key) <= 0)) {
        tables.shift();
        const cursor = new EntryCursor(readTableFile(disk, table.path, onCorruption));
        cursors.push(cursor);
        await cursor.nextBlock();
        continue;
      }
      if (smallestCursor === undefined || entry === undefined) return;
      if (lastKey === undefined || compareBytes(lastKey, entry.key) !== 0) {
        lastKey = entry.key;
        if (entry.value !== undefined) yield { key: entry.key, value: entry.value };
      }
      if (!smallestCursor.advanceInBlock()) await smallestCursor.nextBlock();
      if (smallestCursor.entry === undefined) cursors.splice(cursors.indexOf(smallestCursor), 1);
    }
  } finally {
    for (const cursor of cursors) await cursor.close();
  }
}

/** A cursor over the sorted entries of the log or of one table. */
class EntryCursor {
  readonly #blocks: AsyncGenerator<readonly LevelEntry[]>;
  #block: readonly LevelEntry[] = [];
  #index = 0;

  constructor(blocks: AsyncGenerator<readonly LevelEntry[]>) {
    this.#blocks = blocks;
  }

  /** The current entry; undefined at the end. */
  get entry(): LevelEntry | undefined {
    return this.#block[this.#index];
  }

  isBefore(other: EntryCursor): boolean {
    if (this.entry === undefined || other.entry === undefined) return other.entry === undefined;
    return compareEntries(this.entry, other.entry) < 0;
  }

  /** Moves to the next entry. Returns false if the current block is exhausted. */
  advanceInBlock(): boolean {
    return ++this.#index < this.#block.length;
  }

  /** Moves to the first entry of the next block that is not empty. */
  async nextBlock(): Promise<void> {
    this.#index = 0;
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

async function* singleBlock(entries: readonly LevelEntry[]): AsyncGenerator<readonly LevelEntry[]> {
  yield await Promise.resolve(entries);
}

async function* readTableFile(
  disk: Disk,
  path: string,
  onCorruption: CorruptionHandler,
): AsyncGenerator<readonly LevelEntry[]> {
  const file = await disk.open(path, 'read');
  try {
    yield* readTableBlocks(file, onCorruption);
  } finally {
    await file.close();
  }
}

/**
 * Decodes a write batch from the log. The header is a u64 sequence number of the first entry and a u32 entry count. Each entry is a u8 type
 * (1 put, 0 delete), the key and, for a put, the value.
 */
function decodeBatch(record: Uint8Array): LevelEntry[] {
  const reader = new LittleEndianReader(record);
  let sequence = reader.uintLE(8);
  const entries: LevelEntry[] = [];
  for (let remaining = reader.uintLE(4); remaining > 0; remaining--) {
    const isPut = reader.uintLE(1) === 1;
    const key = reader.lengthPrefixed();
    entries.push({ key, sequence: sequence++, value: isPut ? reader.lengthPrefixed() : undefined });
  }
  return entries;
}

interface LevelFiles {
  /** The tables, sorted by their smallest keys. */
  readonly tables: { readonly path: string; readonly smallestKey: Uint8Array }[];
  readonly logs: readonly string[];
}

/** Lists the live tables and logs by replaying the `MANIFEST`, which is itself a log of changes. */
async function listFiles(disk: Disk, folder: string): Promise<LevelFiles> {
  const names = (await disk.list(folder)).map(({ name }) => name);
  const currentFile = await disk.open(`${folder}/${currentFileName}`, 'read');
  const bytes = new Uint8Array(await currentFile.size());
  await currentFile.read(bytes, 0);
  await currentFile.close();
  const manifestName = new TextDecoder().decode(bytes).trim();
  if (!names.includes(manifestName))
    throw corruptDatabaseError(folder, `${currentFileName} refers to a manifest file that does not exist`);
  const file = await disk.open(`${folder}/${manifestName}`, 'read');
  const tableList = new TableList();
  try {
    const failOnCorruption: CorruptionHandler = ({ reason }) => {
      throw corruptDatabaseError(folder, `${manifestName}: ${reason}`);
    };
    for await (const edit of readLogRecords(file, failOnCorruption))
      tableList.apply(new LittleEndianReader(edit));
  } finally {
    await file.close();
  }
  const tables = Array.from(tableList.tables, ([tableNumber, smallestKey]) => {
    const name = names.find(
      (candidate) => /\.(ldb|sst)$/.test(candidate) && Number.parseInt(candidate, 10) === tableNumber,
    );
    if (name === undefined) throw corruptDatabaseError(folder, `table ${tableNumber} is missing`);
    return { path: `${folder}/${name}`, smallestKey };
  });
  const logs = names.filter(
    (name) => name.endsWith('.log') && Number.parseInt(name, 10) >= tableList.firstLogNumber,
  );
  return {
    tables: tables.toSorted((left, right) => compareBytes(left.smallestKey, right.smallestKey)),
    logs: logs.map((name) => `${folder}/${name}`),
  };
}

/** The live tables (table number to smallest key), and the number of the first log that has not yet been flushed to a table. */
class TableList {
  readonly tables = new Map<number, Uint8Array>();
  firstLogNumber = 0;

  /** Applies one change, a list of tagged fields (`db/version_edit.cc`). */
  apply(edit: LittleEndianReader): void {
    const added = new Map<number, Uint8Array>();
    while (!edit.isAtEnd) {
      const tag = edit.varint();
      if (tag === 1) edit.lengthPrefixed();
      else if (tag === 2) this.firstLogNumber = edit.varint();
      else if (tag === 5) {
        edit.varint();
        edit.lengthPrefixed();
      } else if (tag === 6) {
        edit.varint();
        this.tables.delete(edit.varint());
      } else if (tag === 7) {
        edit.varint();
        const tableNumber = edit.varint();
        edit.varint();
        added.set(tableNumber, decodeEntry(edit.lengthPrefixed(), edit.bytes).key);
        edit.lengthPrefixed();
      } else {
        // The other tags each hold one varint that is not needed here: the next file number, the last sequence number or the previous log
        // number.
        edit.varint();
      }
    }
    // Apply additions last, because a table that moves to another level is both removed and added in the same change.
    for (const [tableNumber, smallestKey] of added) this.tables.set(tableNumber, smallestKey);
  }
}

function corruptDatabaseError(folder: string, reason: string): StoreError {
  return new StoreError(
    'LOG_CORRUPT',
    `the database in ${folder} can't be read: ${reason}. Restore it from a backup, or move the whole data ` +
      'directory away and start empty: this node is then rebuilt from the other replicas.',
  );
}
