/**
 * Replays an append-only file, or any file of Redis commands, against a node. Commands on the same key run in file order. The commands
 * of a transaction run one by one.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { StoreError } from '../../core/errors.ts';
import { commandOf } from '../../frontends/redis/command-table.ts';
import { keysOf } from '../../frontends/redis/command.ts';
import { optionOf } from '../../frontends/redis/command-words.ts';
import { CommandError } from '../../frontends/redis/reply.ts';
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
/** Commands to skip: they change no data, or are handled here. The last two only serve the deduplication of stream producers. */
const passedOver = new Set(['multi', 'exec', 'ping', 'publish', 'replconf', 'xidmprecord', 'xcfgset']);

/** The key by which messages identify a command. */
function keyIn(words: readonly Buffer[]): Buffer {
  try {
    const [key] = keysOf(commandOf(words), words);
    if (key !== undefined) return key;
  } catch {
    // The command is unknown here.
  }
  return words[1] ?? Buffer.alloc(0);
}

/** The next command; undefined if the input ends within it. */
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

/** An entry that reports the unreadable end of an input. */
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

  /** Sets a string. Concurrent calls are pipelined, which is several times faster than HTTP. Throws `KeyRefused`. */
  async set({ database, key }: RedisKey, value: Uint8Array, expiresAtMs: number): Promise<void> {
    const expiry = expiresAtMs === 0 ? [] : ['PXAT', String(expiresAtMs)];
    await this.repeatable(database, 'SET', key, value, ...expiry);
  }

  /** Runs an idempotent command. Throws `KeyRefused`. */
  async repeatable(database: number, ...words: readonly Word[]): Promise<RedisReply> {
    return await this.#run(words, { database, isRepeatable: true });
  }

  /**
   * Yields the commands as import entries, numbered from `from`. Like Redis, it drops a truncated final command and a transaction
   * without `EXEC`; a last entry then reports the truncation.
   */
  async *entriesOf(bytes: PulledBytes, from: number, expiries: HeldExpiries): AsyncGenerator<ImportEntry> {
    let [database, number] = [0, from];
    /** The entries of a transaction that is being read. */
    let held: ImportEntry[] | undefined;
    while (!(await bytes.isAtEnd())) {
      const words = await nextCommand(bytes);
      if (words === undefined) {
        yield entryLeftOut(
          number,
          `it is cut off within a command${held === undefined ? '' : ' of a transaction'}`,
        );
        return;
      }
      const name = optionOf(words[0]);
      if (name === 'select') database = Number(words[1]);
      if (name === 'multi') held = [];
      if (name === 'exec' && held !== undefined) {
        yield* held;
        held = undefined;
      }
      if (name === '' || name === 'select' || passedOver.has(name)) continue;
      for (const known of replayedWords(words)) {
        const entry = this.#entryOf(expiries.ofCommand(known, database), {
          name: optionOf(known[0]),
          database,
          number: number++,
        });
        if (held === undefined) yield entry;
        else held.push(entry);
      }
    }
    if (held !== undefined) yield entryLeftOut(number, 'it is cut off within a transaction');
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
      const command = commandOf(words);
      const [first, ...others] = keysOf(command, words).map((key) => storeKeyOf({ database, key }));
      const isRepeatable = command.isRepeatable?.(words) === true;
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
      if (isUnknown && !isRepeatable) throw new KeyRefused(`its outcome is unknown: ${reply.message}`);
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
