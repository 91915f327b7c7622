/**
 * CPU of all nodes for one operation, by the number of nodes. Each node has 24 connections, and nothing is fsynced.
 *
 * Each operation is measured twice: sent to the first replica of its key, as the client library does, and to any node, as Redis
 * clients do. All clusters run at once and are driven alternately, so only the ratios of one run mean something.
 *
 *   npx node benchmark/scale-out.ts [--nodes 3,5,9] [--rounds 5] [--seconds 1] [--only INCR]
 */

import { once } from 'node:events';
import { connect } from 'node:net';
import { parseArgs } from 'node:util';

import { placementOfRecord } from '../src/core/ring/cluster-record.ts';
import { parseRecord } from '../src/core/ring/cluster-record-text.ts';
import { partitionOf, tokenOf } from '../src/core/ring/token.ts';
import { clusterSchema } from '../src/frontends/http/openapi/response-schemas.ts';
import { Started, textOf } from './server-process.ts';
import { cpuSecondsOf } from './suite/process-stats.ts';
import { spreadOf } from './suite/spread.ts';
import { startStore, type RunningStore } from './suite/store-cluster.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '3,5,9' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1' },
    only: { type: 'string', default: '' },
  },
});
const connectionsPerNode = 24;
const keyCount = 5_000;
/** Each process compiles its code separately, so a larger cluster needs more operations to warm up. */
const warmUpPerNode = 12_000;
const value = 'v'.repeat(100);

const operations = [
  { name: 'SET', prefix: 'key:', rest: [value] },
  { name: 'GET', prefix: 'key:', rest: [] },
  { name: 'INCR', prefix: 'count:', rest: [] },
] as const;
const routes = ['first replica', 'any node'] as const;

/** The encoded requests that each node of a cluster gets. */
async function requestsFor(
  { urls, cluster }: RunningStore,
  { name, prefix, rest }: (typeof operations)[number],
  route: (typeof routes)[number],
): Promise<readonly (readonly Buffer[])[]> {
  const { record } = clusterSchema.parse(JSON.parse(await textOf(new URL('/cluster', urls[0]))));
  const placement = placementOfRecord(parseRecord(JSON.stringify(record)), 3);
  const keys = Array.from({ length: keyCount }, (_, index) => `${prefix}${index}`);
  const firstReplica = (key: string): string | undefined =>
    placement.owners(partitionOf(tokenOf(Buffer.from(key)), placement.partitions))[0];
  const encode = (words: readonly string[]): Buffer =>
    Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
  // Each key has one node, as in Redis' cluster mode.
  return cluster.nodes.map(({ id }, at) =>
    keys
      .filter((key, index) => (route === 'any node' ? index % urls.length === at : firstReplica(key) === id))
      .map((key) => encode([name, key, ...rest])),
  );
}

/** Runs a closed loop until `isOver`, and resolves to the microseconds of CPU per operation. */
async function drive(
  { urls, pids }: RunningStore,
  requests: readonly (readonly Buffer[])[],
  isOver: (done: number) => boolean,
): Promise<number> {
  let done = 0;
  const loop = async (url: URL, own: readonly Buffer[]): Promise<void> => {
    const socket = connect({ host: url.hostname, port: Number(url.port), noDelay: true });
    const send = (): boolean => socket.write(own[Math.floor(Math.random() * own.length)] ?? '');
    // A reply is short, so it arrives in one piece.
    socket.on('data', (reply: Buffer) => {
      if (reply[0] !== '-'.charCodeAt(0)) done++;
      if (isOver(done)) socket.destroy();
      else send();
    });
    send();
    await once(socket, 'close');
  };
  const beforeSeconds = cpuSecondsOf(pids) ?? 0;
  await Promise.all(
    urls.flatMap((url, at) =>
      Array.from({ length: connectionsPerNode }, () => loop(url, requests[at] ?? [])),
    ),
  );
  return (((cpuSecondsOf(pids) ?? 0) - beforeSeconds) * 1e6) / done;
}

async function measure(
  stores: readonly RunningStore[],
  operation: (typeof operations)[number],
  route: (typeof routes)[number],
): Promise<string> {
  const loads = await Promise.all(
    stores.map(async (store) => ({
      store,
      requests: await requestsFor(store, operation, route),
      micros: [] as number[],
    })),
  );
  for (const { store, requests } of loads)
    await drive(store, requests, (done) => done >= warmUpPerNode * requests.length);
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const { store, requests, micros } of loads) {
      const endMs = performance.now() + 1_000 * Number(values.seconds);
      micros.push(await drive(store, requests, () => performance.now() >= endMs));
    }
  }
  const median = (figures: readonly number[]): number => spreadOf(figures)?.median ?? Number.NaN;
  const ratios = loads
    .at(-1)
    ?.micros.map((micros, round) => micros / (loads[0]?.micros[round] ?? Number.NaN));
  const cells = [...loads.map(({ micros }) => median(micros).toFixed(0)), median(ratios ?? []).toFixed(2)];
  return `| \`${operation.name}\`, ${route} | ${cells.join(' | ')} |`;
}

const sizes = values.nodes.split(',').map(Number);
const started = new Started();
try {
  const stores: RunningStore[] = [];
  for (const nodes of sizes)
    stores.push(await started.start(() => startStore(nodes, { durability: 'never' })));
  const columns = ['µs of CPU', ...sizes.map((nodes) => `${nodes} nodes`), `${sizes.at(-1)} ÷ ${sizes[0]}`];
  console.log(`| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}`);
  for (const operation of operations.filter(({ name }) => name.includes(values.only))) {
    for (const route of routes) console.log(await measure(stores, operation, route));
  }
} finally {
  await started.stop();
}
