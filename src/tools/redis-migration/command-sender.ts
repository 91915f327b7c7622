/**
 * Replays an append-only file, or any file of Redis commands, against a node. Commands on the same key run in file order. The commands of a
 * transaction run individually, not atomically.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { StoreError } from '../../core/errors.ts';
import { lookupCommand } from '../../frontends/redis/command/command-table.ts';
import { extractKeys } from '../../frontends/redis/command/command.ts';
import { toKeyword } from '../../frontends/redis/command/command-args.ts';
import { CommandError } from '../../frontends/redis/protocol/reply.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import type { ExecutableEntry, ImportEntry } from '../import-keys.ts';
import { KeyRefusedError } from '../retrying-client.ts';
import { DatabaseClients } from './database-clients.ts';
import type { DeferredExpiries } from './deferred-expiries.ts';
import { TruncatedInputError, type IncrementalReader } from './incremental-reader.ts';
import { rewriteForReplay } from './rewrite-for-replay.ts';
import { ConnectionLostError, type RedisClient, type RedisServer } from './redis-client.ts';
import { readCommand, RedisError, type RedisReply, type Arg } from './resp.ts';
import { formatKey, toValidStoredKey, type RedisKey } from './store-keys.ts';

const retryTimeoutMsDefault = 60_000;
const retryDelayMs = 500;
/** Transient errors: the command had no effect, and a retry may succeed. */
const transientErrorPattern = /^(?:BUSY|TRYAGAIN|NOT_READY|LOADING)\b/;
/**
 * Commands that are not sent, because they change no data or are handled in this file. `XIDMPRECORD` and `XCFGSET` only configure the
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
  /** The entry's command. An entry of a snapshot has a command that replaces the same key or library, without the value. */
  readonly command?: FileCommand;
  readonly isFromSnapshot?: boolean;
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

/** Yields the commands of an input in the Redis protocol. Throws `CommandFailure` if it is corrupt. */
export async function* readRespCommands(input: IncrementalReader): AsyncGenerator<SourceCommand> {
  while (!(await input.isAtEnd())) yield { args: await nextCommand(input) };
}

/** Reads the next command; undefined if it is truncated. */
async function nextCommand(input: IncrementalReader): Promise<readonly Buffer[] | undefined> {
  try {
    return await input.read(readCommand);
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

export class CommandSender implements Disposable {
  readonly #clients: DatabaseClients;

  readonly #retryTimeoutMs: number;

  constructor(node: RedisServer, retryTimeoutMs = retryTimeoutMsDefault) {
    this.#clients = new DatabaseClients(node);
    this.#retryTimeoutMs = retryTimeoutMs;
  }

  [Symbol.dispose](): void {
    this.#clients[Symbol.dispose]();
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
    return await this.#callWithRetries(args, { database, isIdempotent: true });
  }

  /**
   * Yields the commands as import entries, numbered starting at `from`. As in Redis, a truncated final command or a transaction without
   * `EXEC` is dropped. A final entry then reports the truncation.
   */
  async *readEntries(
    commands: AsyncIterable<SourceCommand>,
    from: number,
    expiries: DeferredExpiries,
  ): AsyncGenerator<RedisEntry> {
    let [database, number, precedesSelect] = [0, from, true];
    /** The entries of the current transaction, buffered until its `EXEC`. */
    let transactionEntries: RedisEntry[] | undefined;
    /** What `DISCARD` restores, since it also drops a `SELECT`. */
    let beforeTransaction = { database, precedesSelect };
    for await (const { args, line } of commands) {
      if (args === undefined) {
        yield unreadableEntry(
          number,
          `truncated in the middle of a command${transactionEntries === undefined ? '' : ' of a transaction'}`,
        );
        return;
      }
      const name = toKeyword(args[0]);
      if (name === 'select') [database, precedesSelect] = [Number(args[1]), false];
      if (name === 'multi') {
        // In a text file, a nested `MULTI` is ignored, as by Redis. In an AOF, it follows a transaction that a crash cut off.
        if (line !== undefined && transactionEntries !== undefined) continue;
        [transactionEntries, beforeTransaction] = [[], { database, precedesSelect }];
      }
      if (name === 'discard' && transactionEntries !== undefined) {
        ({ database, precedesSelect } = beforeTransaction);
        transactionEntries = undefined;
      }
      if (name === 'exec' && transactionEntries !== undefined) {
        yield* transactionEntries;
        transactionEntries = undefined;
      }
      if (name === '' || name === 'select' || skippedCommands.has(name)) continue;
      for (const rewritten of rewriteForReplay(args)) {
        const command = { database, args: expiries.rewriteCommand(rewritten, database), precedesSelect };
        const entry = this.#toEntry(command, {
          name: toKeyword(rewritten[0]),
          number: number++,
          place: line === undefined ? '' : `Line ${line}: `,
        });
        if (transactionEntries === undefined) yield entry;
        else transactionEntries.push(entry);
      }
    }
    if (transactionEntries !== undefined)
      yield unreadableEntry(number, 'truncated in the middle of a transaction');
  }

  #toEntry(
    command: FileCommand,
    { name, number, place }: { readonly name: string; readonly number: number; readonly place: string },
  ): RedisEntry {
    const { database, args } = command;
    return {
      number,
      command,
      bytes: args.reduce((sum, arg) => sum + arg.length, 0),
      name: () =>
        `${place}${name.toUpperCase()} ${formatKey({ database, key: findKeys(args)[0] ?? args[1] ?? Buffer.alloc(0) })}`,
      parse: () => this.#toExecutable(args, database),
    };
  }

  #toExecutable(args: readonly Buffer[], database: number): ExecutableEntry {
    try {
      const command = lookupCommand(args);
      const [first, ...others] = extractKeys(command, args).map((key) => toValidStoredKey({ database, key }));
      const isIdempotent = command.isIdempotent?.(args) === true;
      return {
        key: others.length === 0 ? first : undefined,
        run: async () => void (await this.#callWithRetries(args, { database, isIdempotent })),
      };
    } catch (error) {
      if (error instanceof CommandError) throw new StoreError('BAD_REQUEST', error.message);
      throw error;
    }
  }

  async #callWithRetries(
    args: readonly Arg[],
    { database, isIdempotent }: { readonly database: number; readonly isIdempotent: boolean },
  ): Promise<RedisReply> {
    for (const deadlineMs = performance.now() + this.#retryTimeoutMs; ;) {
      const reply = await this.#callOnce(args, database);
      if (!(reply instanceof Error)) return reply;
      const isOutcomeUnknown = reply instanceof ConnectionLostError || reply.message.startsWith('UNKNOWN');
      if (isOutcomeUnknown && !isIdempotent)
        throw new KeyRefusedError(`the command may or may not have been executed: ${reply.message}`);
      if (!isOutcomeUnknown && !transientErrorPattern.test(reply.message))
        throw new KeyRefusedError(reply.message);
      // Fail the whole import, since the problem lies with the node or the cluster, not with this command.
      if (performance.now() > deadlineMs) throw new CommandFailure(reply.message);
      await sleep(retryDelayMs);
    }
  }

  async #callOnce(args: readonly Arg[], database: number): Promise<RedisReply | ConnectionLostError> {
    let client: RedisClient | undefined;
    try {
      client = await this.#clients.get(database);
      return await client.callWith(args);
    } catch (error) {
      if (!(error instanceof ConnectionLostError)) throw error;
      return client === undefined ? new RedisError(`NOT_READY ${error.message}`) : error;
    }
  }
}
