/**
 * Waits until a cluster is quiescent ("at rest") after its faults. Every node must be running, see all other nodes, and be authoritative
 * for its partitions (known to lack no acknowledged write). Replicas must hold the same versions, and no hint, Paxos promise or unused
 * B+tree page may be left. If the plan makes the tombstone GC watermarks ("floors") advance fast, they must also have passed the last
 * write.
 */

import { placementOfRecord } from '../../core/ring/cluster-record.ts';
import { replicasConverge } from '../checkers/replicas-converge.ts';
import { treesOf } from '../checkers/trees-are-whole.ts';
import { sumsOf } from '../held-by-nodes.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { startWithinMicros, type Stage } from './under-faults.ts';

const restWithinMicros = 120_000_000;
/** Inspecting all Paxos promises and trees is as expensive as many events. */
const lookEveryMicros = 200_000;

/** Resolves to a list of problems: the reasons why the cluster is still busy after two minutes, and any failed starts. */
export async function rest(stage: Stage): Promise<string[]> {
  const { world, cluster, plan } = stage;
  const failed = (): string[] => cluster.failedStarts.splice(0);
  if (!(await cluster.startAll(startWithinMicros))) return ['a node did not start', ...failed()];
  // Wait until writes that were still waiting for a replica at the last fault have timed out and stored their hints.
  await world.sleep(4_000 * plan.timing.requestTimeoutMs);
  let lastTimestampMs = latestWallMs(cluster);
  const record = cluster.nodes[0]?.api?.members.record;
  if (record !== undefined) cluster.placement = placementOfRecord(record, plan.quorum.n);
  const deadline = world.scheduler.nowMicros + restWithinMicros;
  for (;;) {
    const unrest = await unrestIn(stage, lastTimestampMs);
    if (unrest.length === 0 || world.scheduler.nowMicros >= deadline) return [...unrest, ...failed()];
    const hasHints = cluster.nodes.some(({ store }) => (store?.hints().length ?? 0) > 0);
    await world.sleep(lookEveryMicros);
    // The replay of a hint may rewrite its key.
    if (hasHints) lastTimestampMs = latestWallMs(cluster);
  }
}

async function unrestIn({ cluster, plan }: Stage, lastTimestampMs: number): Promise<string[]> {
  const hasFastFloors = plan.timing.floorLagMs * 1_000 < restWithinMicros;
  const busy = cluster.nodes.flatMap((node) => {
    const { id, api, store } = node;
    if (api === undefined || store === undefined) return [`${id} is down`];
    const reasons = new Set(api.floor().partitions.map(({ reason }) => reason));
    return [
      ...api.peers().flatMap((peer) => (peer.up ? [] : [`${id} does not see ${peer.id}`])),
      ...store.hints().map(({ target }) => `${id} keeps hints for ${target}`),
      ...(store.status().doubt === false ? [] : [`${id} does not vouch yet (${store.status().doubt})`]),
      ...(!hasFastFloors || hasFloorPast(node, lastTimestampMs)
        ? []
        : [`the tombstone floor of ${id} has not passed the last write (${[...reasons].join(', ')})`]),
    ];
  });
  if (busy.length > 0) return busy;
  const differing = replicasConverge({ copies: [], sums: sumsOf(cluster, plan.partitions) });
  if (differing.length > 0) return differing.map(({ message }) => message);
  const left = await Promise.all(
    cluster.nodes.map(async ({ id, store }) => {
      if (store === undefined) return [];
      const { torn, wasteful } = await treesOf(store.pages, plan.partitions);
      return [
        ...(await store.storedPromises(9)).map(() => `${id} keeps a Paxos promise`),
        ...torn.map(() => `${id} lacks pages of a tree`),
        ...wasteful.map(() => `${id} keeps dead pages of a tree`),
      ];
    }),
  );
  return left.flat();
}

export function latestWallMs({ nodes }: SimCluster): number {
  return Math.max(...nodes.map(({ hardware }) => hardware.wallMs()));
}

export function hasFloorPast({ api }: SimNode, timestampMs: number): boolean {
  return api?.floor().partitions.every(({ floorMs }) => floorMs > timestampMs) === true;
}
