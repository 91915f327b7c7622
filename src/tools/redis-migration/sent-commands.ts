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
import type { Call, ImportEntry } from '../import-keys.ts';
import { KeyRefused } from '../retrying-client.ts';
import { DatabaseClients } from './database-clients.ts';
import type { HeldExpiries } from './held-expiries.ts';
import { InputEnds, type PulledBytes } from './pulled-bytes.ts';
import { replayedWords } from './replayed-words.ts';
import { ConnectionLost, type RedisClient, type RedisServer } from './redis-client.ts';
import { commandIn, RedisError, type RedisReply, type Word } from './resp.ts';
import { shownKeyOf, storeKeyOf, type RedisKey } from './store-keys.ts';

const giveUpAfterMsDefault = 60_000;
const pauseMs = 500;
/** Transient errors: the command had no effect, and a retry may succeed. */
const passing = /^(?:BUSY|TRYAGAIN|NOT_READY|LOADING)\b/;
/**
 * Commands that are not sent, because they change no data or are handled in this file. `XIDMPRECORD` and `XCFGSET` only configure the
 * deduplication of stream entries.
 */
const passedOver = new Set(['multi', 'exec', 'ping', 'publish', 'replconf', 'xidmprecord', 'xcfgset']);

/** The key to show in error messages about a command. */
function keyIn(words: readonly Buffer[]): Buffer {
  try {
    const [key] = extractKeys(lookupCommand(words), words);
    if (key !== undefined) return key;
  } catch {
    // mini-dynamo does not know the command, so fall back to its first argument.
  }
  return words[1] ?? Buffer.alloc(0);
}

/** Reads the next command; undefined if it is truncated. */
async function nextCommand(bytes: PulledBytes): Promise<readonly Buffer[] | undefined> {
  try {
    return await bytes.read(commandIn);
  } catch (error) {
    if (error instanceof InputEnds) return undefined;
    if (!(error instanceof RangeError)) throw error;
    throw new CommandFailure(`The input is corrupt after byte ${bytes.position}: ${error.message}.`, {
      cause: error,
    });
  }
}

/** An import entry that fails with `reason`, to report that the end of the input is unreadable. */
export function entryLeftOut(number: number, reason: string): ImportEntry {
  return {
    number,
    bytes: 0,
    name: () => 'The end of the input',
    read: () => {
      throw new StoreError('BAD_REQUEST', reason);
    },
  };
}

export class CommandSender implements Disposable {
  readonly #clients: DatabaseClients;

  readonly #giveUpAfterMs: number;

  constructor(node: RedisServer, giveUpAfterMs = giveUpAfterMsDefault) {
    this.#clients = new DatabaseClients(node);
    this.#giveUpAfterMs = giveUpAfterMs;
  }

  [Symbol.dispose](): void {
    this.#clients[Symbol.dispose]();
  }

  /**
   * Sets a string value. Concurrent calls are pipelined, which is several times faster than HTTP. Throws `KeyRefused` on an error reply.
   */
  async set({ database, key }: RedisKey, value: Uint8Array, expiresAtMs: number): Promise<void> {
    const expiry = expiresAtMs === 0 ? [] : ['PXAT', String(expiresAtMs)];
    await this.repeatable(database, 'SET', key, value, ...expiry);
  }

  /** Runs an idempotent command, and retries it if the outcome is unknown. Throws `KeyRefused` on an error reply that is not transient. */
  async repeatable(database: number, ...words: readonly Word[]): Promise<RedisReply> {
    return await this.#run(words, { database, isRepeatable: true });
  }

  /**
   * Yields the commands as import entries, numbered starting at `from`. As in Redis, a truncated final command or a transaction without
   * `EXEC` is dropped. A final entry then reports the truncation.
   */
  async *entriesOf(bytes: PulledBytes, from: number, expiries: HeldExpiries): AsyncGenerator<ImportEntry> {
    let [database, number] = [0, from];
    /** The entries of the current transaction, buffered until its `EXEC`. */
    let held: ImportEntry[] | undefined;
    while (!(await bytes.isAtEnd())) {
      const words = await nextCommand(bytes);
      if (words === undefined) {
        yield entryLeftOut(
          number,
          `truncated in the middle of a command${held === undefined ? '' : ' of a transaction'}`,
        );
        return;
      }
      const name = toKeyword(words[0]);
      if (name === 'select') database = Number(words[1]);
      if (name === 'multi') held = [];
      if (name === 'exec' && held !== undefined) {
        yield* held;
        held = undefined;
      }
      if (name === '' || name === 'select' || passedOver.has(name)) continue;
      for (const known of replayedWords(words)) {
        const entry = this.#entryOf(expiries.ofCommand(known, database), {
          name: toKeyword(known[0]),
          database,
          number: number++,
        });
        if (held === undefined) yield entry;
        else held.push(entry);
      }
    }
    if (held !== undefined) yield entryLeftOut(number, 'truncated in the middle of a transaction');
  }

  #entryOf(
    words: readonly Buffer[],
    { name, database, number }: { readonly name: string; readonly database: number; readonly number: number },
  ): ImportEntry {
    return {
      number,
      bytes: words.reduce((sum, word) => sum + word.length, 0),
      name: () => `${name.toUpperCase()} ${shownKeyOf({ database, key: keyIn(words) })}`,
      read: () => this.#callOf(words, database),
    };
  }

  #callOf(words: readonly Buffer[], database: number): Call {
    try {
      const command = lookupCommand(words);
      const [first, ...others] = extractKeys(command, words).map((key) => storeKeyOf({ database, key }));
      const isRepeatable = command.isIdempotent?.(words) === true;
      return {
        key: others.length === 0 ? first : undefined,
        run: async () => void (await this.#run(words, { database, isRepeatable })),
      };
    } catch (error) {
      if (error instanceof CommandError) throw new StoreError('BAD_REQUEST', error.message);
      throw error;
    }
  }

  async #run(
    words: readonly Word[],
    { database, isRepeatable }: { readonly database: number; readonly isRepeatable: boolean },
  ): Promise<RedisReply> {
    for (const endMs = performance.now() + this.#giveUpAfterMs; ;) {
      const reply = await this.#call(words, database);
      if (!(reply instanceof Error)) return reply;
      const isUnknown = reply instanceof ConnectionLost || reply.message.startsWith('UNKNOWN');
      if (isUnknown && !isRepeatable)
        throw new KeyRefused(`the command may or may not have been executed: ${reply.message}`);
      if (!isUnknown && !passing.test(reply.message)) throw new KeyRefused(reply.message);
      // Fail the whole import, since the problem lies with the node or the cluster, not with this command.
      if (performance.now() > endMs) throw new CommandFailure(reply.message);
      await sleep(pauseMs);
    }
  }

  async #call(words: readonly Word[], database: number): Promise<RedisReply | ConnectionLost> {
    let client: RedisClient | undefined;
    try {
      client = await this.#clients.in(database);
      return await client.call(...words);
    } catch (error) {
      if (!(error instanceof ConnectionLost)) throw error;
      return client === undefined ? new RedisError(`NOT_READY ${error.message}`) : error;
    }
  }
}
