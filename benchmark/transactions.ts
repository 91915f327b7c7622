/**
 * Measures multi-key transactions outside key groups, through one node.
 *
 *   node benchmark/transactions.ts wide [--nodes 5] [--keys 1000,5000]   one transaction on many keys, beside a client that sends `GET`s
 *   node benchmark/transactions.ts undeclared [--nodes 5] [--keys 400]   a script with and without its keys declared
 *   node benchmark/transactions.ts small ../other                        `INCR` and a three-key script, compared with another checkout
 *
 * Each figure is the median of `--rounds` runs, after two that warm the nodes up. CPU time is that of all nodes.
 */

import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { Redis } from 'ioredis';

import type { RunningServer } from './server-process.ts';
import { readCpuSeconds } from './suite/process-stats.ts';
import { computeSpread } from './suite/spread.ts';
import { startVersion } from './suite/store-cluster.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    nodes: { type: 'string', default: '3' },
    keys: { type: 'string' },
    rounds: { type: 'string', default: '3' },
  },
});
const [mode, otherFolder] = positionals;
const servers: RunningServer[] = [];
const clients: Redis[] = [];

try {
  const own = await start(join(import.meta.dirname, '..'));
  if (mode === 'wide') await measureWide(own);
  else if (mode === 'undeclared') await measureUndeclared(own);
  else if (mode === 'small' && otherFolder !== undefined)
    await compareSmall(own, await start(resolve(otherFolder)));
  else throw new Error('expected "wide", "undeclared", or "small" with the folder of an installed checkout');
} finally {
  for (const client of clients) client.disconnect();
  await Promise.all(servers.map((server) => server.stop()));
}

async function measureWide(server: RunningServer): Promise<void> {
  const [client, reader] = [connect(server), connect(server)];
  printHeader('new keys', 'EXEC, ms', 'CPU, ms', 'slowest GET, ms');
  for (const count of (values.keys ?? '1000,5000,12500').split(',')) {
    await printMedians(count, async (round) => {
      await client.call('MULTI');
      await Promise.all(createKeys(`${count}:${round}`, count).map((key) => client.hincrby(key, 'count', 1)));
      const done = new AbortController();
      const reading = findSlowestGetMs(reader, done.signal);
      const commit = async (): Promise<Cost> => {
        const cost = await measure(server, () =>
          client.call('EXEC').catch((error: unknown) => console.error(String(error))),
        );
        // The intents are resolved after the reply.
        await sleep(Number(count) / 3);
        done.abort();
        return cost;
      };
      const [{ wallMs, cpuMs }, slowestGetMs] = await Promise.all([commit(), reading]);
      return [wallMs, cpuMs, slowestGetMs];
    });
  }
}

async function findSlowestGetMs(client: Redis, signal: AbortSignal): Promise<number> {
  let slowestMs = 0;
  while (!signal.aborted) {
    const startedAtMs = performance.now();
    await client.get('other');
    slowestMs = Math.max(slowestMs, performance.now() - startedAtMs);
    await sleep(10);
  }
  return slowestMs;
}

async function measureUndeclared(server: RunningServer): Promise<void> {
  const client = connect(server);
  const script = `local total = 0
    for _, key in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do total = total + redis.call('HGET', key, 'count') end
    return redis.call('INCRBY', KEYS[2], total)`;
  printHeader('keys', 'declared, ms of CPU', 'undeclared, ms of CPU', 'undeclared, ms');
  for (const count of (values.keys ?? '100,400').split(',')) {
    const [index, keys] = [`index:${count}`, createKeys(count, count)];
    await Promise.all([client.rpush(index, ...keys), ...keys.map((key) => client.hset(key, 'count', 1))]);
    const run = async (declared: readonly string[]): Promise<Cost> => {
      await sleep(500);
      return await measure(server, () =>
        client.eval(script, 2 + declared.length, index, 'total', ...declared),
      );
    };
    await printMedians(count, async () => {
      const [declared, undeclared] = [await run(keys), await run([])];
      return [declared.cpuMs, undeclared.cpuMs, undeclared.wallMs];
    });
  }
}

async function compareSmall(...pair: readonly [RunningServer, RunningServer]): Promise<void> {
  const connectionCount = 32;
  const pools = pair.map((server) => ({
    server,
    pool: Array.from({ length: connectionCount }, () => connect(server)),
  }));
  const pick = (prefix: string): string => `${prefix}:${Math.floor(Math.random() * 2_000)}`;
  const script = "for i = 1, 3 do redis.call('INCR', KEYS[i]) end";
  printHeader('request', 'this checkout, µs of CPU', 'the other', 'ratio, %');
  for (const [name, perConnection, send] of [
    ['INCR', 250, (client: Redis) => client.incr(pick('a'))],
    ['three-key script', 75, (client: Redis) => client.eval(script, 3, pick('a'), pick('b'), pick('c'))],
  ] as const) {
    const sendAll = async (client: Redis): Promise<void> => {
      for (let count = 0; count < perConnection; count++) await send(client);
    };
    await printMedians(name, async () => {
      const micros: number[] = [];
      for (const { server, pool } of pools) {
        const { cpuMs } = await measure(server, () => Promise.all(pool.map(sendAll)));
        micros.push((1_000 * cpuMs) / (connectionCount * perConnection));
      }
      const [own = NaN, other = NaN] = micros;
      return [own, other, (100 * own) / other];
    });
  }
}

interface Cost {
  readonly wallMs: number;
  readonly cpuMs: number;
}

async function measure({ pids }: RunningServer, work: () => Promise<unknown>): Promise<Cost> {
  const [cpuBefore = NaN, startedAtMs] = [readCpuSeconds(pids), performance.now()];
  await work();
  return {
    wallMs: performance.now() - startedAtMs,
    cpuMs: 1_000 * ((readCpuSeconds(pids) ?? NaN) - cpuBefore),
  };
}

function printHeader(...columns: readonly string[]): void {
  console.log(`| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}`);
}

async function printMedians(
  label: string,
  run: (round: number) => Promise<readonly number[]>,
): Promise<void> {
  const rows: (readonly number[])[] = [];
  for (let round = -2; round < Number(values.rounds); round++) {
    const row = await run(round);
    if (round >= 0) rows.push(row);
  }
  const medians = rows[0]?.map((_, column) =>
    computeSpread(rows.map((row) => row[column]))?.median.toFixed(0),
  );
  console.log(`| ${label} | ${medians?.join(' | ')} |`);
}

function createKeys(label: string, count: string): readonly string[] {
  return Array.from({ length: Number(count) }, (_, index) => `token:${label}:${index}`);
}

async function start(folder: string): Promise<RunningServer> {
  const server = await startVersion(join(folder, 'src', 'cli', 'main.ts'), { nodes: Number(values.nodes) });
  servers.push(server);
  return server;
}

function connect({ urls }: RunningServer): Redis {
  const client = new Redis(Number(urls[0]?.port));
  clients.push(client);
  return client;
}
