/**
 * Sends Redis commands to a node, and replays an append-only file (AOF). Commands on the same key run in file order. The commands of an
 * AOF's transaction run individually, not atomically. Plain files of commands are in plain-commands.ts.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { StoreError } from '../../core/errors.ts';
import { lookupCommand } from '../../redis/server/table/command-table.ts';
import { extractKeys } from '../../redis/command/command.ts';
import { toKeyword } from '../../redis/command/command-args.ts';
import { CommandError } from '../../redis/protocol/reply.ts';
import { adviseOnCertificate } from '../../program/api-client/tls-advice.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import type { ExecutableEntry, ImportEntry } from '../import-keys.ts';
import { KeyRefusedError } from '../retrying-client.ts';
import { DatabaseClients } from './database-clients.ts';
import { findDestination, type DeferredExpiries } from './deferred-expiries.ts';
import { removeGuard } from './guarded-write.ts';
import { TruncatedInputError, type IncrementalReader } from './incremental-reader.ts';
import type { SnapshotEntry } from './rdb-reader.ts';
import { rewriteForReplay } from './rewrite-for-replay.ts';
import { ConnectionLostError, type RedisClient, type RedisServer } from './redis-client.ts';
import { readCommand, RedisError, type RedisReply, type Arg } from './resp.ts';
import { formatKey, isStorable, toValidStoredKey, type RedisKey } from './store-keys.ts';

const retryTimeoutMsDefault = 60_000;
const retryDelayMs = 500;
/** Transient errors: the command had no effect, and a retry may succeed. */
export const transientErrorPattern = /^(?:BUSY|TRYAGAIN|NOT_READY|LOADING)\b/;
/**
 * Commands of an AOF that are not sent, because they change no data or are handled in this file. `XIDMPRECORD` and `XCFGSET` only configure the
 * deduplication of stream entries.
 */
const skippedCommands = new Set([
  'multi',
  'exec',
  'discard',
  'ping',
  'publish',
  'replconf',
  'xidmprecord',
  'xcfgset',
]);

export interface FileCommand {
  readonly database: number;
  readonly args: readonly Buffer[];
  /** Whether the file has not selected a database yet. */
  readonly precedesSelect?: boolean;
}

/** A command as a file has it. */
export interface SourceCommand {
  /** Undefined if the command is truncated. */
  readonly args: readonly Buffer[] | undefined;
  /** The line number, in a text file. */
  readonly line?: number;
}

export interface RedisEntry extends ImportEntry {
  /** The entry's command. An entry of a snapshot has a command that replaces the same library, or the same key without its value. */
  readonly command?: FileCommand;
  readonly isFromSnapshot?: boolean;
  /** The key and value, if the entry is a key of a snapshot. */
  readonly snapshotEntry?: SnapshotEntry;
}

/** The keys of a command; none if mini-dynamo does not know the command. */
export function findKeys(args: readonly Buffer[]): readonly Buffer[] {
  try {
    return extractKeys(lookupCommand(args), args);
  } catch (error) {
    if (error instanceof CommandError) return [];
    throw error;
  }
}

/** The keys of a command with their databases. The destination of `RENAME`, `MOVE` or `COPY` comes last. */
export function listCommandKeys({ database, args }: FileCommand): readonly RedisKey[] {
  const source = { database, key: args[1] ?? Buffer.alloc(0) };
  const destination = findDestination(args, source);
  return destination === undefined ? findKeys(args).map((key) => ({ database, key })) : [source, destination];
}

/** The library of a `FUNCTION LOAD`. */
export function findLoadedLibrary(
  args: readonly Buffer[],
): { readonly name: string; readonly code: string } | undefined {
  if (toKeyword(args[0]) !== 'function' || toKeyword(args[1]) !== 'load') return undefined;
  const code = String(args.at(-1));
  const name = /^#!.*\bname=(\w+)/.exec(code)?.[1];
  return name === undefined ? undefined : { name, code };
}

/** The stored keys by which a command is ordered among other entries. Empty if it may access other keys too, and so must run alone. */
export function findOrderingKeys({ database, args }: FileCommand): readonly Buffer[] {
  if (/^(?:move|copy|sort|eval|evalsha|fcall|watch)$/.test(toKeyword(args[0]))) return [];
  const keys = findKeys(args).map((key) => ({ database, key }));
  return keys.every(isStorable) ? keys.map(toValidStoredKey) : [];
}

