/**
 * Compares this checkout with another version of the store, with Kvrocks, or with a bare `node:http` server, under the same loads in the
 * same minutes.
 *
 * Both run all the time and are driven alternately; each round begins with the other server. The result is the ratio of the runs within a
 * round. On a busy machine, compare the servers' CPU per operation instead.
 *
 * Two starts of the same version can differ by 5 % for as long as they run. To resolve smaller differences, pool several `--starts`.
 *
 * Each version chooses its own heap flags. To compare only the code, set `NODE_OPTIONS=--max-semi-space-size=8`: this checkout keeps a
 * size that is set, and releases up to c19ced35 always use 8 MiB.
 *
 *   npm run bench:beside -- 5ecfe3e                       a commit, which is installed in a temporary folder
 *   npm run bench:beside -- ../other --only http-put      a folder with an installed checkout; one kind of load
 *   npm run bench:beside -- db3acec4 --changes            counters, collections, transactions, scans and jobs, beside `SET`
 *   npm run bench:beside -- c19ced35 --regions            `SET` and `EXPIRE` of active-active keys, in two regions
 *   npm run bench:beside -- 3243355c --overview           five Redis commands, BullMQ and web requests, with all clients on one node
 *   npm run bench:beside -- kvrocks                       the commands of the overview, on Kvrocks with two replicas
 *   npm run compare                                       the bare server: the least that Node.js does for a request
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

import { Redis } from 'ioredis';

import { startKvrocks } from './kvrocks-process.ts';
import {
  startBareServer,
  ProcessRegistry,
  type RunningServer,
} from '../test/support/servers/server-process.ts';
import {
  fillKeys,
  measureAlternately,
  runInterleaved,
  smallValueBytes,
  type MeasureContext,
  type PointPlan,
} from './suite/bench.ts';
import {
  missingReason,
  storeHttp,
  storeRedis,
  type Contestant,
  type RunningContestant,
} from './suite/contestants.ts';
import { LoaderPool } from './suite/loader-pool.ts';
import { counts, gets, puts, sortedSetAdds, threeKeyScripts } from './suite/mix.ts';
import type { Run } from './suite/results.ts';
import { measureJobs } from './suite/sections/queues.ts';
import { measureWebRequests } from './suite/sections/web.ts';
import { installVersion, printComparison, type Runs } from './suite/other-version.ts';
import { awaitSettled, groups, startVersion } from './suite/store-cluster.ts';
import { startRegions } from './suite/two-regions.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '7' },
    // How often both clusters are started. Each start runs all rounds.
    starts: { type: 'string', default: '1' },
    // The length of each run.
    seconds: { type: 'string', default: '1' },
    // Rounds that do not count, before the first round of a kind. They are short, because V8 discards the compiled code of an idle process.
    'warm-up': { type: 'string', default: '3' },
    // The name of a load, or else a part of the names of several. May be repeated.
    only: { type: 'string', multiple: true, default: [''] },
    // Atomic updates instead of plain reads and writes. The other version must support key groups.
    changes: { type: 'boolean', default: false },
    // The most common Redis commands, BullMQ and web requests. All clients connect to one node, as they do to the primary of other stores.
    overview: { type: 'boolean', default: false },
    // Active-active keys in two regions of three nodes. The CPU time includes both regions.
    regions: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  },
});

interface Load extends Pick<PointPlan['spec'], 'mix' | 'connections' | 'pipeline'> {
  readonly name: string;
  readonly protocol: Contestant;
  /** The size of the key range that its commands draw from, if it differs from the number of keys. */
  readonly numbers?: number;
}

/** A load that a client library generates. */
interface Application {
  readonly name: string;
  readonly measure: (contestant: RunningContestant, round: number) => Promise<Run>;
}

const keys = 20_000;
const operations = Object.entries({ put: puts, get: gets });
const plainLoads: readonly Load[] = [
  ...[64, 8, 1].flatMap((connections) =>
    operations.map(([name, mix]) => {
      const load = { mix, connections, pipeline: 1, protocol: storeHttp };
      return { ...load, name: `http-${name}, ${connections} connections` };
    }),
  ),
  ...[1, 16].flatMap((pipeline) =>
    operations.map(([name, mix]) => {
      const load = { mix, connections: 64, pipeline, protocol: storeRedis };
      return { ...load, name: `redis-${name}, 64 connections, pipeline ${pipeline}` };
    }),
  ),
  ...[1, 16].map((pipeline) => {
    const protocol = { ...storeHttp, dialog: { kind: 'http', w: 1 } } as const;
    return { name: `PUT at w=1, pipeline ${pipeline}`, mix: puts, connections: 64, pipeline, protocol };
  }),
  { name: 'lone SET', mix: puts, connections: 1, pipeline: 1, protocol: storeRedis },
];

