/**
 * Compares this checkout with another on multi-key scripts from many connections, on three real nodes each.
 *
 *   node benchmark/compare-scripts.ts ../other [--rounds 5] [--seconds 2] [--only add-job-32]...
 *
 * The clusters are driven alternately, after two rounds that warm them up. Each figure is a median. An error reply, or a lost or repeated
 * update, fails that run and sets the exit code.
 */

import assert from 'node:assert/strict';
import { randomInt, randomUUID } from 'node:crypto';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';

import { ProcessRegistry, type RunningServer } from './server-process.ts';
import { threeKeyScript } from './suite/mix.ts';
import { readCpuSeconds } from './suite/process-stats.ts';
import { computeSpread } from './suite/spread.ts';
import { awaitSettled, groups, startVersion } from './suite/store-cluster.ts';

/** Works until `endMs`, and resolves to the number of operations. */
type Load = (server: RunningServer, endMs: number) => Promise<number>;
/** `name` is unique to the run. */
type Send = (client: Redis, name: string) => Promise<unknown>;

interface Sample {
  readonly perSecond: number;
  readonly cpuMicros: number;
}

const addJobScript = `local id = redis.call('INCR', KEYS[1])
  redis.call('HSET', KEYS[1] .. ':' .. id, 'data', ARGV[1])
  return redis.call('LPUSH', KEYS[2], id)`;
const addJob: Send = (client, name) =>
  client.eval(addJobScript, 2, `${name}:id`, `${name}:wait`, 'x'.repeat(100));
const incrementHot: Send = (client, name) =>
  client.eval(threeKeyScript, 3, `a:${randomInt(2_000)}`, `b:${randomInt(2_000)}`, name);
const incrementRandom: Send = (client) => incrementHot(client, `c:${randomInt(2_000)}`);

const loads: Readonly<Record<string, Load>> = {
  'add-job-32': createScriptLoad(addJob, { connections: 32, nodes: 1 }),
  'add-job-3x3': createScriptLoad(addJob, { connections: 9, nodes: 3 }),
  'bullmq-8x1': createJobLoad('shop', { workers: 8, concurrency: 1, bulk: 50 }),
  'hot-32': createScriptLoad(incrementHot, { connections: 32, nodes: 1 }),
  'bullmq-group': createJobLoad('bull', { workers: 1, concurrency: 16, bulk: 200 }),
  'hot-3-nodes': createScriptLoad(incrementHot, { connections: 30, nodes: 3 }),
  'random-3-nodes': createScriptLoad(incrementRandom, { connections: 30, nodes: 3 }),
};

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '2' },
    only: { type: 'string', multiple: true, default: Object.keys(loads) },
  },
});
const otherFolder = positionals[0] ?? assert.fail('expected the folder of an installed checkout');
const chosen = values.only.map(
  (name) => [name, loads[name] ?? assert.fail(`the loads are ${Object.keys(loads).join(', ')}`)] as const,
);
const registry = new ProcessRegistry();
try {
  const servers: RunningServer[] = [];
  for (const folder of [join(import.meta.dirname, '..'), otherFolder]) {
    const program = resolve(folder, 'src/cli/main.ts');
    servers.push(
      await awaitSettled(
        await registry.start(() => startVersion(program, { nodes: 3, settings: { groups } })),
      ),
    );
  }
  console.log(
    '| load | this, per s | other | ratio | this, µs of CPU | other | ratio |\n|---|--:|--:|--:|--:|--:|--:|',
  );
  for (const [name, load] of chosen) console.log(`| ${name} | ${await compare(load, servers)} |`);
} finally {
  await registry.stop();
}

async function compare(load: Load, servers: readonly RunningServer[]): Promise<string> {
  const sides = servers.map((server) => ({ server, samples: new Array<Sample>() }));
  for (let round = -2; round < Number(values.rounds); round++) {
    for (const { server, samples } of round % 2 === 0 ? sides : sides.toReversed()) {
      try {
        const sample = await measure(load, server);
        if (round >= 0) samples.push(sample);
      } catch (error) {
        console.error(
          `a run of ${server === servers[0] ? 'this' : 'the other'} checkout failed: ${String(error)}`,
        );
        process.exitCode = 1;
      }
    }
  }
  const cells = (['perSecond', 'cpuMicros'] as const).flatMap((field) => {
    const [own = NaN, other = NaN] = sides.map(
      ({ samples }) => computeSpread(samples.map((sample) => sample[field]))?.median,
    );
    return [own.toFixed(0), other.toFixed(0), (own / other).toFixed(2)];
  });
  return cells.join(' | ');
}

async function measure(load: Load, server: RunningServer): Promise<Sample> {
  const [cpuBefore = NaN, startMs] = [readCpuSeconds(server.pids), performance.now()];
  const count = await load(server, startMs + 1_000 * Number(values.seconds));
  const perSecond = (1_000 * count) / (performance.now() - startMs);
  // The intents are resolved after the last reply.
  await sleep(100);
  return { perSecond, cpuMicros: (1e6 * ((readCpuSeconds(server.pids) ?? NaN) - cpuBefore)) / count };
}

/** Each connection sends one script at a time. */
function createScriptLoad(send: Send, { connections, nodes }: Record<'connections' | 'nodes', number>): Load {
  return async ({ urls }, endMs) => {
    const name = `k${randomUUID().slice(0, 8)}`;
    const replies: number[] = [];
    const clients = Array.from(
      { length: connections },
      (_, index) => new Redis(Number(urls[index % nodes]?.port)),
    );
    const sendAll = async (client: Redis): Promise<void> => {
      while (performance.now() < endMs) replies.push(Number(await send(client, name)));
    };
    try {
      await Promise.all(clients.map(sendAll));
    } finally {
      for (const client of clients) client.disconnect();
    }
    const isSequence = replies
      .sort((left, right) => left - right)
      .every((reply, index) => reply === index + 1);
    assert.ok(isSequence || send === incrementRandom, 'an update was lost or repeated');
    return replies.length;
  };
}

/** Adds `bulk` jobs at a time through one node, and waits until they have completed. Each worker has its own connections. */
function createJobLoad(
  prefix: string,
  { workers, concurrency, bulk }: Record<'workers' | 'concurrency' | 'bulk', number>,
): Load {
  return async ({ urls }, endMs) => {
    const options = { prefix, connection: { port: Number(urls[0]?.port) } };
    const queue = new Queue<number>(`q${randomUUID().slice(0, 8)}`, options);
    const completed: number[] = [];
    let addedCount = 0;
    let onEnd: ((error?: Error) => void) | undefined;
    const fleet = Array.from({ length: workers }, () =>
      new Worker<number>(queue.name, () => Promise.resolve(), { ...options, concurrency })
        .on('error', (error) => onEnd?.(error))
        .on('completed', ({ data }) => {
          if (completed.push(data) === addedCount) onEnd?.();
        }),
    );
    const runBulk = async (): Promise<void> => {
      const ended = new Promise<Error | undefined>((end) => void (onEnd = end));
      await queue.addBulk(Array.from({ length: bulk }, () => ({ name: 'send', data: addedCount++ })));
      assert.ifError(await ended);
    };
    try {
      while (performance.now() < endMs) await runBulk();
    } finally {
      await Promise.all([queue, ...fleet].map((each) => each.close()));
    }
    assert.equal(new Set(completed).size, addedCount, 'a job was lost or repeated');
    return addedCount;
  };
}
