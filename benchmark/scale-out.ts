/**
 * CPU of all nodes per operation, by the number of nodes. Each node has 24 connections. Only atomic updates are fsynced.
 *
 * Each operation is measured twice: routed by `CLUSTER SLOTS`, which leads to the first replica of each key as the client library
 * does, and sent to any node, as other Redis clients do. All setups run at once and are driven alternately, so only the ratios of one run are meaningful.
 *
 * The setup `3x3` is three independent clusters of three nodes that are driven together. It has as many processes and connections as nine
 * nodes, so it shows how much of their cost comes from sharing this machine's cores and caches.
 *
 *   npx node benchmark/scale-out.ts [--nodes 3,3x3,9] [--rounds 5] [--seconds 1] [--warm-up 5] [--only INCR]
 */

import { once } from 'node:events';
import { connect } from 'node:net';
import { parseArgs } from 'node:util';

import { slotOf } from '../src/core/ring/partitioner.ts';
import { ProcessRegistry } from './server-process.ts';
import { readCpuSeconds, readMainThreadSeconds, readWriteCalls } from './suite/process-stats.ts';
import { computeSpread } from './suite/spread.ts';
import { redisClient, startStore, type RunningStore } from './suite/store-cluster.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '3,3x3,9' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1' },
    // Seconds of load per node before measuring. Each process compiles its own code, and the processes share the cores.
    'warm-up': { type: 'string', default: '5' },
    only: { type: 'string', default: '' },
  },
});
const connectionsPerNode = 24;
const keyCount = 5_000;
const value = 'v'.repeat(100);

const operations = [
  { name: 'SET', prefix: 'key:', rest: [value] },
  { name: 'GET', prefix: 'key:', rest: [] },
  { name: 'INCR', prefix: 'count:', rest: [] },
] as const;
const routes = ['cluster mode', 'any node'] as const;

/** The encoded requests that each node of a cluster gets. */
async function requestsFor(
  { urls, cluster }: RunningStore,
  { name, prefix, rest }: (typeof operations)[number],
  route: (typeof routes)[number],
): Promise<readonly (readonly Buffer[])[]> {
  const redis = redisClient(cluster.node('n1'), {});
  const ranges = await redis.cluster('SLOTS').finally(() => redis.disconnect());
  const keys = Array.from({ length: keyCount }, (_, index) => `${prefix}${index}`);
  const ports = keys.map((key) => {
    const slot = slotOf(Buffer.from(key));
    return ranges.find(([from, to]) => from <= slot && slot <= to)?.[2]?.[1];
  });
  const encode = (words: readonly string[]): Buffer =>
    Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
  // Each key has one node, as in Redis' cluster mode.
  return cluster.nodes.map(({ address }, at) =>
    keys
      .filter((_, index) =>
        route === 'any node' ? index % urls.length === at : ports[index] === address.port,
      )
      .map((key) => encode([name, key, ...rest])),
  );
}

/** One cluster of a setup, with the requests for each of its nodes. */
interface Load {
  readonly store: RunningStore;
  readonly requests: readonly (readonly Buffer[])[];
}

/** The cost of one operation, summed over all nodes. */
interface Cost {
  readonly cpuMicros: number;
  readonly mainThreadMicros: number;
  readonly writeCalls: number;
}

/** Runs a closed loop on all clusters of a setup. */
async function drive(loads: readonly Load[], seconds: number): Promise<Cost> {
  const endMs = performance.now() + 1_000 * seconds;
  let done = 0;
  const loop = async (url: URL, own: readonly Buffer[]): Promise<void> => {
    const socket = connect({ host: url.hostname, port: Number(url.port), noDelay: true });
    const send = (): boolean => socket.write(own[Math.floor(Math.random() * own.length)] ?? '');
    // A reply is short, so it arrives in one piece.
    socket.on('data', (reply: Buffer) => {
      if (reply[0] !== '-'.charCodeAt(0)) done++;
      if (performance.now() >= endMs) socket.destroy();
      else send();
    });
    send();
    await once(socket, 'close');
  };
  const pids = loads.flatMap(({ store }) => store.pids);
  const meter = (read: typeof readCpuSeconds): (() => number) => {
    const before = read(pids) ?? Number.NaN;
    return () => ((read(pids) ?? Number.NaN) - before) / done;
  };
  const [cpu, mainThread, writeCalls] = [
    meter(readCpuSeconds),
    meter(readMainThreadSeconds),
    meter(readWriteCalls),
  ];
  await Promise.all(
    loads.flatMap(({ store, requests }) =>
      store.urls.flatMap((url, at) =>
        Array.from({ length: connectionsPerNode }, () => loop(url, requests[at] ?? [])),
      ),
    ),
  );
  return { cpuMicros: 1e6 * cpu(), mainThreadMicros: 1e6 * mainThread(), writeCalls: writeCalls() };
}

/** Returns one table row: the median cost in each setup, and the CPU of the last setup relative to each of the others. */
async function measure(
  setups: readonly (readonly RunningStore[])[],
  operation: (typeof operations)[number],
  route: (typeof routes)[number],
): Promise<string> {
  const loadOf = async (store: RunningStore): Promise<Load> => ({
    store,
    requests: await requestsFor(store, operation, route),
  });
  const all = await Promise.all(
    setups.map(async (stores) => ({ loads: await Promise.all(stores.map(loadOf)), costs: [] as Cost[] })),
  );
  for (const { loads } of all) {
    const nodes = loads.flatMap(({ store }) => store.urls).length;
    // The second route runs mostly code that the first has already warmed up.
    await drive(loads, (nodes * Number(values['warm-up'])) / (route === routes[0] ? 1 : 5));
  }
  for (let round = 0; round < Number(values.rounds); round++)
    for (const { loads, costs } of all) costs.push(await drive(loads, Number(values.seconds)));
  const median = (figures: readonly number[], digits: number): string =>
    (computeSpread(figures)?.median ?? Number.NaN).toFixed(digits);
  const cells = all.map(({ costs }) => {
    const of = (field: keyof Cost, digits: number): string =>
      median(
        costs.map((cost) => cost[field]),
        digits,
      );
    return `${of('cpuMicros', 0)} (${of('mainThreadMicros', 0)}; ${of('writeCalls', 1)})`;
  });
  const last = all.at(-1)?.costs ?? [];
  const ratios = all.slice(0, -1).map(({ costs }) =>
    median(
      costs.map(({ cpuMicros }, round) => (last[round]?.cpuMicros ?? Number.NaN) / cpuMicros),
      2,
    ),
  );
  return `| \`${operation.name}\`, ${route} | ${[...cells, ...ratios].join(' | ')} |`;
}

const names = values.nodes.split(',');
const started = new ProcessRegistry();
try {
  const setups: RunningStore[][] = [];
  for (const name of names) {
    const [nodes = 0, clusters = 1] = name.split('x').map(Number).reverse();
    const stores: RunningStore[] = [];
    while (stores.length < clusters)
      stores.push(
        await started.start(() => startStore(nodes, { durability: 'never', partitioner: 'redis-slots' })),
      );
    setups.push(stores);
  }
  const columns = [
    'µs of CPU (main threads; write calls)',
    ...names.map((name) => `${name} nodes`),
    ...names.slice(0, -1).map((name) => `${names.at(-1)} ÷ ${name}`),
  ];
  console.log(`| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}`);
  for (const operation of operations.filter(({ name }) => name.includes(values.only))) {
    for (const route of routes) console.log(await measure(setups, operation, route));
  }
} finally {
  await started.stop();
}
