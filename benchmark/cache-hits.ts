/**
 * Compares the hit rate of a mini-dynamo cache with a Redis server that uses `allkeys-lru` and has space for the same number of keys.
 *
 * Both receive the same requests, in the same order and at the same rate. Each request reads a key, and writes it on a miss. Key popularity
 * follows Zipf's law. The first third of the requests warms the caches and is not measured.
 *
 *   node benchmark/cache-hits.ts [--keys 50000] [--room 5000] [--requests 180000] [--rate 1500]
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { Redis } from 'ioredis';

import { callRouteOrUndefined } from '../src/program/api-client/typed-request.ts';
import { ZipfKeys } from '../src/sim/clients/zipf-keys.ts';
import { SimRandom } from '../src/sim/kernel/sim-random.ts';
import { startRedis } from './redis-process.ts';
import { ProcessRegistry } from './server-process.ts';
import { redisClient, startStore } from './suite/store-cluster.ts';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '50000' },
    room: { type: 'string', default: '5000' },
    requests: { type: 'string', default: '180000' },
    rate: { type: 'string', default: '1500' },
  },
});
const [keys, room, requests] = [Number(values.keys), Number(values.room), Number(values.requests)];
const rate = Number(values.rate);
const value = Buffer.alloc(1_000, 'x');
const keyOf = (index: number): string => `cache:${String(index).padStart(7, '0')}`;
const entryBytes = keyOf(0).length + value.length;
const tickMs = 10;

class Side {
  hits = 0;
  asked = 0;
  readonly name: string;
  readonly #client: Redis;

  constructor(name: string, client: Redis) {
    this.name = name;
    this.#client = client;
  }

  async ask(key: string, isCounted: boolean): Promise<void> {
    const found = await this.#client.getBuffer(key);
    if (isCounted) this.asked++;
    if (found === null) await this.#client.set(key, value);
    else if (isCounted) this.hits++;
  }

  get ratio(): number {
    return (100 * this.hits) / this.asked;
  }
}

/** Measures the memory that a Redis server uses when empty (`base`) and per key (`each`), in bytes. */
async function bytesPerKey(client: Redis): Promise<{ readonly base: number; readonly each: number }> {
  const used = async (): Promise<number> => {
    const [, bytes] = /used_memory:(\d+)/.exec(await client.info('memory')) ?? [];
    return Number(bytes);
  };
  const base = await used();
  await Promise.all(Array.from({ length: room }, (_, index) => client.set(keyOf(index), value)));
  const each = ((await used()) - base) / room;
  await client.flushall();
  return { base: await used(), each };
}

const started = new ProcessRegistry();
try {
  await main();
} finally {
  await started.stop();
}

async function main(): Promise<void> {
  const settings = { caches: { 'cache:': room * entryBytes } };
  const { cluster } = await started.start(() => startStore(3, settings));
  const [node] = cluster.nodes;
  const { urls } = await started.start(startRedis);
  if (node === undefined || urls[0] === undefined) throw new Error('nothing was started');
  const ours = redisClient(node, {});
  const theirs = new Redis(Number(urls[0].port), urls[0].hostname);
  const { base, each } = await bytesPerKey(theirs);
  await theirs.config('SET', 'maxmemory', String(Math.round(base + room * each)));
  await theirs.config('SET', 'maxmemory-policy', 'allkeys-lru');
  const sides = [new Side('mini-dynamo', ours), new Side('Redis', theirs)];
  const usedShare = async (): Promise<number | undefined> => {
    const [cache] = (await callRouteOrUndefined(node.address, 'GET /debug/persist'))?.caches ?? [];
    const used = cache?.used_bytes ?? undefined;
    return cache === undefined || used === undefined ? undefined : used / cache.bytes;
  };
  // A new cluster enables caches once its nodes are connected.
  while ((await usedShare()) === undefined) await sleep(100);
  const used: number[] = [];
  const watching = setInterval(() => void usedShare().then((share = 0) => used.push(share)), 1_000);
  await ask(sides);
  clearInterval(watching);
  for (const side of sides) print(`${side.name.padEnd(12)} ${side.ratio.toFixed(1)} % found`);
  print(`size: at most ${(100 * Math.max(...used)).toFixed(0)} % of what is allowed`);
  print(`keys in Redis: ${await theirs.dbsize()}, with room for ${room}`);
  ours.disconnect();
  theirs.disconnect();
}

/** Sends all requests at the configured rate, and waits for the replies. */
async function ask(sides: readonly Side[]): Promise<void> {
  const random = new SimRandom(1);
  const zipf = new ZipfKeys(keys, 1);
  const beganAtMs = performance.now();
  const underWay = new Set<Promise<unknown>>();
  for (let request = 0; request < requests;) {
    const due = Math.min(requests, Math.floor(((performance.now() - beganAtMs) * rate) / 1_000));
    for (; request < due; request++) {
      const key = keyOf(zipf.drawIndex(random));
      const isCounted = request >= requests / 3;
      for (const side of sides) {
        const asked: Promise<unknown> = side.ask(key, isCounted).finally(() => underWay.delete(asked));
        underWay.add(asked);
      }
    }
    await sleep(tickMs);
  }
  await Promise.all(underWay);
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