const members = 1_000_000;
const largeZadd = 'ZADD, large';
const ofRedis = { connections: 64, pipeline: 1, protocol: storeRedis };
const changeLoads: readonly Load[] = [
  { ...ofRedis, name: 'SET', mix: puts },
  { ...ofRedis, name: 'GET', mix: gets },
  // The writes in flight make the replicas' hashes differ, so that a scan has to compare their lists.
  { ...ofRedis, name: 'SCAN under writes', mix: { ...puts, shares: { scan: 0.2, update: 0.8 } } },
  ...Object.entries({
    INCR: ['INCR n#'],
    'INCR, new keys': ['INCR n#-#'],
    'INCR, one key': ['INCR hot'],
    'HSET, small': ['HSET h# name value#'],
    'EVAL of one INCR': [`EVAL "return redis.call('INCR', KEYS[1])" 1 n#`],
    'MULTI, random keys': ['MULTI', 'INCR m#', 'INCR m#', 'EXEC'],
    'MULTI, one group': ['MULTI', 'INCR {g}#', 'INCR {g}#', 'EXEC'],
  }).map(([name, commands]) => ({ ...ofRedis, name, mix: { ...counts, commands } })),
  // A Node.js application shares one connection, so these rates limit the whole process.
  ...Object.entries({
    SET: 'SET ps# value#',
    INCR: 'INCR pi#',
    HSET: 'HSET ph# name value#',
    RPUSH: 'RPUSH pl# job',
    EVAL: `EVAL "return redis.call('INCR', KEYS[1])" 1 pn#`,
  }).map(([name, command]) => {
    const load = { ...ofRedis, connections: 1, pipeline: 100, numbers: 2_000 };
    return { ...load, name: `${name}, pipelined`, mix: { ...counts, commands: [command] } };
  }),
  { ...ofRedis, name: largeZadd, mix: { ...counts, commands: ['ZADD long # #'] }, numbers: members },
];
const overviewLoads: readonly Load[] = [
  { ...ofRedis, name: 'SET', mix: puts },
  { ...ofRedis, name: 'GET', mix: gets },
  { ...ofRedis, name: 'INCR', mix: { ...counts, commands: ['INCR n#'] } },
  { ...ofRedis, name: 'ZADD', mix: sortedSetAdds, numbers: members },
  { ...ofRedis, name: 'three-key script', connections: 32, mix: threeKeyScripts },
];
const sessionPrefix = 'session:';
const regionLoads: readonly Load[] = Object.entries({
  SET: `SET ${sessionPrefix}# ${'x'.repeat(smallValueBytes)} EX 3600`,
  EXPIRE: `EXPIRE ${sessionPrefix}# 3600`,
}).flatMap(([name, command]) => {
  const load = { ...ofRedis, mix: { ...counts, commands: [command] } };
  return [
    { ...load, name },
    { ...load, name: `${name}, pipelined`, connections: 1, pipeline: 100 },
  ];
});
const [version] = positionals;
const [bare, kvrocks] = ['bare', 'kvrocks'];
const isOverview = values.overview || version === kvrocks;
const usesGroups = values.changes || isOverview;
const loads = chooseLoads();
const jobs: Application = {
  name: 'BullMQ job',
  measure: (contestant, round) => measureJobs(contestant, { jobs: 2_000, round }),
};
const webRequests: Application = {
  name: 'web request',
  measure: (contestant, round) =>
    measureWebRequests(contestant, { durationMs: Number(values.seconds) * 1_000, round }),
};
const applications = [
  ...(usesGroups && version !== kvrocks ? [jobs] : []),
  ...(usesGroups ? [webRequests] : []),
];

const names = [...loads, ...applications].map(({ name }) => name);
const chosen = new Set(
  values.only.flatMap((part) =>
    names.includes(part) ? [part] : names.filter((name) => name.includes(part)),
  ),
);

const here = join(import.meta.dirname, '..');

function chooseLoads(): readonly Load[] {
  if (isOverview) return overviewLoads;
  if (values.regions) return regionLoads;
  return values.changes ? changeLoads : plainLoads;
}

async function compare(
  bench: MeasureContext,
  load: Load,
  servers: readonly RunningContestant[],
): Promise<Runs> {
  const measure = async (seconds: string, rounds: number): Promise<readonly (readonly Run[])[]> => {
    const { name: operation, protocol, numbers = keys, ...shape } = load;
    const time = { durationMs: Number(seconds) * 1_000, warmUpMs: 100, pace: { kind: 'closed' } } as const;
    const spec = { ...shape, ...time, keys: numbers, valueBytes: smallValueBytes };
    const plans = servers.map(({ id, server }) => ({
      contestant: { ...protocol, id, server },
      operation,
      at: shape.connections,
      spec,
    }));
    return (await measureAlternately(bench, plans, rounds)).map(({ runs }) => runs);
  };
  await measure('1', Number(values['warm-up']));
  const [fresh = [], old = []] = await measure(values.seconds, Number(values.rounds));
  return { fresh, old };
}

