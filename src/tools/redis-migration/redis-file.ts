/**
 * Imports the persistence files of Redis and Valkey: an RDB snapshot (`dump.rdb`), or an append-only file (`appendonly.aof`) with or
 * without an RDB preamble. An `appendonlydir` folder holds the snapshot and the commands in separate files (append-only-folder.ts).
 */

import { CommandFailure } from '../../program/command-failure.ts';
import type { ImportEntry } from '../import-keys.ts';
import type { Chunks } from '../written-lines.ts';
import type { HeldExpiries } from './held-expiries.ts';
import { PulledBytes } from './pulled-bytes.ts';
import { endMarkBytes } from './replication.ts';
import { entryLeftOut, type CommandSender } from './sent-commands.ts';
import { snapshotEntries, UnknownValue, type SnapshotEntry, type SnapshotLibrary } from './snapshot.ts';
import { shownKeyOf, versionOfEntry } from './store-keys.ts';

/** Error messages identify a function library by the first line of its code, truncated to this length. */
const nameBytesMax = 200;

/** Whether a file that begins with these bytes is an RDB snapshot or a file of commands. */
export function isOfRedis(start: Uint8Array): boolean {
  return /^(?:RED|VAL|\*\d|#TS)/.test(Buffer.from(start).toString('latin1'));
}

interface RedisFileOptions {
  readonly sender: CommandSender;
  /** The expiries that are deferred until the end of the import. All passes over a file share this object. */
  readonly expiries: HeldExpiries;
}

/**
 * Yields the import entries of a file. If the end of the file is unreadable, an entry reports that as an error. The last entry applies the
 * expiries that were deferred during the import.
 */
export async function* entriesOfRedis(
  chunks: Chunks,
  options: RedisFileOptions,
): AsyncGenerator<ImportEntry> {
  let number = 0;
  let damage: CommandFailure | undefined;
  try {
    for await (const entry of entriesIn(new PulledBytes(chunks), options)) {
      number = Math.max(number, entry.number);
      yield entry;
    }
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    damage = error;
  }
  const { sender, expiries } = options;
  if (!expiries.isEmpty) {
    const run = (): Promise<void> => expiries.release((...words) => sender.repeatable(...words));
    // If the input is corrupt, reuse the last entry number. With a new number, resuming the import from an intact copy of the file would
    // skip an entry.
    if (damage === undefined) number++;
    yield {
      number,
      bytes: 0,
      name: () => 'Applying the deferred expiries',
      read: () => ({ key: undefined, run }),
    };
  }
  if (damage !== undefined) throw damage;
}

async function* entriesIn(
  bytes: PulledBytes,
  { sender, expiries }: RedisFileOptions,
): AsyncGenerator<ImportEntry> {
  let number = 1;
  let start = await startOf(bytes);
  const isSnapshot = start === 'snapshot';
  try {
    for (; start === 'snapshot'; start = await startOf(bytes)) {
      for await (const entry of snapshotEntries(bytes, (key, atMs) => expiries.ofSnapshotField(key, atMs)))
        yield 'code' in entry
          ? entryOfLibrary(entry, number++, sender)
          : entryOfImport(
              { ...entry, expiresAtMs: expiries.ofSnapshot(entry, entry.expiresAtMs) },
              number++,
              sender,
            );
    }
  } catch (error) {
    if (!(error instanceof UnknownValue)) throw error;
    yield entryLeftOut(number, error.message);
    return;
  }
  if (start === 'commands' || !isSnapshot) yield* sender.entriesOf(bytes, number, expiries);
  else if (start === 'other') {
    const from = bytes.position;
    while (!(await bytes.isAtEnd()))
      await bytes.read((reader) => reader.take(reader.bytes.length - reader.offset));
    const left = bytes.position - from;
    // A snapshot from a diskless sync is followed by an EOF marker, which is not an error.
    if (left !== endMarkBytes)
      yield entryLeftOut(
        number,
        `${left} bytes after the snapshot were skipped because they are not commands`,
      );
  }
}

async function startOf(bytes: PulledBytes): Promise<'snapshot' | 'commands' | 'other' | 'end'> {
  if (await bytes.isAtEnd()) return 'end';
  const start = await bytes.read((reader) =>
    String.fromCharCode(reader.bytes[reader.offset] ?? reader.byte()),
  );
  return /[RV]/.test(start) ? 'snapshot' : /[*#]/.test(start) ? 'commands' : 'other';
}

function entryOfLibrary({ code }: SnapshotLibrary, number: number, sender: CommandSender): ImportEntry {
  return {
    number,
    bytes: code.length,
    name: () => `Function library ${code.toString('latin1', 0, nameBytesMax).replace(/[\r\n][^]*/, '')}`,
    read: () => ({
      key: undefined,
      run: async () => void (await sender.repeatable(0, 'FUNCTION', 'LOAD', 'REPLACE', code)),
    }),
  };
}

export function entryOfImport(entry: SnapshotEntry, number: number, sender: CommandSender): ImportEntry {
  return {
    number,
    bytes: 'stored' in entry ? entry.stored.value.length : 0,
    name: () => shownKeyOf(entry),
    read: () => {
      const version = versionOfEntry(entry);
      const { key, value, contentType, expiresAtMs = 0 } = version;
      const hasExpired = expiresAtMs !== 0 && expiresAtMs <= Date.now();
      if (contentType !== '' || value === undefined || hasExpired) return version;
      return { key, run: () => sender.set(entry, value, expiresAtMs) };
    },
  };
}
