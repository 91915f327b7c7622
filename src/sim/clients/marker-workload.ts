/**
 * Transactions and scripts that leave a unique mark in each of their keys, so that the marks show exactly which commands took effect
 * (`checkers/all-or-nothing.ts`). A mark is a hash field named after the transaction's id.
 */

import type { SimRandom } from '../kernel/sim-random.ts';
import { classifyReply, type MixedCluster } from './mixed-client.ts';
import type { MixedOperation } from './mixed-history.ts';

export interface MarkerTransaction {
  readonly id: number;
  readonly keys: readonly string[];
  readonly outcome: MixedOperation['outcome'];
}

/** The marks in some keys, as one atomic read saw them. */
export interface MarkerRead {
  readonly marks: ReadonlyMap<string, ReadonlySet<number>>;
  /** Whether the read began after the last fault, once the replicas had converged. */
  readonly isSettled: boolean;
}

/** Where `{}` defines key groups, transactions on the tagged keys alone share batches. */
const keyPools = [
  ['marks:{7}a', 'marks:{7}b', 'marks:{7}c'],
  ['marks:1', 'marks:2', 'marks:3', 'marks:{7}a'],
] as const;
const allKeys = [...new Set(keyPools.flat())];
/** Transactions are sent in bursts of up to this many, so that they meet in batches. */
const burstMax = 4;
/** A TTL needs a majority of the clocks, so setting one can fail in the middle of a transaction. It outlasts every run. */
const ttlSeconds = String(365 * 86_400);
const finalReadAttemptsMax = 10;
const finalReadRetryMicros = 300_000;

/** Ignores the errors of its commands, as far as a script can. */
const markScript = `for _, key in ipairs(KEYS) do
  pcall(redis.pcall, 'HSET', key, ARGV[1], 'x')
  redis.pcall('EXPIRE', key, ARGV[2])
end`;

/** Reads like the read-only transaction. If its text names a write command, it runs as an update that changes nothing. */
const readScript = `local marks = {}
for index, key in ipairs(KEYS) do marks[index] = redis.call('HKEYS', key) end
return marks`;
const readScripts = [undefined, readScript, `${readScript} -- 'HSET'`];

export class MarkerWorkload {
  readonly transactions: MarkerTransaction[] = [];
  readonly reads: MarkerRead[] = [];
  readonly #cluster: MixedCluster;
  #lastId = 0;

  constructor(cluster: MixedCluster) {
    this.#cluster = cluster;
  }

  /** Sends `burstCount` bursts of transactions at random times, each followed by a read. */
  async send(burstCount: number, durationMicros: number, random: SimRandom): Promise<void> {
    const sendBurst = async (): Promise<void> => {
      const [pool, count] = [random.pick(keyPools), random.between(1, burstMax)];
      await this.#cluster.sleep(random.below(durationMicros));
      await Promise.all(Array.from({ length: count }, () => this.#sendTransaction(pool, random)));
      await this.#read(pool, { isSettled: false });
    };
    await Promise.all(Array.from({ length: burstCount }, sendBurst));
  }

  /** Reads all keys after the last fault. Resolves to the keys that could not be read. */
  async readFinalState(): Promise<readonly string[]> {
    for (let attempt = 0; attempt < finalReadAttemptsMax; attempt++) {
      if (this.transactions.length === 0 || (await this.#read(allKeys, { isSettled: true }))) return [];
      await this.#cluster.sleep(finalReadRetryMicros);
    }
    return allKeys;
  }

  async #sendTransaction(pool: readonly string[], random: SimRandom): Promise<void> {
    const id = ++this.#lastId;
    const startIndex = random.below(pool.length);
    const keys = [...pool.slice(startIndex), ...pool.slice(0, startIndex)].slice(0, random.between(2, 3));
    const commands = keys.flatMap((key) => [
      ['HSET', key, String(id), 'x'],
      ['EXPIRE', key, ttlSeconds],
    ]);
    const reply = await this.#cluster.sendRedis(
      random.below(2) === 0
        ? [['MULTI'], ...commands, ['EXEC']]
        : [['EVAL', markScript, String(keys.length), ...keys, String(id), ttlSeconds]],
    );
    this.transactions.push({ id, keys, outcome: classifyReply(reply) });
  }

  async #read(keys: readonly string[], { isSettled }: Pick<MarkerRead, 'isSettled'>): Promise<boolean> {
    const script = isSettled ? undefined : readScripts[this.reads.length % readScripts.length];
    const reply = await this.#cluster.sendRedis(
      script === undefined
        ? [['MULTI'], ...keys.map((key) => ['HKEYS', key]), ['EXEC']]
        : [['EVAL', script, String(keys.length), ...keys]],
    );
    const lists: readonly unknown[] = Array.isArray(reply) ? reply : [];
    if (lists.length === 0 || !lists.every((list) => Array.isArray(list))) return false;
    const marks = new Map(keys.map((key, index) => [key, new Set(lists[index]?.map(Number))]));
    this.reads.push({ marks, isSettled });
    return true;
  }
}
