/**
 * The cost of an operation, counted instead of timed, so that a change that makes the store slower fails a build on
 * whatever machine: system calls and fsyncs, for each operation and over all nodes. `work-per-request.test.ts` counts the JavaScript.
 *
 * The budgets are in costs/cost-budgets.ts. Counting needs Linux' /proc; fsyncs are counted by `strace`. Where these
 * are missing or forbidden the tests say so and are skipped.
 */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { after, before, describe, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { unsupported, withoutProgram } from '../support/skips.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { findProcesses } from '../../src/server/local-cluster/local-cluster.ts';
import { budgets, syncsPerPut, type CostBudget } from './costs/cost-budgets.ts';
import { CountedClient } from './costs/counted-client.ts';

/** Operations before counting, until code is compiled and keys are there. */
const warmUpOperations = 512;
/**
 * A major garbage collection can wake a node's event loop a thousand times, and the three nodes collect at about the same time. So a sample
 * of a pipeline has as many round trips as any other sample, and there are more samples than nodes.
 */
const countedPackets = 256;
const countingRounds = 5;
const syncedPuts = 100;
/** Startup defers some work, so the quietest of these windows shows the steady background cost. */
const idleWindows = 5;
const idleWindowMs = 600;

interface Counts {
  readonly reads: number;
  readonly writes: number;
}

const skip = !existsSync('/proc/self/io') && unsupported('calls are counted from /proc/self/io');

describe('the cost of an operation on three nodes', { skip }, () => {
  let cluster: TemporaryCluster;
  let pids: number[] = [];
  /** What heartbeats and background loops cost in a second. */
  let idle: Counts = { reads: 0, writes: 0 };
  before(async () => {
    cluster = await TemporaryCluster.create({ nodes: 3 });
    await cluster.start();
    const processes = await Promise.all(cluster.nodes.map((node) => findProcesses(cluster.local, node)));
    pids = processes.flat().map(({ pid }) => pid);
    assert.equal(pids.length, 3);
    idle = await idleRate(pids);
  });
  after(() => cluster.remove());

  async function withClient(
    budget: CostBudget,
    body: (client: CountedClient) => Promise<void>,
  ): Promise<void> {
    const client = await CountedClient.connect(cluster.node('n1').address.port, budget.load);
    try {
      await body(client);
    } finally {
      client.close();
    }
  }

  async function costOf(budget: CostBudget, warmUp: number): Promise<Counts> {
    const countedOperations = countedPackets * budget.load.pipeline;
    let cost: Counts = { reads: Number.NaN, writes: Number.NaN };
    await withClient(budget, async (client) => {
      await client.send(warmUp / budget.load.pipeline);
      const startedMs = performance.now();
      const first = countSystemCalls(pids);
      await client.send(countedPackets);
      const last = countSystemCalls(pids);
      const seconds = (performance.now() - startedMs) / 1_000;
      const ofAll = costBetween(first, last, countedOperations);
      // On a slow machine, more background work is attributed to each operation.
      const share = seconds / countedOperations;
      cost = {
        reads: ofAll.reads - idle.reads * share,
        writes: ofAll.writes - idle.writes * share,
      };
    });
    return cost;
  }

  async function sampleCosts(budget: CostBudget): Promise<readonly Counts[]> {
    const samples = [await costOf(budget, warmUpOperations)];
    while (samples.length < countingRounds) samples.push(await costOf(budget, 0));
    return samples;
  }

  for (const budget of budgets) {
    test(`${budget.load.title} keeps to its budget`, async (context) => {
      const samples = await sampleCosts(budget);
      // Other processes and garbage collections make an operation more expensive, never cheaper.
      const { reads, writes } = leastOf(samples);
      context.diagnostic(`${reads.toFixed(2)} reads, ${writes.toFixed(2)} writes`);
      const sampled = `the samples are ${JSON.stringify(samples)}`;
      assert.ok(reads <= budget.readsMax, `at most ${budget.readsMax} reads are allowed; ${sampled}`);
      assert.ok(writes <= budget.writesMax, `at most ${budget.writesMax} writes are allowed; ${sampled}`);
    });
  }

  test('an HTTP PUT is fsynced by W replicas before the reply, and by no replica twice', async (context) => {
    const [budget] = budgets;
    assert.ok(budget !== undefined);
    await withClient(budget, async (client) => {
      const strace = await countingSyncs(context, pids);
      if (strace === undefined) return;
      await client.send(syncedPuts);
      const syncs = (await strace.end()) / syncedPuts;
      context.diagnostic(`${syncs} syncs`);
      // The third replica may lag, and then fsyncs two writes at once. Nodes also fsync to advance their clock bounds.
      assert.ok(syncs >= syncsPerPut.min && syncs < syncsPerPut.max + 0.9, `${syncs} syncs`);
    });
  });
});

/** Every read and write system call of these processes so far, on any kind of descriptor. */
function countSystemCalls(pids: readonly number[]): Counts {
  const files = pids.map((pid) => readFileSync(`/proc/${pid}/io`, 'utf8'));
  const sum = (field: RegExp): number => files.reduce((total, io) => total + Number(field.exec(io)?.[1]), 0);
  return { reads: sum(/^syscr: (\d+)$/m), writes: sum(/^syscw: (\d+)$/m) };
}

/** The cost of one second on idle nodes. */
async function idleRate(pids: readonly number[]): Promise<Counts> {
  const rates: Counts[] = [];
  for (let window = 0; window < idleWindows; window++) {
    const startedMs = performance.now();
    const first = countSystemCalls(pids);
    await sleep(idleWindowMs);
    const last = countSystemCalls(pids);
    rates.push(costBetween(first, last, (performance.now() - startedMs) / 1_000));
  }
  return leastOf(rates);
}

function leastOf(samples: readonly Counts[]): Counts {
  const least = (field: keyof Counts): number => Math.min(...samples.map((sample) => sample[field]));
  return { reads: least('reads'), writes: least('writes') };
}

function costBetween(first: Counts, last: Counts, share: number): Counts {
  return {
    reads: (last.reads - first.reads) / share,
    writes: (last.writes - first.writes) / share,
  };
}

/** Counts calls of `fdatasync` from now on; undefined, and the test is skipped, where that is not allowed. */
async function countingSyncs(
  context: TestContext,
  pids: readonly number[],
): Promise<{ readonly end: () => Promise<number> } | undefined> {
  const processes = pids.flatMap((pid) => ['-p', String(pid)]);
  const strace = spawn('strace', ['-f', '-e', 'trace=fdatasync', '-e', 'signal=none', ...processes], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let output = '';
  strace.stderr.setEncoding('utf8').on('data', (text: string) => (output += text));
  let hasExited = false;
  const ended = once(strace, 'close')
    .catch(() => undefined)
    .finally(() => (hasExited = true));
  const attachedTo = (): number => output.match(/^strace: Process \d+ attached/gm)?.length ?? 0;
  while (!hasExited && attachedTo() < pids.length) await sleep(20);
  if (hasExited) {
    context.skip(
      withoutProgram('strace') || unsupported(`strace cannot attach: ${output.trim().split('\n').at(-1)}`),
    );
    return undefined;
  }
  return {
    end: async () => {
      strace.kill('SIGINT');
      await ended;
      return output.match(/fdatasync\(/g)?.length ?? 0;
    },
  };
}
