/**
 * Measures BullMQ with a prefix outside key groups, where each script is a transaction unless it merges with its neighbours in a pipeline.
 *
 *   npx node benchmark/ungrouped-queue.ts [<commit, or a folder with an installed checkout>] [--seconds 15]
 *
 * A producer and a worker that run flat out stay in step, and seldom meet on a key. So the queue is also offered a fixed rate, and run with
 * its clients on three nodes. The last line shows what a merge of slow scripts costs another node's client.
 */

import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { Queue, Worker, type QueueOptions } from 'bullmq';

import { fetchText, ProcessRegistry } from './server-process.ts';
import { installVersion } from './suite/other-version.ts';
import { awaitSettled, groups, redisClient, startVersion, type RunningStore } from './suite/store-cluster.ts';

interface QueueLoad {
  /** The producer uses n1. */
  readonly workerNodes: readonly string[];
  /** Flat out if undefined. */
  readonly offeredPerSecond?: number;
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: 'string', default: '15' } },
});
const seconds = Number(values.seconds);
const concurrency = 16;
const offeredShare = 0.6;
const slowScripts = { count: 100, durationMs: 10 };
let queueCount = 0;

const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-queue-'));
const started = new ProcessRegistry();
try {
  const program = installVersion(positionals[0] ?? join(import.meta.dirname, '..'), folder);
  const store = await awaitSettled(
    await started.start(() => startVersion(program, { nodes: 3, settings: { groups } })),
  );
  await measureQueue(store, 'warm-up', { workerNodes: ['n1'] });
  const flatOut = await measureQueue(store, 'one node, flat out', { workerNodes: ['n1'] });
  const offeredPerSecond = Math.round(offeredShare * flatOut);
  for (let round = 0; round < 2; round++)
    await measureQueue(store, `one node, ${offeredPerSecond} offered`, {
      workerNodes: ['n1'],
      offeredPerSecond,
    });
  await measureQueue(store, 'three nodes, flat out', { workerNodes: ['n2', 'n3'] });
  await measureDelay(store);
} finally {
  await started.stop();
  await rm(folder, { recursive: true, force: true });
}

/** Prints the rate of completed jobs, and resolves to it. */
async function measureQueue(
  store: RunningStore,
  title: string,
  { workerNodes, offeredPerSecond }: QueueLoad,
): Promise<number> {
  const name = `mails-${queueCount++}`;
  const optionsFor = (id: string): QueueOptions => ({
    prefix: 'shop',
    connection: { ...store.cluster.node(id).address, maxRetriesPerRequest: null },
  });
  let doneCount = 0;
  const work = (): Promise<void> => Promise.resolve(void doneCount++);
  const queue = new Queue(name, optionsFor('n1'));
  const workers = workerNodes.map((id) => new Worker(name, work, { ...optionsFor(id), concurrency }));
  const add = (): Promise<unknown> => queue.add('job', {}, { removeOnComplete: 1_000 });
  const transactionsBefore = await countTransactions(store);
  const producing = offeredPerSecond === undefined ? addFlatOut(add) : addAtRate(add, offeredPerSecond);
  await sleep(seconds * 1_000);
  const perSecond = doneCount / seconds;
  const perJob = ((await countTransactions(store)) - transactionsBefore) / doneCount;
  console.log(`${title}: ${perSecond.toFixed(0)} jobs/s, ${perJob.toFixed(2)} transactions per job`);
  await Promise.all([producing, ...workers.map((worker) => worker.close())]);
  await queue.close();
  return perSecond;
}

async function addFlatOut(add: () => Promise<unknown>): Promise<void> {
  const endMs = performance.now() + seconds * 1_000;
  const addUntilEnd = async (): Promise<void> => {
    while (performance.now() < endMs) await add();
  };
  await Promise.all(Array.from({ length: concurrency }, addUntilEnd));
}

async function addAtRate(add: () => Promise<unknown>, perSecond: number): Promise<void> {
  const startMs = performance.now();
  const adds: Promise<unknown>[] = [];
  while (adds.length < seconds * perSecond) {
    while (adds.length < ((performance.now() - startMs) * perSecond) / 1_000) adds.push(add());
    await sleep(5);
  }
  await Promise.all(adds);
}

async function countTransactions({ urls }: RunningStore): Promise<number> {
  const pages = await Promise.all(urls.map((url) => fetchText(new URL('/metrics', url))));
  return pages.reduce((sum, page) => sum + Number(/event="steps\.done"\} (\d+)/.exec(page)?.[1] ?? 0), 0);
}

/** Prints the slowest `INCR` through n2, while slow scripts on the same key are pipelined through n1. */
async function measureDelay({ cluster }: RunningStore): Promise<void> {
  const [sender, rival] = [redisClient(cluster.node('n1'), {}), redisClient(cluster.node('n2'), {})];
  const spin = 'for i = 1, tonumber(ARGV[1]) do end';
  const trialLoops = 10_000_000;
  await sender.eval(spin, 0, trialLoops);
  const trialMs = await time(() => sender.eval(spin, 0, trialLoops));
  const loops = Math.round((trialLoops * slowScripts.durationMs) / trialMs);
  const script = `${spin} redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])`;
  await rival.incr('hot');
  const replies: unknown[] = [];
  const sending = Array.from({ length: slowScripts.count }, async () =>
    replies.push(await sender.eval(script, 2, 'hot', 'runs', loops)),
  );
  let slowestMs = 0;
  while (replies.length < sending.length)
    slowestMs = Math.max(slowestMs, await time(() => rival.incr('hot')));
  assert.equal(replies.at(-1), slowScripts.count);
  console.log(
    `slowest INCR beside ${slowScripts.count} scripts of ${slowScripts.durationMs} ms: ${slowestMs.toFixed(0)} ms`,
  );
  for (const client of [sender, rival]) client.disconnect();
}

async function time(request: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await request();
  return performance.now() - startMs;
}
