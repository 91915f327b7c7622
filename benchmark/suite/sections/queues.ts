/**
 * The job queue benchmark: unmodified BullMQ from npm enqueues and processes jobs concurrently.
 *
 * One client process runs a `Queue` and a `Worker` for each node, and the jobs are no-ops. That process is the load generator, and becomes
 * the bottleneck if the server is fast.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { Queue, Worker, type Job } from 'bullmq';

import { recordLatency, createLatencyHistogram } from '../../latencies.ts';
import { runPublished, type Bench } from '../bench.ts';
import type { RunningContestant } from '../contestants.ts';
import { measureLibrary } from '../measure-library.ts';
import type { Run, Section } from '../results.ts';

/** The number of concurrent adds, and the concurrency of each worker. */
const atOnce = 32;
const addedWithinMs = 60_000;
const retryPauseMs = 100;
/** BullMQ recovers automatically after an error, but an error without a listener crashes the process. */
const ignore = (): void => {};
let queues = 0;

export async function measureQueues(bench: Bench): Promise<Pick<Section, 'settings' | 'points'>> {
  const { jobs, published } = bench.profile;
  if (jobs === 0) return { points: [], settings: {} };
  const plans = bench.contestants
    .filter(({ dialog, lacksQueues = false }) => dialog.kind === 'redis' && !lacksQueues)
    .map((contestant) => ({ contestant, operation: 'job', at: atOnce }));
  const points = await runPublished(bench, plans, ({ contestant }, round) =>
    measureJobs(contestant, { jobs, durationMs: published.runMs, round }),
  );
  return { points, settings: { 'being added, and at each worker': String(atOnce) } };
}

/** Adds at least `jobs` jobs, for at least `durationMs`, and waits until the workers have begun all of them. */
export async function measureJobs(
  { server }: Pick<RunningContestant, 'server'>,
  {
    jobs,
    durationMs = 0,
    round,
    prefix = 'bull',
  }: {
    readonly jobs: number;
    readonly durationMs?: number;
    readonly round: number;
    readonly prefix?: string;
  },
): Promise<Run> {
  const name = `bench-${queues++}`;
  const connections = server.urls.map(({ hostname: host, port }) => ({
    prefix,
    connection: { host, port: Number(port), maxRetriesPerRequest: null },
  }));
  const adding = connections.map((options) => new Queue<number>(name, options).on('error', ignore));
  // Add and remove a dummy job first. A new cluster may reject jobs until its nodes have agreed on the key groups (keys that are stored
  // together).
  await (await added(adding[0], -1))?.remove();
  const addedAtMs: number[] = [];
  const begun = new Set<number>();
  const waited = createLatencyHistogram();
  const done = Promise.withResolvers<void>();
  let isAdding = true;
  // A job can run twice if its worker misses the reply that confirms its completion.
  const work = ({ data }: Job<number>): Promise<void> => {
    if (!begun.has(data)) recordLatency(waited, performance.now() - (addedAtMs[data] ?? 0));
    begun.add(data);
    if (!isAdding && begun.size === addedAtMs.length) done.resolve();
    return Promise.resolve();
  };
  const workers = connections.map((options) =>
    new Worker<number>(name, work, { ...options, concurrency: atOnce }).on('error', ignore),
  );
  await Promise.all(workers.map((worker) => worker.waitUntilReady()));
  const add = async (endMs: number): Promise<void> => {
    while (addedAtMs.length < jobs || performance.now() < endMs) {
      const job = addedAtMs.push(performance.now()) - 1;
      await added(adding[job % adding.length], job);
    }
  };
  const run = async (): Promise<number> => {
    const endMs = performance.now() + durationMs;
    await Promise.all(Array.from({ length: atOnce }, () => add(endMs)));
    isAdding = false;
    if (begun.size < addedAtMs.length) await done.promise;
    return addedAtMs.length;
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
