/**
 * Compares this checkout with another one, under consumers that poll empty streams with `XREADGROUP` as fast as they can. Both clusters run
 * all the time and are driven alternately. On a busy machine, compare the servers' CPU time per poll.
 *
 *   node benchmark/empty-polls.ts ../other [--rounds 7]
 */

import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

import { Redis } from 'ioredis';

import type { RunningServer } from './server-process.ts';
import { readCpuSeconds } from './suite/process-stats.ts';
import { computeSpread } from './suite/spread.ts';
import { startVersion } from './suite/store-cluster.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '7' } },
});
const [other] = positionals;
if (other === undefined) throw new Error('give the folder of an installed checkout');
const runMs = 2_000;
const loads = [
  { consumers: 1, streams: 1 },
  { consumers: 32, streams: 1 },
  { consumers: 32, streams: 32 },
];

const servers: RunningServer[] = [];
try {
  for (const folder of [join(import.meta.dirname, '..'), resolve(other)]) {
    servers.push(await startVersion(join(folder, 'src', 'cli', 'main.ts'), { nodes: 3 }));
  }
  console.log(
    'This checkout ÷ the other, median of the rounds:\n\n| consumers | streams | polls per second | polls per CPU second |\n|---|---|---|---|',
  );
  for (const load of loads) {
    const ratios: (readonly [number, number])[] = [];
    // The first two rounds warm the servers up.
    for (let round = -2; round < Number(values.rounds); round++) {
      const runs = new Map<RunningServer, Run>();
      for (const server of round % 2 === 0 ? servers : servers.toReversed())
        runs.set(server, await poll(server, load));
      const [own, base] = servers.map((server) => runs.get(server));
      if (round >= 0 && own && base)
        ratios.push([own.perSecond / base.perSecond, own.perCpuSecond / base.perCpuSecond]);
    }
    const medians = [0, 1].map((column) =>
      computeSpread(ratios.map((pair) => pair[column]))?.median.toFixed(2),
    );
    console.log(`| ${load.consumers} | ${load.streams} | ${medians.join(' | ')} |`);
  }
} finally {
  await Promise.all(servers.map((server) => server.stop()));
}

interface Run {
  readonly perSecond: number;
  readonly perCpuSecond: number;
}

async function poll(
  { urls, pids }: RunningServer,
  { consumers, streams }: (typeof loads)[number],
): Promise<Run> {
  const clients = Array.from(
    { length: consumers },
    (_, index) => new Redis(Number(urls[index % urls.length]?.port)),
  );
  const keyOf = (index: number): string => `jobs:${consumers}:${streams}:${index % streams}`;
  // All but the first of these calls for a stream fail with BUSYGROUP.
  await Promise.allSettled(
    clients.map((client, index) => client.xgroup('CREATE', keyOf(index), 'g', '$', 'MKSTREAM')),
  );
  const [cpuBefore = NaN, beganMs] = [readCpuSeconds(pids), performance.now()];
  let polls = 0;
  await Promise.all(
    clients.map(async (client, index) => {
      for (; performance.now() < beganMs + runMs; polls++)
        await client.xreadgroup('GROUP', 'g', `c${index}`, 'STREAMS', keyOf(index), '>');
    }),
  ).finally(() => clients.forEach((client) => client.disconnect()));
  const seconds = (performance.now() - beganMs) / 1_000;
  return { perSecond: polls / seconds, perCpuSecond: polls / ((readCpuSeconds(pids) ?? NaN) - cpuBefore) };
}
