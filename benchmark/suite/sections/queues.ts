/**
 * The job queue benchmark: unmodified BullMQ from npm enqueues and processes jobs concurrently.
 *
 * One client process runs a `Queue` and a `Worker` for each node, and the jobs are no-ops. That process is the load generator, and becomes
 * the bottleneck if the server is fast.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { Queue, Worker, type Job } from 'bullmq';

import { createDeferred } from '../../../src/core/async/deferred.ts';
import { recordLatency, createLatencyHistogram } from '../../latencies.ts';
import { runInterleaved, type Bench } from '../bench.ts';
import type { RunningContestant } from '../contestants.ts';
import { measureLibrary } from '../measure-library.ts';
import type { Point, Run, Section } from '../results.ts';

/** The number of concurrent adds, and the concurrency of each worker. */
const atOnce = 32;
const addedWithinMs = 60_000;
const retryPauseMs = 100;
/** BullMQ recovers automatically after an error, but an error without a listener crashes the process. */
const ignore = (): void => {};
let queues = 0;

export async function measureQueues(bench: Bench): Promise<Pick<Section, 'settings' | 'points'>> {
  const { jobs, rounds } = bench.profile;
  if (jobs === 0) return { points: [], settings: {} };
  const plans = bench.contestants
    .filter(({ dialog, lacksQueues = false }) => dialog.kind === 'redis' && !lacksQueues)
    .map((contestant) => ({ contestant, operation: 'job', at: atOnce }));
  // Warm up the JIT compiler. These runs are not measured.
  for (let count = 0; count < 2 * rounds; count++)
    for (const { contestant } of plans) await measureJobs(contestant, { jobs, round: 0 });
  const points: Point[] = await runInterleaved(bench, plans, {
    rounds,
    run: ({ contestant }, round) => measureJobs(contestant, { jobs, round }),
  });
  return { points, settings: { jobs: String(jobs), 'being added, and at each worker': String(atOnce) } };
}

export async function measureJobs(
  { server }: Pick<RunningContestant, 'server'>,
  { jobs, round }: { readonly jobs: number; readonly round: number },
): Promise<Run> {
  const name = `bench-${queues++}`;
  const connections = server.urls.map(({ hostname: host, port }) => ({
    connection: { host, port: Number(port), maxRetriesPerRequest: null },
  }));
  const adding = connections.map((options) => new Queue<number>(name, options).on('error', ignore));
  // Add and remove a dummy job first. A new cluster may reject jobs until its nodes have agreed on the key groups (keys that are stored
  // together).
  await (await added(adding[0], -1))?.remove();
  const addedAtMs: number[] = [];
  const begun = new Set<number>();
  const waited = createLatencyHistogram();
  const done = createDeferred<void>();
  // A job can run twice if its worker misses the reply that confirms its completion.
  const work = ({ data }: Job<number>): Promise<void> => {
    if (!begun.has(data)) recordLatency(waited, performance.now() - (addedAtMs[data] ?? 0));
    begun.add(data);
    if (begun.size === jobs) done.resolve();
    return Promise.resolve();
  };
  const workers = connections.map((options) =>
    new Worker<number>(name, work, { ...options, concurrency: atOnce }).on('error', ignore),
  );
  await Promise.all(workers.map((worker) => worker.waitUntilReady()));
  const add = async (): Promise<void> => {
    while (addedAtMs.length < jobs) {
      const job = addedAtMs.push(performance.now()) - 1;
      await added(adding[job % adding.length], job);
    }
  };
  const run = async (): Promise<number> => {
    await Promise.all([...Array.from({ length: atOnce }, add), done.promise]);
    return jobs;
  };
  const result = await measureLibrary(server, { round, latencies: waited, run });
  await Promise.all([...workers, ...adding].map((each) => each.close()));
  return result;
}

/** Adds a job, retrying on errors, because a busy server may briefly reject it. */
async function added(queue: Queue<number> | undefined, data: number): Promise<Job<number> | undefined> {
  const endMs = performance.now() + addedWithinMs;
  for (;;) {
    try {
      return await queue?.add('job', data, { removeOnComplete: true });
    } catch (error) {
      if (performance.now() > endMs) throw error;
      await sleep(retryPauseMs);
    }
  }
}
