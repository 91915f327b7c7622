/**
 * Reads a Redis server that is in production use, and keeps a list of what the server would not tell.
 *
 * It uses one connection, and after each batch rests for as long as the batch took. `SCAN`, `TYPE` and `MEMORY USAGE` leave a key's idle
 * time alone. Any other read of a key would protect it from eviction, so callers send one only if `canReadValues`.
 */

import { CommandFailure } from '../../../program/command-failure.ts';
import type { LongTask } from '../../long-task.ts';
import { isClusterEnabled } from '../cluster-shard.ts';
import type { RedisClient } from '../redis-client.ts';
import { RedisError, type Arg, type RedisReply } from '../resp.ts';
import type { RedisKey } from '../store-keys.ts';

/** The number of keys or elements in a batch. Redis serves it in well under a millisecond, unless the values are large. */
export const batchSize = 100;

export interface Pacing {
  readonly task: LongTask;
  readonly sleep: (ms: number) => Promise<unknown>;
}

export interface TypedKey extends RedisKey {
  readonly key: Buffer;
  /** The reply to `TYPE`; undefined if the server refused it. */
  readonly type: string | undefined;
}

export class PacedReader {
  /** What could not be read, each with its first reason. */
  readonly unread = new Map<string, string>();
  /** Whether the connection is in `NO-TOUCH` mode, which needs Redis 7.2. */
  readonly canReadValues: boolean;
  /** Whether every scan so far has listed all keys. */
  hasListedAll = true;
  readonly #client: RedisClient;
  readonly #pacing: Pacing;
  #database = 0;
  #restedAtMs = performance.now();

  private constructor(client: RedisClient, pacing: Pacing, noTouchReply: RedisReply) {
    this.#client = client;
    this.#pacing = pacing;
    this.canReadValues = noTouchReply === 'OK';
  }

  static async open(client: RedisClient, pacing: Pacing): Promise<PacedReader> {
    // Otherwise a Redis Cluster replica redirects every read. If it refuses, the redirects are listed as unread.
    if (isClusterEnabled(String(await client.call('INFO', 'cluster')))) await client.call('READONLY');
    return new PacedReader(client, pacing, await client.call('CLIENT', 'NO-TOUCH', 'ON'));
  }

  /** Sends a command. If the server refuses it, notes `subject` as unread, and returns undefined. */
  async read(subject: string, ...args: readonly Arg[]): Promise<Exclude<RedisReply, RedisError> | undefined> {
    const reply = await this.#client.call(...args);
    if (!(reply instanceof RedisError)) return reply;
    if (!this.unread.has(subject)) this.unread.set(subject, reply.message);
    return undefined;
  }

  /** Ends a batch. Throws `CommandFailure` after Ctrl+C. */
  async rest(): Promise<void> {
    if (this.#pacing.task.isInterrupted)
      throw new CommandFailure('Interrupted before all keys were checked.');
    await this.#pacing.sleep(Math.ceil(performance.now() - this.#restedAtMs));
    this.#restedAtMs = performance.now();
  }

  /** Lists keys in batches. A batch's database stays selected until the next batch is requested. A key may appear twice. */
  async *scan(databases: readonly number[]): AsyncGenerator<readonly TypedKey[]> {
    for (const database of databases) {
      const subject = `the keys of database ${database}`;
      if (database !== this.#database && (await this.read(subject, 'SELECT', String(database))) === 'OK')
        this.#database = database;
      if (database === this.#database) {
        for await (const names of this.readPages(subject, ['SCAN']))
          yield await this.#readTypes(names.filter((name) => Buffer.isBuffer(name)));
      }
      if (this.unread.has(subject)) this.hasListedAll = false;
    }
  }

  /** The pages of a command of the `SCAN` family. `command` has the arguments before the cursor. */
  async *readPages(subject: string, command: readonly Arg[]): AsyncGenerator<readonly RedisReply[]> {
    let cursor = '0';
    do {
      const [next, page] = toList(await this.read(subject, ...command, cursor, 'COUNT', String(batchSize)));
      yield toList(page);
      await this.rest();
      cursor = String(next ?? 0);
    } while (cursor !== '0');
  }

  async #readTypes(names: readonly Buffer[]): Promise<readonly TypedKey[]> {
    const types = await Promise.all(names.map((key) => this.read('the types of some keys', 'TYPE', key)));
    return names
      .map((key, index) => ({ database: this.#database, key, type: types[index]?.toString() }))
      .filter(({ type }) => type !== 'none');
  }
}

/** The elements of an array reply; empty for any other. */
export function toList(reply: RedisReply | undefined): readonly RedisReply[] {
  return Array.isArray(reply) ? (reply as readonly RedisReply[]) : [];
}