async function compareApplication(
  bench: MeasureContext,
  { name, measure }: Application,
  servers: readonly RunningContestant[],
): Promise<Runs> {
  const warmUpRounds = Number(values['warm-up']);
  const plans = servers.map((contestant) => ({ contestant, operation: name, at: 0 }));
  const points = await runInterleaved(bench, plans, {
    rounds: warmUpRounds + Number(values.rounds),
    run: ({ contestant }, round) => measure(contestant, round),
  });
  const [fresh = [], old = []] = points.map(({ runs }) => runs.slice(warmUpRounds));
  return { fresh, old };
}

function startStore(program: string): () => Promise<RunningServer> {
  if (values.regions) return () => startRegions(program, sessionPrefix, 'any');
  return async () => {
    const server = await startVersion(program, { nodes: 3, settings: usesGroups ? { groups } : {} });
    return isOverview ? { ...(await awaitSettled(server)), urls: server.urls.slice(0, 1) } : server;
  };
}

async function fillSortedSet({ server }: RunningContestant): Promise<void> {
  const { hostname, port } = server.urls[0] ?? new URL('');
  const client = new Redis(Number(port), hostname);
  const atOnce = 5_000;
  for (let first = 0; first < members; first += atOnce) {
    const added = Array.from({ length: atOnce }, (_, at) => [first + at, first + at]);
    await client.zadd('long', ...added.flat());
  }
  client.disconnect();
}

async function fillSessions({ server }: RunningContestant): Promise<void> {
  const { hostname, port } = server.urls[0] ?? new URL('');
  const client = new Redis(Number(port), hostname);
  const [atOnce, value] = [100, 'x'.repeat(smallValueBytes)];
  for (let first = 0; first < keys; first += atOnce)
    await Promise.all(
      Array.from({ length: atOnce }, (_, at) => client.setex(`${sessionPrefix}${first + at}`, 3_600, value)),
    );
  client.disconnect();
}

if (version === undefined || values.help) {
  process.stdout.write(
    `npm run bench:beside -- <commit, or a folder with an installed checkout, or "${kvrocks}", or "${bare}">\n` +
      '  [--starts 1] [--rounds 7] [--seconds 1] [--warm-up 3] [--changes | --overview | --regions] [--only <part of a name>]...\n\n' +
      `Loads:\n${names.map((name) => `  ${name}\n`).join('')}`,
  );
  process.exit(values.help ? 0 : 2);
}
const obstacle = version === kvrocks ? missingReason('kvrocks') : undefined;
if (obstacle !== undefined) {
  process.stderr.write(`${obstacle}\n`);
  process.exit(1);
}
const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-beside-'));
const started = new ProcessRegistry();
try {
  const bench = {
    loaders: await started.start(() => Promise.resolve(new LoaderPool(1))),
    profile: { repeats: 0 },
    say: () => undefined,
  };
  const startOther =
    { [bare]: startBareServer, [kvrocks]: startKvrocks }[version] ??
    startStore(installVersion(version, folder));
  const protocol = isOverview ? storeRedis : storeHttp;
  const pooled = new Map<string, Runs>();
  for (let left = Number(values.starts); left > 0; left--) {
    const add = (name: string, runs: Runs): void => {
      const { fresh = [], old = [] } = pooled.get(name) ?? {};
      const all = { fresh: [...fresh, ...runs.fresh], old: [...old, ...runs.old] };
      pooled.set(name, all);
      if (left === 1) printComparison(name, all);
    };
    const servers = [
      { ...protocol, id: 'this', server: await started.start(startStore(installVersion(here, folder))) },
      { ...protocol, id: 'other', server: await started.start(startOther) },
    ];
    for (const server of servers) {
      if (values.regions) await fillSessions(server);
      else await fillKeys(bench, server, { to: keys, valueBytes: smallValueBytes });
    }
    for (const load of loads) {
      const isSpoken = version !== bare || load.protocol === storeHttp;
      if (!isSpoken || !chosen.has(load.name)) continue;
      if (load.name === largeZadd) for (const server of servers) await fillSortedSet(server);
      add(load.name, await compare(bench, load, servers));
    }
    for (const application of applications.filter(({ name }) => chosen.has(name)))
      add(application.name, await compareApplication(bench, application, servers));
    if (left > 1) await Promise.all(servers.map(({ server }) => server.stop()));
  }
} finally {
  await started.stop();
  await rm(folder, { recursive: true, force: true });
}
