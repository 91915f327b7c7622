/**
 * Compares commands on a large collection with the same commands on a small one, and measures the memory per entry.
 *
 * Each round runs the load against a three-node cluster, first on the large collection and then on the small one. The result is the ratio
 * of the two throughputs. Memory is measured right after a restart, once with a third of the entries and once with all of them. Taking the
 * difference excludes garbage and fixed-size caches.
 *
 *   node benchmark/collections.ts [--entries 1000000] [--short 100] [--rounds 5] [--seconds 2] [--connections 50]
 *     [--json benchmark/report/collections.json]
 *
 * The JSON file is the source of the table in benchmark/README.md. To regenerate the table, run
 * `node test/docs/performance.test.ts --update`.
 */

import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import type { Redis } from 'ioredis';

import type { TemporaryCluster } from '../src/testing/temporary-cluster.ts';
import { decodeKeyHash, encodeNameKey } from '../src/core/btree/tree-keys.ts';
import type { CollectionResults } from './collection-results.ts';
import { ProcessRegistry } from './server-process.ts';
import { clusterPids, readResidentBytes } from './suite/process-stats.ts';
import { round, computeSpread } from './suite/spread.ts';
import { redisClient, startStore } from './suite/store-cluster.ts';

const { values } = parseArgs({
  options: {
    entries: { type: 'string', default: '1000000' },
    short: { type: 'string', default: '100' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '2' },
    connections: { type: 'string', default: '50' },
    json: { type: 'string' },
  },
});
const [long, short] = [Number(values.entries), Number(values.short)];

type Words = readonly [command: string, ...(string | number)[]];
const kinds = ['hash', 'zset', 'list'] as const;
type Kind = (typeof kinds)[number];

interface Load {
  readonly commands: readonly string[];
  readonly kind: Kind;
  /** The commands that each client sends, in order. */
  readonly requests: (key: string, entries: number) => readonly Words[];
}

const value = 'v'.repeat(10);
const anyOf = (entries: number): number => Math.floor(Math.random() * entries);

const loads: readonly Load[] = [
  {
    commands: ['HSET'],
    kind: 'hash',
    requests: (key, entries) => [['HSET', key, nameOf(anyOf(entries)), value]],
  },
  { commands: ['HGET'], kind: 'hash', requests: (key, entries) => [['HGET', key, nameOf(anyOf(entries))]] },
  {
    commands: ['ZADD'],
    kind: 'zset',
    requests: (key, entries) => [['ZADD', key, anyOf(entries), nameOf(anyOf(entries))]],
  },
  { commands: ['ZRANGE 0 9'], kind: 'zset', requests: (key) => [['ZRANGE', key, 0, 9]] },
  {
    commands: ['LPUSH', 'RPOP'],
    kind: 'list',
    requests: (key) => [
      ['LPUSH', key, value],
      ['RPOP', key],
    ],
  },
];

/** Entries per command while a collection is filled, and the number of such commands in flight. */
const [entriesAtOnce, fillsAtOnce] = [1_000, 4];
const [attemptsMax, retryPauseMs] = [20, 200];

function nameOf(index: number): string {
  return String(index).padStart(8, '0');
}

function keyOf(kind: Kind, entries: number): string {
  return `${kind}:${entries}`;
}

/** Adds entries in storage order, so that each command writes only a few pages. */
async function fill(
  client: Redis,
  { kind, size, names }: { readonly kind: Kind; readonly size: number; readonly names: readonly string[] },
): Promise<void> {
  const wordsOf = {
    hash: (name: string) => [name, value],
    zset: (name: string, index: number) => [index, name],
    list: () => [value],
  }[kind];
  const command = { hash: 'HSET', zset: 'ZADD', list: 'RPUSH' }[kind];
  let next = 0;
  const addSome = async (): Promise<void> => {
    while (next < names.length) {
      const start = next;
      next += entriesAtOnce;
      const added = names.slice(start, next).flatMap((name, index) => wordsOf(name, start + index));
      await answered(() => client.call(command, keyOf(kind, size), ...added));
    }
  };
  await Promise.all(Array.from({ length: fillsAtOnce }, addSome));
}

