/**
 * Measures the memory, disk usage and latency of a single server process as its key count grows.
 *
 * This section starts its own servers: one mini-dynamo node, one Redis server and one etcd member. All are filled to each key count and
 * measured, before moving on to the next count.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { startEtcd } from '../../etcd-process.ts';
import { startRedis } from '../../../test/support/servers/redis-process.ts';
import {
  awaitAllStarts,
  fillKeys,
  measureAlternately,
  smallValueBytes,
  defaultLoad,
  warmUp,
  type Bench,
  type PointPlan,
} from '../bench.ts';
import {
  etcdMembers,
  plainRedis,
  storeRedis,
  type Contestant,
  type RunningContestant,
} from '../contestants.ts';
import { gets, puts } from '../mix.ts';
import { startStore } from '../store-cluster.ts';
import { bytesInFolder, readResidentBytes } from '../process-stats.ts';
import type { Footprint, Point, Section } from '../results.ts';
import { round } from '../../../test/support/figures/spread.ts';

export const singleStore: Contestant = {
  ...storeRedis,
  id: 'store-single',
  name: 'mini-dynamo, one node, Redis protocol',
  about: 'one node, N = R = W = 1: a write is on its disk when it is acknowledged',
};

export const singleEtcd: Contestant = {
  ...etcdMembers,
  id: 'etcd-single',
  name: 'etcd, one member, JSON gateway',
  about: 'one member: a write is on its disk when it is acknowledged',
};

interface Growing {
  readonly contestant: RunningContestant;
  readonly baseResidentBytes: number | undefined;
  readonly keysMax: number;
}

export async function measureKeys(bench: Bench): Promise<Pick<Section, 'settings' | 'points'>> {
  const points: Point[] = [];
  const servers = [
    { contestant: singleStore, start: () => startStore(1) },
    { contestant: plainRedis, start: startRedis },
    { contestant: singleEtcd, start: () => startEtcd(1) },
  ].filter(({ contestant }) => bench.canRun(contestant));
  const started = await awaitAllStarts(
    servers.map(async ({ contestant, start }) => ({ ...contestant, server: await bench.start(start) })),
  );
  try {
    const growing: Growing[] = [];
    for (const contestant of started) growing.push(await beforeGrowth(bench, contestant));
    let before = 0;
    for (const keys of bench.profile.keyCounts) {
      points.push(...(await measureStep(bench, growing, { before, keys })));
      before = keys;
    }
  } finally {
    await Promise.all(started.map(({ server }) => server.stop()));
  }
  return {
    points,
    settings: { 'value bytes': String(smallValueBytes), connections: String(bench.profile.usualConnections) },
  };
}

async function beforeGrowth(bench: Bench, contestant: RunningContestant): Promise<Growing> {
  await warmUp(bench, contestant);
  await sleep(bench.profile.settleMs);
  return {
    contestant,
    baseResidentBytes: readResidentBytes(contestant.server.pids),
    keysMax: contestant.dialog.kind === 'etcd' ? bench.profile.etcdKeysMax : Infinity,
  };
}

async function measureStep(
  bench: Bench,
  growing: readonly Growing[],
  { before, keys }: { readonly before: number; readonly keys: number },
): Promise<Point[]> {
  const { rounds, settleMs } = bench.profile;
  const grown = growing.filter(({ keysMax }) => keys <= keysMax);
  const footprints: Footprint[] = [];
  for (const { contestant, baseResidentBytes } of grown) {
    const startedMs = performance.now();
    await fillKeys(bench, contestant, { from: before, to: keys, valueBytes: smallValueBytes });
    const fillSeconds = round((performance.now() - startedMs) / 1_000, 2);
    await sleep(settleMs);
    const { server } = contestant;
    footprints.push({
      residentBytes: readResidentBytes(server.pids) ?? null,
      baseResidentBytes: baseResidentBytes ?? null,
      // A server without persistence has an empty folder.
      diskBytes: server.folder === undefined ? null : await bytesInFolder(server.folder),
      fillSeconds,
    });
  }
  const points: Point[] = [];
  for (const [operation, mix] of [['GET', gets] as const, ['PUT', puts] as const]) {
    const plans = grown.map(({ contestant }): PointPlan => {
      return { contestant, operation, at: keys, spec: { ...defaultLoad(bench), keys, mix } };
    });
    const measured = await measureAlternately(bench, plans, rounds);
    points.push(
      ...measured.map((point, index) => {
        const footprint = footprints[index];
        return operation === 'GET' && footprint !== undefined ? { ...point, footprint } : point;
      }),
    );
  }
  return points;
}