/** The name of a command in messages, with its key. It never includes a password. */
export function nameCommand({ database, args }: FileCommand): string {
  const name = toKeyword(args[0]).toUpperCase();
  const key = /^(?:AUTH|HELLO)$/.test(name) ? undefined : (findKeys(args)[0] ?? args[1]);
  return key === undefined ? name : `${name} ${formatKey({ database, key })}`;
}

/** Yields the commands of an input in the Redis protocol. Throws `CommandFailure` if it is corrupt. */
export async function* readRespCommands(input: IncrementalReader): AsyncGenerator<SourceCommand> {
  while (!(await input.isAtEnd())) yield { args: await nextCommand(input) };
}

/** Reads the next command; undefined if it is truncated. */
async function nextCommand(input: IncrementalReader): Promise<readonly Buffer[] | undefined> {
  try {
    return removeGuard(await input.read(readCommand));
  } catch (error) {
    if (error instanceof TruncatedInputError) return undefined;
    if (!(error instanceof RangeError)) throw error;
    throw new CommandFailure(`The input is corrupt after byte ${input.position}: ${error.message}.`, {
      cause: error,
    });
  }
}

/** An import entry that fails with `reason`, to report that the end of the input is unreadable. */
export function unreadableEntry(number: number, reason: string): ImportEntry {
  return {
    number,
    bytes: 0,
    name: () => 'The end of the input',
    parse: () => {
      throw new StoreError('BAD_REQUEST', reason);
    },
  };
}

interface RetryPolicy {
  readonly retryTimeoutMs?: number;
  /** Whether an idempotent command that finds no quorum is retried, as it is by default. Otherwise its key is refused. */
  readonly waitsForQuorum?: boolean;
}

export class CommandSender implements Disposable {
  readonly #node: RedisServer;
  readonly #clients: DatabaseClients;
  readonly #policy: Required<RetryPolicy>;
  readonly #sendersByLogin = new Map<string, CommandSender>();

  constructor(
    node: RedisServer,
    { retryTimeoutMs = retryTimeoutMsDefault, waitsForQuorum = true }: RetryPolicy = {},
  ) {
    this.#node = node;
    this.#clients = new DatabaseClients(node);
    this.#policy = { retryTimeoutMs, waitsForQuorum };
  }

  [Symbol.dispose](): void {
    this.#clients[Symbol.dispose]();
    for (const sender of this.#sendersByLogin.values()) sender[Symbol.dispose]();
  }

  /** Returns a sender that acts as another user, and is disposed with this one. Throws `KeyRefusedError` if the login is refused. */
  async logIn(login: RedisServer['login']): Promise<CommandSender> {
    const id = JSON.stringify(login);
    const sender = this.#sendersByLogin.get(id) ?? new CommandSender({ ...this.#node, login }, this.#policy);
    this.#sendersByLogin.set(id, sender);
    try {
      await sender.runIdempotent(0, 'PING');
      return sender;
    } catch (error) {
      throw error instanceof UsageFailure ? new KeyRefusedError(error.message) : error;
    }
  }

  /** Runs a valid command. Throws `KeyRefusedError` on an error reply, or if the outcome is unknown and the command is not idempotent. */
  async run({ database, args }: FileCommand): Promise<void> {
    const isIdempotent = lookupCommand(args).isIdempotent?.(args) === true;
    await this.callWithRetries((client) => client.callWith(args), { database, isIdempotent });
  }

  /**
   * Sets a string value. Concurrent calls are pipelined, which is several times faster than HTTP. Throws `KeyRefusedError` on an error reply.
   */
  async set({ database, key }: RedisKey, value: Uint8Array, expiresAtMs: number): Promise<void> {
    const expiry = expiresAtMs === 0 ? [] : ['PXAT', String(expiresAtMs)];
    await this.runIdempotent(database, 'SET', key, value, ...expiry);
  }

  /** Runs an idempotent command, and retries it if the outcome is unknown. Throws `KeyRefusedError` on an error reply that is not transient. */
  async runIdempotent(database: number, ...args: readonly Arg[]): Promise<RedisReply> {
    return await this.callWithRetries((client) => client.callWith(args), { database, isIdempotent: true });
  }

  /**
   * Yields the commands of an AOF as import entries, numbered starting at `from`. As in Redis, a truncated final command or a transaction without
   * `EXEC` is dropped. A final entry then reports the truncation. `restrict` may skip a command, or change its database.
   */
  async *readEntries(
    commands: AsyncIterable<SourceCommand>,
    {
      from,
      expiries,
      restrict,
    }: {
      readonly from: number;
      readonly expiries: DeferredExpiries;
      readonly restrict: (command: FileCommand) => FileCommand | undefined;
    },
  ): AsyncGenerator<RedisEntry> {
    let [database, number, precedesSelect] = [0, from, true];
    /** The entries of the current transaction, buffered until its `EXEC`. */
    let transactionEntries: RedisEntry[] | undefined;
    for await (const { args } of commands) {
      if (args === undefined) {
        yield unreadableEntry(
          number,
          `truncated in the middle of a command${transactionEntries === undefined ? '' : ' of a transaction'}`,
        );
        return;
      }
      const name = toKeyword(args[0]);
      if (name === 'select') [database, precedesSelect] = [Number(args[1]), false];
      // A nested `MULTI` follows a transaction that a crash cut off.
      if (name === 'multi') transactionEntries = [];
      if (name === 'discard') transactionEntries = undefined;
      if (name === 'exec' && transactionEntries !== undefined) {
        yield* transactionEntries;
        transactionEntries = undefined;
      }
      if (name === '' || name === 'select' || skippedCommands.has(name)) continue;
      for (const rewritten of rewriteForReplay(args)) {
        const command = restrict({ database, args: rewritten, precedesSelect });
        if (command === undefined) continue;
        const entry = this.#toEntry(
          { ...command, args: expiries.rewriteCommand(command.args, command.database) },
          number++,
        );
        if (transactionEntries === undefined) yield entry;
        else transactionEntries.push(entry);
      }
    }
    if (transactionEntries !== undefined)
      yield unreadableEntry(number, 'truncated in the middle of a transaction');
  }

