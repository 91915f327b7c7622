/**
 * Decides which entries of an append-only file (AOF) to replay. Redis loads an AOF into an empty server, whereas the cluster may hold other
 * data. So a flush is never sent: the entries that it would have deleted are skipped instead. A file whose replay would give another result
 * than it does in Redis is refused before the first write.
 *
 * Skipped entries keep their numbers, so an import can resume at any entry. A plain file of commands is sent as it is.
 */

import { toKeyword, type Args } from '../../frontends/redis/command/command-args.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { forEachConcurrently } from '../retrying-client.ts';
import { findKeys, type CommandSender, type RedisEntry, type FileCommand } from './command-sender.ts';
import { findDestination } from './deferred-expiries.ts';
import { encodeKeyId, formatKeyId, isStorable, type RedisKey } from './store-keys.ts';

/** What a flush can empty: one database, all databases, the function libraries or the script cache. */
type Scope = number | 'databases' | 'function' | 'script';

/** Reads the file again from its beginning. */
type ReadEntries = () => AsyncIterable<RedisEntry>;

/** The number of distinct keys that are collected before the cluster is asked whether they exist. */
const keysPerBatch = 10_000;

export class ReplayPlan {
  /** For each scope, the entry number of its last flush. */
  readonly #lastFlushes = new Map<Scope, number>();
  /** Whether the input is certainly a persistence file. */
  readonly #isPersistenceFile: boolean;
  /** Every AOF without a preamble begins with `SELECT`, but so do some plain files of commands. */
  readonly #mayBePersistenceFile: boolean;
  /** An incremental file continues a base file, whose keys are expected to exist. */
  readonly #isIncremental: boolean;
  #hasCommands = false;

  /** `head` is the beginning of the input, and `name` is its file name, if it has one. */
  constructor(head: Buffer, { name, isFolder }: { readonly name: string; readonly isFolder: boolean }) {
    const text = head.toString('latin1', 0, replayHeadBytes);
    this.#isPersistenceFile = isFolder || /\.aof\b|^appendonly/i.test(name) || !text.startsWith('*');
    this.#mayBePersistenceFile = this.#isPersistenceFile || text.startsWith(selectHead);
    this.#isIncremental = !isFolder && name.includes('.incr.aof');
  }

  get hasFlushes(): boolean {
    return this.#lastFlushes.size > 0;
  }

