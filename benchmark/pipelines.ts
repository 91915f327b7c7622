/**
 * Measures pipelines on real nodes, beside other versions of the store, on several shapes of cluster.
 *
 * Unless its name says otherwise, a load has one connection with 100 requests in flight, like a busy Node.js application. All versions run at once and are driven in
 * turn, and each ratio is the median of the ratios within a round. CPU time is that of all nodes, per request.
 *
 *   npx node benchmark/pipelines.ts 1eae66eb c19ced35      commits, or folders with installed checkouts
 *   npx node benchmark/pipelines.ts ../other --shape workers --only script --rounds 7 --seconds 1
 *   npx node benchmark/pipelines.ts --only pops            what pipelined pushes cost other clients, in this checkout
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

import { findFreePortRange } from '../src/server/local-cluster/free-ports.ts';
import { ProcessRegistry, type RunningServer } from '../test/support/servers/server-process.ts';
import {
  awaitAllStarts,
  fillKeys,
  runInterleaved,
  smallValueBytes,
  type MeasureContext,
} from './suite/bench.ts';
import { comparePops } from './suite/competing-pops.ts';
import { storeRedis, type RunningContestant } from './suite/contestants.ts';
import { LoaderPool } from './suite/loader-pool.ts';
import { measureRun, type RunSpec } from './suite/measure-run.ts';
import { counts, gets, puts, type Mix } from './suite/mix.ts';
import { installVersion, printComparison } from './suite/other-version.ts';
import type { Run } from './suite/results.ts';
import { measureJobs } from './suite/sections/queues.ts';
import { awaitSettled, groups, startStore, startVersion } from './suite/store-cluster.ts';
import { startRegions } from './suite/two-regions.ts';

const { values, positionals: versions } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '3' },
    // The length of each run.
    seconds: { type: 'string', default: '0.4' },
    // Seconds of all loads in turn for each new cluster, so that its code is compiled.
    'warm-up': { type: 'string', default: '8' },
    // Parts of the names of shapes, and of loads. Both may be repeated.
    shape: { type: 'string', multiple: true, default: [''] },
    only: { type: 'string', multiple: true, default: [''] },
  },
});
const rounds = Number(values.rounds);
const runMs = 1_000 * Number(values.seconds);
const keys = 1_000;
/** With regions, the keys under this prefix have their home in the other region. */
const remotePrefix = 'remote:';

const shapes: Readonly<Record<string, (program: string) => Promise<RunningServer>>> = {
  'three nodes': (program) => startVersion(program, { nodes: 3, settings: { groups } }),
  'five nodes': (program) => startVersion(program, { nodes: 5, settings: { groups } }),
  'workers (3 × 2)': startWithWorkers,
  'regions (2 × 3)': (program) => startRegions(program, remotePrefix, 'us', { groups }),
};

type Load = (
  bench: MeasureContext,
  contestant: RunningContestant,
  run: { readonly round: number; readonly durationMs: number },
) => Promise<Run>;

const oneKeyScript = `EVAL "return redis.call('INCR', KEYS[1])" 1`;
const loads: Readonly<Record<string, Load>> = {
  SET: pipelined(puts),
  GET: pipelined(gets),
  INCR: pipelinedCommands('INCR n#'),
  'one-key script': pipelinedCommands(`${oneKeyScript} n#`),
  'two-key script': pipelinedCommands(
    `EVAL "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])" 2 n# n#`,
  ),
  RPUSH: pipelinedCommands('RPUSH list# job'),
  MULTI: pipelinedCommands('MULTI', 'INCR n#', 'INCR n#', 'EXEC'),
  // A job takes about four milliseconds.
  BullMQ: (_, contestant, { round, durationMs }) =>
    measureJobs(contestant, { round, jobs: Math.ceil(durationMs / 4) }),
  // Last, because larger values would slow the loads that follow.
  'SET, one writer': pipelined(puts, { pipeline: 1 }),
  'SET, 64 writers': pipelined(puts, { connections: 64, pipeline: 1 }),
  'SET, 10 kB': pipelined(puts, { valueBytes: 10_000 }),
  'SET, one writer, 100 kB': pipelined(puts, { pipeline: 1, valueBytes: 100_000 }),
};
const regionLoads = { ...loads, 'forwarded script': pipelinedCommands(`${oneKeyScript} ${remotePrefix}#`) };