  #toEntry(command: FileCommand, number: number): RedisEntry {
    return {
      number,
      command,
      bytes: command.args.reduce((sum, arg) => sum + arg.length, 0),
      name: () => nameCommand(command),
      parse: () => this.#toExecutable(command),
    };
  }

  #toExecutable(command: FileCommand): ExecutableEntry {
    const { database, args } = command;
    try {
      for (const key of extractKeys(lookupCommand(args), args)) toValidStoredKey({ database, key });
      const [key, ...otherKeys] = findOrderingKeys(command);
      return { key, otherKeys, run: () => this.run(command) };
    } catch (error) {
      if (error instanceof CommandError) throw new StoreError('BAD_REQUEST', error.message);
      throw error;
    }
  }

  /** Repeats `call` after a transient error. Throws `KeyRefusedError` on another error reply, and `CommandFailure` if the node stays unavailable. */
  async callWithRetries(
    call: (client: RedisClient) => Promise<RedisReply>,
    { database, isIdempotent }: { readonly database: number; readonly isIdempotent: boolean },
  ): Promise<RedisReply> {
    for (const deadlineMs = performance.now() + this.#policy.retryTimeoutMs; ;) {
      const reply = await this.#callOnce(call, database);
      if (!(reply instanceof Error)) return reply;
      const isOutcomeUnknown = reply instanceof ConnectionLostError || reply.message.startsWith('UNKNOWN');
      if (isOutcomeUnknown && !isIdempotent)
        throw new KeyRefusedError(`the command may or may not have been executed: ${reply.message}`);
      const isRepeatable =
        isIdempotent && this.#policy.waitsForQuorum && reply.message.startsWith('NOQUORUM');
      if (!isOutcomeUnknown && !isRepeatable && !transientErrorPattern.test(reply.message))
        throw new KeyRefusedError(reply.message);
      // Fail the whole import, since the problem lies with the node or the cluster, not with this command.
      if (performance.now() > deadlineMs) throw new CommandFailure(reply.message);
      await sleep(retryDelayMs);
    }
  }

  async #callOnce(
    call: (client: RedisClient) => Promise<RedisReply>,
    database: number,
  ): Promise<RedisReply | ConnectionLostError> {
    let client: RedisClient | undefined;
    try {
      client = await this.#clients.get(database);
      return await call(client);
    } catch (error) {
      if (!(error instanceof ConnectionLostError)) throw error;
      // No retry cures a rejected certificate.
      if (error.cause instanceof Error && adviseOnCertificate(error.cause, this.#node.address) !== undefined)
        throw new CommandFailure(error.message, { cause: error });
      return client === undefined ? new RedisError(`NOT_READY ${error.message}`) : error;
    }
  }
}
