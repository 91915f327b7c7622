/** An application that keeps sending random writes to a Redis server, or to a Redis Cluster, whose redirects it follows. */

import { setTimeout as sleep } from 'node:timers/promises';

import { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import { RedisClient } from '../../../src/tools/redis-migration/redis-client.ts';
import { RedisError, type RedisReply } from '../../../src/tools/redis-migration/resp.ts';
import { until } from '../wait.ts';

/**
 * `@` stands for the hash tag of the write, `#` for a digit, and `;` separates commands. A key is written rarely, because a later copy would
 * hide a change that was missed.
 */
const writes = [
  'SET @text# #',
  'SET @text# # EX 10000',
  'SET @brief# # PX 5',
  'APPEND @text# #',
  'INCRBY @count# #',
  'MSET @text# # @count# #',
  'DEL @text# @list# @hash# @set# @rank#',
  'RENAME @text# @text#',
  'EXPIRE @list# 10000',
  'PERSIST @text#',
  'RPUSH @list# # #',
  'LMOVE @list# @list# LEFT RIGHT',
  'HSET @hash# f# #',
  'HEXPIRE @hash# 10000 FIELDS 1 f#',
  'SADD @set# # #',
  'SPOP @set#',
  'SORT @set# STORE @list#',
  'ZADD @rank# # m#',
  'ZUNIONSTORE @rank# 2 @rank# @rank#',
  'XADD @log# * f #',
  'MULTI;INCR @count#;SADD @set# #;EXEC',
  "EVAL redis.call('INCR',KEYS[1])redis.call('RPUSH',KEYS[2],#) 2 @count# @list#",
];
const writesAcrossDatabases = ['MOVE @text# #', 'COPY @hash# @hash# DB # REPLACE'];

/** The hash tags of all keys. */
export const hashTags = Array.from({ length: 8 }, (_, index) => `{t${index}}`);

export class RandomWriter implements AsyncDisposable {
  /** The databases to write in. With one, the replication stream has no further `SELECT`. */
  databases: readonly number[];
  readonly #port: number;
  readonly #random: SimRandom;
  readonly #clients = new Map<number, RedisClient>();
  readonly #task: Promise<void>;
  #writeCount = 0;
  #isStopped = false;

  constructor({
    port,
    seed,
    database,
  }: {
    readonly port: number;
    readonly seed: number;
    readonly database: number;
  }) {
    [this.#port, this.#random, this.databases] = [port, new SimRandom(seed), [database]];
    this.#task = this.#run();
  }

  /** Resolves once the server has accepted a few hundred more writes. */
  async writeMore(): Promise<void> {
    const count = this.#writeCount + 200;
    await until(() => this.#writeCount >= count, 'the server accepts no writes');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#task;
    for (const client of this.#clients.values()) client[Symbol.dispose]();
  }

  async #run(): Promise<void> {
    const random = this.#random;
    while (!this.#isStopped) {
      const lines = random
        .pick(this.databases.length === 1 ? writes : [...writes, ...writesAcrossDatabases])
        .replaceAll('@', random.pick(hashTags))
        .replaceAll('#', () => String(random.below(6)))
        .split(';');
      const replies = await this.#send(this.#port, [`SELECT ${random.pick(this.databases)}`, ...lines]);
      if (!replies.some((reply) => reply instanceof RedisError)) this.#writeCount++;
      await sleep(2);
    }
  }

  async #send(port: number, lines: readonly string[]): Promise<readonly RedisReply[]> {
    const client =
      this.#clients.get(port) ?? (await RedisClient.connect({ address: { host: '127.0.0.1', port } }));
    this.#clients.set(port, client);
    const replies = await Promise.all(lines.map((line) => client.callWith(line.split(' '))));
    const error = replies.find((reply) => reply instanceof RedisError);
    const [, kind, otherPort] = /^(MOVED|ASK) .*:(\d+)$/.exec(error?.message ?? '') ?? [];
    if (kind === undefined) return replies;
    return await this.#send(Number(otherPort), [kind === 'ASK' ? 'ASKING' : 'PING', ...lines.slice(1)]);
  }
}
