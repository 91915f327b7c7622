/**
 * Decides which entries of an append-only file (AOF) to replay. Redis loads an AOF into an empty server, whereas the cluster may hold other
 * data. So a flush is never sent: the entries that it would have deleted are skipped instead. A file whose replay would give another result
 * than it does in Redis is refused before the first write.
 *
 * Skipped entries keep their numbers, so an import can resume at any entry. A plain file of commands is sent as it is.
 *
 * Redis writes `SELECT` before the first command on keys. A plain file that does the same cannot be told from an AOF by its content, so its
 * flushes are sent only if its name or the user says that it is plain.
 */

import { toKeyword, type Args } from '../../redis/command/command-args.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import {
  findLoadedLibrary,
  listCommandKeys,
  type CommandSender,
  type RedisEntry,
  type FileCommand,
} from './command-sender.ts';
import { findDestinationDatabaseIndex } from './deferred-expiries.ts';
import { findExistingKeys } from './import-collisions.ts';
import { encodeKeyId, formatKeyId, type RedisKey } from './store-keys.ts';

/** What a flush can empty: one database, all databases, the function libraries or the script cache. */
type Scope = number | 'databases' | 'function' | 'script';

/** Reads the file again from its beginning. */
type ReadEntries = () => AsyncIterable<RedisEntry>;

/**
 * - `aof`: its name or its beginning proves that Redis wrote it.
 * - `likely-aof`: it has the form of an AOF.
 * - `plain`: a file of commands.
 */
type InputKind = 'aof' | 'likely-aof' | 'plain';

interface InputDescription {
  /** The file name; empty for the standard input. */
  readonly name: string;
  readonly isFolder: boolean;
  /** Whether the user says that the input is a plain file of commands. */
  readonly isPlain: boolean;
}

export class ReplayPlan {
  /** For each scope, the entry number of its last flush. */
  readonly #lastFlushes = new Map<Scope, number>();
  #kind: InputKind;
  /** An incremental file continues a base file. */
  readonly #isIncremental: boolean;
  #hasCommands = false;

  /** `head` is the beginning of the input. Throws `UsageFailure` if a persistence file is said to be plain. */
  constructor(head: Buffer, input: InputDescription) {
    this.#kind = classify(head.toString('latin1', 0, replayHeadBytes), input);
    this.#isIncremental = !input.isFolder && input.name.includes('.incr.aof');
  }

  /** Whether the input is a plain file of commands. If not, `scan` must read the input before `select` does, and may still find it plain. */
  get isPlain(): boolean {
    return this.#kind === 'plain';
  }

  /** Whether Redis has certainly written the input. One that only looks like an AOF may be the output of `export --format resp`. */
  get isFromRedis(): boolean {
    return this.#kind === 'aof';
  }

  get hasFlushes(): boolean {
    return this.#lastFlushes.size > 0;
  }