  /** Reads the whole file, and finds its flushes. Throws `CommandFailure` if the file is corrupt. */
  async scan(entries: AsyncIterable<RedisEntry>): Promise<void> {
    for await (const { number, command, isFromSnapshot } of entries) {
      if (command === undefined || isFromSnapshot === true || !this.#mayBePersistenceFile) continue;
      this.#hasCommands = true;
      if (!isFlush(command.args)) continue;
      if (this.#isIncremental && scopeOf(command) !== 'script')
        throw refusal('it flushes data of its base file, so it needs the whole folder');
      this.#lastFlushes.set(scopeOf(command), number);
    }
  }

  /** Throws `CommandFailure` if the replay would differ from a load by Redis. Call it after `scan`, and before the first write. */
  async verify(read: ReadEntries, sender: CommandSender): Promise<void> {
    if (!this.#hasCommands) return;
    const expectsNewKeys = (this.#isPersistenceFile || this.hasFlushes) && !this.#isIncremental;
    const existingIds = new Set<string>();
    const batch = new Map<string, RedisKey>();
    const checkBatch = async (): Promise<void> => {
      await forEachConcurrently([...batch], async ([id, { database, key }]) => {
        if ((await sender.runIdempotent(database, 'EXISTS', key)) === 1) existingIds.add(id);
      });
      batch.clear();
    };
    for await (const { number, command, name } of read()) {
      if (command === undefined) continue;
      const [isFlushed, ...others] = scopesOf(command).map((scope) => this.#isFlushed(scope, number));
      if (others.some((other) => other !== isFlushed))
        throw refusal(`${name()} involves two databases, of which one is flushed later`);
      if (isFlushed === true) continue;
      if (affectsOtherData(command.args)) throw refusal(`${name()} would affect the cluster's other data`);
      if (!expectsNewKeys || overwrites(command.args)) continue;
      await refuseExistingLibrary(command.args, sender);
      for (const key of keysOf(command)) batch.set(encodeKeyId(key), key);
      if (batch.size >= keysPerBatch) await checkBatch();
    }
    await checkBatch();
    if (existingIds.size > 0) await refuseConflicts(this.select(read()), existingIds);
  }

  /** Yields the entries to replay. Throws `CommandFailure` at a flush that was not scanned, as on the standard input. */
  async *select(entries: AsyncIterable<RedisEntry>): AsyncGenerator<RedisEntry> {
    for await (const entry of entries) {
      const { command, number, isFromSnapshot } = entry;
      if (command !== undefined && this.#mayBePersistenceFile) {
        if (this.hasFlushes && this.#isFlushed(scopeOf(command), number)) continue;
        if (isFromSnapshot !== true && (isFlush(command.args) || affectsOtherData(command.args)))
          throw new CommandFailure(
            `${entry.name()} was not sent, because it would affect the cluster's other data. ` +
              'Pass the append-only file by name, so that it is checked first, or import an RDB snapshot.',
          );
      }
      yield entry;
    }
  }

  #isFlushed(scope: Scope, number: number): boolean {
    if (typeof scope === 'number' && this.#isFlushed('databases', number)) return true;
    return number <= (this.#lastFlushes.get(scope) ?? 0);
  }
}

const selectHead = '*2\r\n$6\r\nSELECT';
/** The number of bytes at the beginning of the input that `ReplayPlan` examines. */
export const replayHeadBytes = selectHead.length;

/** A key may exist in the cluster if the file first replaces it and does not finally delete it, since a snapshot would replace it too. */
async function refuseConflicts(
  entries: AsyncIterable<RedisEntry>,
  existingIds: ReadonlySet<string>,
): Promise<void> {
  const isDeletedById = new Map<string, boolean>();
  for await (const { command } of entries) {
    if (command === undefined) continue;
    const name = toKeyword(command.args[0]);
    const deletes = /^(?:del|unlink|getdel)$/.test(name);
    for (const [index, id] of keysOf(command).map(encodeKeyId).entries()) {
      if (!existingIds.has(id)) continue;
      if (!isDeletedById.has(id) && !deletes && !overwrites(command.args))
        throw refusal(`it modifies ${formatKeyId(id)}, which already exists in the cluster`);
      isDeletedById.set(id, deletes || (index === 0 && /^(?:rename|renamenx|move)$/.test(name)));
    }
  }
  for (const [id, isDeleted] of isDeletedById)
    if (isDeleted) throw refusal(`it deletes ${formatKeyId(id)}, which already exists in the cluster`);
}

/** Refuses `FUNCTION DELETE`, and `FUNCTION LOAD` without `REPLACE`, of a library that the cluster has. */
async function refuseExistingLibrary(args: Args, sender: CommandSender): Promise<void> {
  if (toKeyword(args[0]) !== 'function') return;
  const text = String(args[2]);
  const name = toKeyword(args[1]) === 'delete' ? text : /^#!.*\bname=(\w+)/.exec(text)?.[1];
  if (name === undefined) return;
  const libraries = await sender.runIdempotent(0, 'FUNCTION', 'LIST', 'LIBRARYNAME', name);
  if (Array.isArray(libraries) && libraries.length > 0)
    throw refusal(`its function library ${name} already exists in the cluster`);
}

function refusal(reason: string): CommandFailure {
  return new CommandFailure(
    `The append-only file cannot be replayed: ${reason}. Nothing was written.\n` +
      'Import an RDB snapshot instead: load the file into Redis, and run SAVE.',
  );
}

function isFlush(args: Args): boolean {
  const name = toKeyword(args[0]);
  return (
    /^flush(?:db|all)$/.test(name) || (/^(?:function|script)$/.test(name) && toKeyword(args[1]) === 'flush')
  );
}

/** Whether a command flushes or swaps data in a way that skipping entries cannot reproduce. Redis before 7 may log whole scripts. */
function affectsOtherData(args: Args): boolean {
  const name = toKeyword(args[0]);
  if (name === 'function') return toKeyword(args[1]) === 'restore' && toKeyword(args[3]) === 'flush';
  if (name === 'eval' || name === 'script')
    return /['"[](?:flushall|flushdb|swapdb)['"\]]/i.test(String(args[name === 'eval' ? 1 : 2]));
  return name === 'swapdb';
}

/** Whether the result of a command is independent of the previous values of its keys. */
function overwrites(args: Args): boolean {
  const name = toKeyword(args[0]);
  if (name === 'set') return args.slice(3).every((arg) => /^(?:[ep]x(?:at)?|\d+)$/i.test(String(arg)));
  if (name === 'restore') return args.slice(4).some((arg) => toKeyword(arg) === 'replace');
  return /^(?:mset|p?setex)$/.test(name);
}

function scopeOf({ database, args }: FileCommand): Scope {
  const name = toKeyword(args[0]);
  if (name === 'function' || name === 'script') return name;
  if (name === 'swapdb') return Number(args[1]);
  return name === 'flushall' ? 'databases' : database;
}

/** The scope of a command, followed by the second database that it changes, if any. */
function scopesOf(command: FileCommand): readonly Scope[] {
  const { args } = command;
  const other =
    toKeyword(args[0]) === 'swapdb' ? Number(args[2]) : sourceAndDestination(command)?.[1].database;
  return other === undefined ? [scopeOf(command)] : [scopeOf(command), other];
}

function keysOf(command: FileCommand): readonly RedisKey[] {
  const { database, args } = command;
  return (sourceAndDestination(command) ?? findKeys(args).map((key) => ({ database, key }))).filter(
    isStorable,
  );
}

function sourceAndDestination({ database, args }: FileCommand): [RedisKey, RedisKey] | undefined {
  const source = { database, key: args[1] ?? Buffer.alloc(0) };
  const destination = findDestination(args, source);
  return destination && [source, destination];
}
