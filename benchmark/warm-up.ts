/**
 * Measures what V8's warm-up costs: the read latency of new clusters, and of a cluster that has been idle, with its memory.
 *
 *   npx node benchmark/warm-up.ts --idle 79c085c05             beside a commit, or a folder with an installed checkout; five minutes
 *   npx node benchmark/warm-up.ts --starts=--v8-pool-size=1    ten starts without these `NODE_OPTIONS`, alternating with ten with them
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { mainPath } from '../src/program/process-flags.ts';
import { ProcessRegistry } from './server-process.ts';
import { fillKeys, smallValueBytes } from './suite/bench.ts';
import { storeRedis, type RunningContestant } from './suite/contestants.ts';
import { LoaderPool } from './suite/loader-pool.ts';
import { measureRun } from './suite/measure-run.ts';
import { workloads } from './suite/mix.ts';
import { installVersion } from './suite/other-version.ts';
import { readResidentBytes } from './suite/process-stats.ts';
import { computeSpread } from './suite/spread.ts';
import { awaitSettled, groups, startVersion } from './suite/store-cluster.ts';

const startCount = 10;
const keys = 200;
const requestsPerSecond = 1_000;
/** V8's memory reducer starts about 105 s after the last full collection. */
const idleMs = 135_000;
const bursts = [
  { from: keys, to: 100_000, valueBytes: smallValueBytes },
  { from: keys, to: keys + 300, valueBytes: 1_000_000 },
];

const { values } = parseArgs({ options: { idle: { type: 'string' }, starts: { type: 'string' } } });
if (values.idle === undefined && values.starts === undefined) {
  console.error('Give --idle COMMIT, or --starts=NODE_OPTIONS.');
  process.exit(2);
}
const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-warm-up-'));
const started = new ProcessRegistry();
const loaders = await started.start(() => Promise.resolve(new LoaderPool(1)));
try {
  if (values.idle !== undefined) await compareAfterIdling(values.idle);
  if (values.starts !== undefined) await compareStarts(values.starts);
} finally {
  await started.stop();
  await rm(folder, { recursive: true, force: true });
}

async function compareAfterIdling(version: string): Promise<void> {
  const clusters = [
    await startCluster({ id: 'this', program: mainPath() }),
    await startCluster({ id: 'other', program: installVersion(version, folder) }),
  ];
  const report = async (cluster: RunningContestant, stage: string): Promise<void> => {
    const megabytes = Math.max(...cluster.server.pids.map((pid) => readResidentBytes([pid]) ?? 0)) / 1e6;
    const p99Ms = await measureReads(cluster, { warmUpMs: 0, durationMs: 4_000 });
    console.log(
      `${cluster.id}, ${stage}: ${Math.round(megabytes)} MB in the largest node, GET p99 ${p99Ms} ms`,
    );
  };
  for (const cluster of clusters) {
    await report(cluster, 'new');
    for (const burst of bursts) await fillKeys({ loaders }, cluster, burst);
    await report(cluster, 'after the bursts');
    await measureReads(cluster, { warmUpMs: 0, durationMs: 15_000 });
    await report(cluster, 'warm');
  }
  await sleep(idleMs);
  for (const cluster of clusters) await report(cluster, 'after idling');
}

async function compareStarts(nodeOptions: string): Promise<void> {
  const baseOptions = process.env['NODE_OPTIONS'] ?? '';
  const variants = ['', nodeOptions].map((options) => ({ options, p99sMs: new Array<number>() }));
  for (let start = 0; start < startCount; start++) {
    for (const { options, p99sMs } of start % 2 === 0 ? variants : variants.toReversed()) {
      process.env['NODE_OPTIONS'] = `${baseOptions} ${options}`;
      const cluster = await startCluster({ id: 'this', program: mainPath() });
      p99sMs.push(await measureReads(cluster, { warmUpMs: 500, durationMs: 6_000 }));
      await cluster.server.stop();
    }
  }
  for (const { options, p99sMs } of variants)
    console.log(
      `${options || 'default'}: GET p99 ${computeSpread(p99sMs)?.median} ms, the median of ${p99sMs.join(', ')}`,
    );
}

async function startCluster({ id, program }: Record<'id' | 'program', string>): Promise<RunningContestant> {
  // A node that runs the sources needs more memory than one of the package, for removing their types.
  const bundled = join(program, '../../../scripts/run-bundled.mjs');
  const server = await started.start(async () =>
    awaitSettled(await startVersion(bundled, { nodes: 3, settings: { groups } })),
  );
  const cluster = { ...storeRedis, id, server: { ...server, urls: server.urls.slice(0, 1) } };
  await fillKeys({ loaders }, cluster, { to: keys, valueBytes: smallValueBytes });
  return cluster;
}

/** The 99th percentile of the reads' latency in milliseconds, with as many writes as reads arriving at random. */
async function measureReads(
  cluster: RunningContestant,
  time: Record<'warmUpMs' | 'durationMs', number>,
): Promise<number> {
  const load = { mix: workloads.A, connections: 64, pipeline: 1, keys, valueBytes: smallValueBytes };
  const pace = { kind: 'open', perSecond: requestsPerSecond } as const;
  const run = await measureRun(cluster, { ...load, ...time, pace }, { loaders, round: 0 });
  if (Object.keys(run.problems).length > 0) console.log(`${cluster.id} failed requests:`, run.problems);
  return run.latencyMsByKind?.['read']?.p99 ?? Number.NaN;
}
