/**
 * Imports the persistence files of Redis and Valkey: an RDB snapshot (`dump.rdb`), or an append-only file (`appendonly.aof`) with or
 * without an RDB preamble. An `appendonlydir` folder holds the snapshot and the commands in separate files (append-only-folder.ts).
 */

import { CommandFailure } from '../../program/command-failure.ts';
import type { Chunks } from '../line-reader.ts';
import type { DeferredExpiries } from './deferred-expiries.ts';
import { restrictCommand, restrictKey } from './import-scope.ts';
import { IncrementalReader } from './incremental-reader.ts';
import { KeyScope } from './key-scope.ts';
import { eofMarkerBytes } from './replication-client.ts';
import { readRespCommands, unreadableEntry, type CommandSender, type RedisEntry } from './command-sender.ts';
import {
  readSnapshot,
  UnknownValueTypeError,
  type FieldExpiryMapper,
  type SnapshotEntry,
  type SnapshotLibrary,
} from './rdb-reader.ts';
import { formatKey, toKeyVersion } from './store-keys.ts';

/** Error messages identify a function library by the first line of its code, truncated to this length. */
const nameBytesMax = 200;

const [setName, noValue] = [Buffer.from('SET'), Buffer.alloc(0)];
const loadLibraryArgs = ['FUNCTION', 'LOAD', 'REPLACE'].map((word) => Buffer.from(word));

/** Whether a file that begins with these bytes is an RDB snapshot or a file of commands. */
export function isRedisFile(head: Uint8Array): boolean {
  return /^(?:RED|VAL|\*\d|#TS)/.test(Buffer.from(head).toString('latin1'));
}

interface RedisFileOptions {
  readonly sender: CommandSender;
  /** The expiries that are deferred until the end of the import. All passes over a file share this object. */
  readonly expiries: DeferredExpiries;
  /** The keys to import; all by default. A scope has no function libraries. */
  readonly scope?: KeyScope;
  /** Reports skipped data that is not the value of a key. */
  readonly onWarning?: (message: string) => void;
}

/**
 * Yields the import entries of a file. If the end of the file is unreadable, an entry reports that as an error. The last entry applies the
 * expiries that were deferred during the import.
 */
export function readRedisFile(chunks: Chunks, options: RedisFileOptions): AsyncGenerator<RedisEntry> {
  return withDeferredExpiries(readEntries(new IncrementalReader(chunks), options), options);
}

async function* withDeferredExpiries(
  entries: AsyncIterable<RedisEntry>,
  options: RedisFileOptions,
): AsyncGenerator<RedisEntry> {
  let number = 0;
  let corruption: CommandFailure | undefined;
  try {
    for await (const entry of entries) {
      number = Math.max(number, entry.number);
      yield entry;
    }
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    corruption = error;
  }
  const { sender, expiries } = options;
  if (!expiries.isEmpty) {
    const run = (): Promise<void> => expiries.restore((...args) => sender.runIdempotent(...args));
    // If the input is corrupt, reuse the last entry number. With a new number, resuming the import from an intact copy of the file would
    // skip an entry.
    if (corruption === undefined) number++;
    yield {
      number,
      bytes: 0,
      name: () => 'Applying the deferred expiries',
      parse: () => ({ key: undefined, run }),
    };
  }
  if (corruption !== undefined) throw corruption;
}

async function* readEntries(
  input: IncrementalReader,
  { sender, expiries, scope = KeyScope.whole, onWarning }: RedisFileOptions,
): AsyncGenerator<RedisEntry> {
  let number = 1;
  let section = await peekSection(input);
  const isSnapshot = section === 'snapshot';
  const deferFieldExpiry: FieldExpiryMapper = (fileKey, atMs) => {
    const key = scope.toClusterKey(fileKey);
    return key === undefined ? atMs : expiries.deferFieldExpiry(key, atMs);
  };
  try {
    for (; section === 'snapshot'; section = await peekSection(input)) {
      for await (const fileEntry of readSnapshot(input, deferFieldExpiry, onWarning)) {
        if ('code' in fileEntry) {
          if (scope.isWhole) yield toLibraryEntry(fileEntry, number++, sender);
          else onWarning?.('The function libraries were skipped, because they belong to no scope.');
          continue;
        }
        const entry = restrictKey(fileEntry, scope);
        if (entry === undefined) continue;
        const expiresAtMs = expiries.deferKeyExpiry(entry, entry.expiresAtMs);
        yield toImportEntry({ ...entry, expiresAtMs }, number++, sender);
      }
    }
  } catch (error) {
    if (!(error instanceof UnknownValueTypeError)) throw error;
    yield unreadableEntry(number, error.message);
    return;
  }
  if (section === 'commands' || !isSnapshot)
    yield* sender.readEntries(readRespCommands(input), {
      from: number,
      expiries,
      restrict: (command) => restrictCommand(command, scope),
    });
  else if (section === 'other') {
    const trailerOffset = input.position;
    while (!(await input.isAtEnd()))
      await input.read((reader) => reader.take(reader.bytes.length - reader.offset));
    const trailingBytes = input.position - trailerOffset;
    // A snapshot from a diskless sync is followed by an EOF marker, which is not an error.
    if (trailingBytes !== eofMarkerBytes)
      yield unreadableEntry(
        number,
        `${trailingBytes} bytes after the snapshot were skipped because they are not commands`,
      );
  }
}

async function peekSection(input: IncrementalReader): Promise<'snapshot' | 'commands' | 'other' | 'end'> {
  if (await input.isAtEnd()) return 'end';
  const firstChar = await input.read((reader) =>
    String.fromCharCode(reader.bytes[reader.offset] ?? reader.byte()),
  );
  return /[RV]/.test(firstChar) ? 'snapshot' : /[*#]/.test(firstChar) ? 'commands' : 'other';
}

function toLibraryEntry({ code }: SnapshotLibrary, number: number, sender: CommandSender): RedisEntry {
  return {
    number,
    command: { database: 0, args: [...loadLibraryArgs, code] },
    isFromSnapshot: true,
    bytes: code.length,
    name: () => `Function library ${code.toString('latin1', 0, nameBytesMax).replace(/[\r\n][^]*/, '')}`,
    parse: () => ({
      key: undefined,
      run: async () => void (await sender.runIdempotent(0, 'FUNCTION', 'LOAD', 'REPLACE', code)),
    }),
  };
}

export function toImportEntry(entry: SnapshotEntry, number: number, sender: CommandSender): RedisEntry {
  return {
    number,
    command: { database: entry.database, args: [setName, entry.key, noValue] },
    isFromSnapshot: true,
    snapshotEntry: entry,
    bytes: 'stored' in entry ? entry.stored.value.length : 0,
    name: () => formatKey(entry),
    parse: () => {
      const version = toKeyVersion(entry);
      const { key, value, contentType, expiresAtMs = 0 } = version;
      const hasExpired = expiresAtMs !== 0 && expiresAtMs <= Date.now();
      if (contentType !== '' || value === undefined || hasExpired) return version;
      return { key, run: () => sender.set(entry, value, expiresAtMs) };
    },
  };
}