/** Retries a failed request, because a busy node may briefly reject requests. */
async function answered(send: () => Promise<unknown>): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    try {
      return void (await send());
    } catch (error) {
      if (attempts === attemptsMax) throw error;
      await sleep(retryPauseMs);
    }
  }
}

function namesInOrder(entries: number): readonly string[] {
  const hashes = Array.from({ length: entries }, (_, index) => {
    const name = nameOf(index);
    return { name, hash: decodeKeyHash(encodeNameKey(Buffer.from(name))) };
  });
  return hashes.sort((one, other) => one.hash - other.hash).map(({ name }) => name);
}

/** Runs the load for `--seconds`, and returns the throughput in requests per second. */
async function drive(clients: readonly Redis[], { kind, requests }: Load, entries: number): Promise<number> {
  const key = keyOf(kind, entries);
  const beganAtMs = performance.now();
  const endMs = beganAtMs + Number(values.seconds) * 1_000;
  let answers = 0;
  const work = async (client: Redis): Promise<void> => {
    while (performance.now() < endMs) {
      for (const [command, ...words] of requests(key, entries)) {
        await answered(() => client.call(command, ...words));
        answers++;
      }
    }
  };
  await Promise.all(clients.map(work));
  return (answers * 1_000) / (performance.now() - beganAtMs);
}

async function compare(clients: readonly Redis[], load: Load): Promise<CollectionResults['loads'][number]> {
  const rounds: { readonly long: number; readonly short: number }[] = [];
  // The first round warms up the JIT compiler and is discarded.
  for (let count = 0; count <= Number(values.rounds); count++) {
    const speeds = { long: await drive(clients, load, long), short: await drive(clients, load, short) };
    if (count > 0) rounds.push(speeds);
  }
  const ratios = computeSpread(rounds.map((speeds) => speeds.long / speeds.short));
  const { min = 0, median = 0, max = 0 } = ratios ?? {};
  const typical = (size: 'long' | 'short'): number =>
    Math.round(computeSpread(rounds.map((speeds) => speeds[size]))?.median ?? 0);
  process.stdout.write(
    `${load.commands.join(', ').padEnd(12)} ${typical('long')}/s with ${long} entries, ${typical('short')}/s with ${short}: ` +
      `${round(median, 2)} (${round(min, 2)} to ${round(max, 2)})\n`,
  );
  return {
    commands: [...load.commands],
    perSecond: { long: typical('long'), short: typical('short') },
    ratio: { min: round(min, 2), median: round(median, 2), max: round(max, 2) },
  };
}

/** Restarts the cluster, and returns the mean resident memory per node. */
async function residentBytes(cluster: TemporaryCluster): Promise<number> {
  for (const id of cluster.ids) await cluster.stop(id);
  await cluster.start();
  const bytes = readResidentBytes(clusterPids(cluster.local.dataRoot)) ?? Number.NaN;
  return bytes / cluster.ids.length;
}

const started = new ProcessRegistry();
try {
  const { cluster } = await started.start(() => startStore(3));
  const clients = Array.from({ length: Number(values.connections) }, (_, index) => {
    const node = cluster.nodes[index % cluster.nodes.length];
    if (node === undefined) throw new Error('no node was started');
    return redisClient(node, { maxRetriesPerRequest: null });
  });
  const [first] = clients;
  if (first === undefined) throw new Error('--connections: a whole number from 1 on');
  const names = namesInOrder(long);
  const third = Math.floor(long / 3);
  await fill(first, { kind: 'hash', size: long, names: names.slice(0, third) });
  const before = await residentBytes(cluster);
  await fill(first, { kind: 'hash', size: long, names: names.slice(third) });
  const grown = (await residentBytes(cluster)) - before;
  process.stdout.write(
    `memory of a node: ${round(grown / (long - third), 1)} bytes for each further field\n`,
  );
  for (const kind of ['zset', 'list'] as const) await fill(first, { kind, size: long, names });
  for (const kind of kinds) await fill(first, { kind, size: short, names: namesInOrder(short) });
  const results: CollectionResults = { long, short, loads: [] };
  for (const load of loads) results.loads.push(await compare(clients, load));
  if (values.json !== undefined) writeFileSync(values.json, `${JSON.stringify(results, undefined, 2)}\n`);
  for (const client of clients) client.disconnect();
} finally {
  await started.stop();
}