  /** Reads the whole file, and finds its flushes. Throws `CommandFailure` if the file is corrupt. */
  async scan(entries: AsyncIterable<RedisEntry>): Promise<void> {
    for await (const { number, command, isFromSnapshot } of entries) {
      if (command === undefined || isFromSnapshot === true) continue;
      // A rewritten AOF loads its function libraries before the first `SELECT`.
      if (this.#kind !== 'aof' && command.precedesSelect === true && !isLibraryLoad(command.args))
        this.#kind = 'plain';
      if (this.#kind === 'plain') continue;
      this.#hasCommands = true;
      if (!isFlush(command.args)) continue;
      if (this.#isIncremental && scopeOf(command) !== 'script')
        throw this.#refusal('it flushes data of its base file');
      this.#lastFlushes.set(scopeOf(command), number);
    }
  }

  /** Throws `CommandFailure` if the replay would differ from a load by Redis. Call it after `scan`, and before the first write. */
  async verify(read: ReadEntries, sender: CommandSender): Promise<void> {
    if (!this.#hasCommands || this.#kind === 'plain') return;
    const existing = await findExistingKeys(this.#listModifiedKeys(read(), sender), sender);
    if (existing.size === 0) return;
    const conflict = await findKeyConflict(this.select(read()), existing);
    if (conflict !== undefined) throw this.#refusal(conflict);
  }

  /** Yields the entries to replay. Throws `CommandFailure` at a flush that was not checked, as in a file that has grown since `scan`. */
  async *select(entries: AsyncIterable<RedisEntry>): AsyncGenerator<RedisEntry> {
    for await (const entry of entries) {
      const { command, number, isFromSnapshot } = entry;
      if (command !== undefined && this.#kind !== 'plain') {
        if (this.hasFlushes && this.#isFlushed(scopeOf(command), number)) continue;
        if (isFromSnapshot !== true && (isFlush(command.args) || affectsOtherData(command.args)))
          throw new CommandFailure(
            `${entry.name()} was not sent, because it would affect the cluster's other data.`,
          );
      }
      yield entry;
    }
  }

  /** Yields the keys whose previous values matter to the replay. Throws `CommandFailure` at a command that cannot be replayed anyway. */
  async *#listModifiedKeys(
    entries: AsyncIterable<RedisEntry>,
    sender: CommandSender,
  ): AsyncGenerator<RedisKey> {
    for await (const { number, command, name } of entries) {
      if (command === undefined) continue;
      const [isFlushed, ...others] = scopesOf(command).map((scope) => this.#isFlushed(scope, number));
      if (others.some((other) => other !== isFlushed))
        throw this.#refusal(`${name()} involves two databases, of which one is flushed later`);
      if (isFlushed === true) continue;
      if (affectsOtherData(command.args))
        throw this.#refusal(`${name()} would affect the cluster's other data`);
      if (overwrites(command.args)) continue;
      const library = findModifiedLibrary(command.args);
      if (library !== undefined && (await hasLibrary(library, sender)))
        throw this.#refusal(`its function library ${library} already exists in the cluster`);
      yield* listCommandKeys(command);
    }
  }

  #refusal(reason: string): CommandFailure {
    const subject =
      this.#kind === 'aof' ? 'The append-only file' : 'The input looks like an append-only file, and';
    return new CommandFailure(
      `${subject} cannot be replayed: ${reason}. Nothing was written.\n` +
        `Import ${this.#isIncremental ? 'the whole folder, or ' : ''}an RDB snapshot instead: load the file into Redis, and run SAVE.` +
        (this.#kind === 'aof'
          ? ''
          : '\nIf it is a plain file of commands, --plain sends them as they are, including flushes.'),
    );
  }

  #isFlushed(scope: Scope, number: number): boolean {
    if (typeof scope === 'number' && this.#isFlushed('databases', number)) return true;
    return number <= (this.#lastFlushes.get(scope) ?? 0);
  }
}

/** The commands with which an AOF without a preamble can begin. Redis may put the first `SELECT` inside a transaction. */
const aofHeadPattern = /^\*\d\r\n\$\d\r\n(?:SELECT|MULTI|FUNCTION)/;
/** The number of bytes at the beginning of the input that `ReplayPlan` examines. */
export const replayHeadBytes = '*3\r\n$8\r\nFUNCTION'.length;

function classify(head: string, { name, isFolder, isPlain }: InputDescription): InputKind {
  if (isFolder || /\.aof\b|^appendonly/i.test(name) || !head.startsWith('*')) {
    if (isPlain)
      throw new UsageFailure('--plain is for files of commands, but this is a persistence file of Redis.');
    return 'aof';
  }
  if (isPlain || !aofHeadPattern.test(head)) return 'plain';
  return /\.(?:resp|redis|txt)(?:\.gz)?$/i.test(name) ? 'plain' : 'likely-aof';
}

/** A key may exist in the cluster if the file first replaces it and does not finally delete it, since a snapshot would replace it too. */
async function findKeyConflict(
  entries: AsyncIterable<RedisEntry>,
  existing: ReadonlyMap<string, RedisKey>,
): Promise<string | undefined> {
  const isDeletedById = new Map<string, boolean>();
  for await (const { command } of entries) {
    if (command === undefined) continue;
    const name = toKeyword(command.args[0]);
    const deletes = /^(?:del|unlink|getdel)$/.test(name);
    for (const [index, id] of listCommandKeys(command).map(encodeKeyId).entries()) {
      if (!existing.has(id)) continue;
      if (!isDeletedById.has(id) && !deletes && !overwrites(command.args))
        return `it modifies ${formatKeyId(id)}, which already exists in the cluster`;
      isDeletedById.set(id, deletes || (index === 0 && /^(?:rename|renamenx|move)$/.test(name)));
    }
  }
  for (const [id, isDeleted] of isDeletedById)
    if (isDeleted) return `it deletes ${formatKeyId(id)}, which already exists in the cluster`;
  return undefined;
}

/** The library of `FUNCTION DELETE`, or of `FUNCTION LOAD` without `REPLACE`. */
function findModifiedLibrary(args: Args): string | undefined {
  if (toKeyword(args[0]) !== 'function') return undefined;
  if (toKeyword(args[1]) === 'delete') return String(args[2]);
  return toKeyword(args[2]) === 'replace' ? undefined : findLoadedLibrary(args)?.name;
}

async function hasLibrary(pattern: string, sender: CommandSender): Promise<boolean> {
  const libraries = await sender.runIdempotent(0, 'FUNCTION', 'LIST', 'LIBRARYNAME', pattern);
  return Array.isArray(libraries) && libraries.length > 0;
}

function isLibraryLoad(args: Args): boolean {
  return toKeyword(args[0]) === 'function' && toKeyword(args[1]) === 'load';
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
  const index = toKeyword(args[0]) === 'swapdb' ? 2 : findDestinationDatabaseIndex(args);
  return index === undefined ? [scopeOf(command)] : [scopeOf(command), Number(args[index])];
}