const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-pipelines-'));
const started = new ProcessRegistry();
try {
  const loaders = await started.start(() => Promise.resolve(new LoaderPool(1)));
  const programs = [join(import.meta.dirname, '..'), ...versions].map((version) =>
    installVersion(version, folder),
  );
  for (const [shape, start] of select(shapes, values.shape)) {
    const chosenLoads = select(shape.startsWith('regions') ? regionLoads : loads, values.only);
    if (chosenLoads.length === 0 || versions.length === 0) continue;
    console.log(`\n${shape}`);
    const servers = await awaitAllStarts(
      programs.map((program) => started.start(async () => await awaitSettled(await start(program)))),
    );
    await compare({ loaders, profile: { repeats: 0 }, say: () => undefined }, servers, chosenLoads);
    await Promise.all(servers.map((server) => server.stop()));
  }
  if (values.only.some((part) => 'pops'.includes(part)))
    console.log(
      `\n${await comparePops(await started.start(() => startStore(3)), { rounds, durationMs: 6 * runMs })}`,
    );
} finally {
  await started.stop();
  await rm(folder, { recursive: true, force: true });
}

/** The first server runs this checkout. */
async function compare(
  bench: MeasureContext,
  servers: readonly RunningServer[],
  chosenLoads: readonly [string, Load][],
): Promise<void> {
  const contestants = servers.map((server) => ({ ...storeRedis, server }));
  for (const contestant of contestants)
    await fillKeys(bench, contestant, { to: keys, valueBytes: smallValueBytes });
  const warmUpMs = (1_000 * Number(values['warm-up'])) / chosenLoads.length;
  for (const contestant of contestants)
    for (const [, load] of chosenLoads) await load(bench, contestant, { round: 0, durationMs: warmUpMs });
  for (const [operation, load] of chosenLoads) {
    const plans = contestants.map((contestant) => ({ contestant, operation, at: 1 }));
    const [own, ...others] = await runInterleaved(bench, plans, {
      rounds,
      run: ({ contestant }, round) => load(bench, contestant, { round, durationMs: runMs }),
    });
    for (const [index, { runs }] of others.entries())
      printComparison(`${operation} ÷ ${versions[index]}`, { fresh: own?.runs ?? [], old: runs });
  }
}

function pipelined(mix: Mix, changes: Partial<RunSpec> = {}): Load {
  const spec = {
    mix,
    keys,
    connections: 1,
    pipeline: 100,
    warmUpMs: 0,
    valueBytes: smallValueBytes,
    pace: { kind: 'closed' },
    ...changes,
  } as const;
  return ({ loaders }, contestant, { round, durationMs }) =>
    measureRun(contestant, { ...spec, durationMs }, { loaders, round });
}

/** Each `#` becomes a random number. */
function pipelinedCommands(...commands: string[]): Load {
  return pipelined({ ...counts, commands });
}

function select<Item>(items: Readonly<Record<string, Item>>, parts: readonly string[]): [string, Item][] {
  return Object.entries(items).filter(([name]) => parts.some((part) => name.includes(part)));
}

async function startWithWorkers(program: string): Promise<RunningServer> {
  const [nodeCount, workers] = [3, 2];
  const firstPort = await findFreePortRange(nodeCount * (1 + workers));
  if (firstPort === undefined) throw new Error('no free ports for the workers');
  const nodes = Array.from({ length: nodeCount }, (_, index) => {
    const port = firstPort + index * (1 + workers);
    return { id: `n${index + 1}`, addr: `127.0.0.1:${port}`, peerAddr: `127.0.0.1:${port + 1}`, workers };
  });
  return await startVersion(program, { nodes: nodeCount, settings: { groups, nodes } });
}
