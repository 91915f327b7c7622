/**
 * Waits until a cluster is quiescent after fault injection. Every node must be running, see all other nodes as up, and be
 * authoritative for its partitions. Replicas must hold the same versions, and no hint, Paxos
 * promise or unused B+tree page may be left. If the floors advance fast in this run, they must also have passed
 * the last write.
 */

import { toPlacement } from '../../core/cluster/cluster-record.ts';
import { checkReplicasConverge } from '../checkers/replicas-converge.ts';
import { inspectBTrees } from '../checkers/btree-integrity.ts';
import { collectPartitionHashes } from '../cluster-inspection.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { startTimeoutMicros, type ScenarioContext } from './fault-phase.ts';

const quiescenceTimeoutMicros = 120_000_000;
/** Polling interval. It is long because inspecting all Paxos promises and B+trees costs as much as simulating many events. */
const pollMicros = 200_000;
/** How long a node may refuse writes after a crash soon after its disk hung (docs/reference/known-gaps.md, "Clocks"). */
const clockBoundLeadMsMax = 30_000;

/**
 * Waits until the cluster is quiescent. Resolves to a list of problems: any nodes that failed to start and, if the cluster is still busy
 * after two minutes, the reasons why.
 */
export async function awaitQuiescence(context: ScenarioContext): Promise<string[]> {
  const { world, cluster, plan } = context;
  const takeFailedStarts = (): string[] => cluster.failedStarts.splice(0);
  if (!(await cluster.startAll(startTimeoutMicros))) return ['a node did not start', ...takeFailedStarts()];
  // Writes may still be waiting for a replica after the last fault. Let them time out and store their hints.
  await world.sleep(4_000 * plan.timing.requestTimeoutMs);
  await awaitClockBounds(context);
  let lastTimestampMs = latestWallMs(cluster);
  const record = cluster.nodes[0]?.api?.members.record;
  if (record !== undefined) cluster.placement = toPlacement(record, plan.quorum.n);
  const deadlineMicros = world.scheduler.nowMicros + quiescenceTimeoutMicros;
  for (;;) {
    const pendingWork = await findPendingWork(context, lastTimestampMs);
    if (pendingWork.length === 0 || world.scheduler.nowMicros >= deadlineMicros)
      return [...pendingWork, ...takeFailedStarts()];
    const hasHints = cluster.nodes.some(({ store }) => (store?.hints().length ?? 0) > 0);
    await world.sleep(pollMicros);
    // Replaying a hint may rewrite its key with a new timestamp.
    if (hasHints) lastTimestampMs = latestWallMs(cluster);
  }
}

/** A node refuses writes and Paxos ballots until the clocks have reached the bound from which it started. */
export async function awaitClockBounds({ world, cluster, plan }: ScenarioContext): Promise<void> {
  for (const { micros, leadMs } of cluster.nodes.flatMap((node) => node.startsAhead)) {
    const remainingMicros =
      micros + 1_000 * (leadMs + plan.timing.clockSkewMsMax) - world.scheduler.nowMicros;
    if (leadMs <= clockBoundLeadMsMax && remainingMicros > 0) await world.sleep(remainingMicros);
  }
}

async function findPendingWork(
  { cluster, plan }: ScenarioContext,
  lastTimestampMs: number,
): Promise<string[]> {
  const hasFastFloors = plan.timing.floorLagMs * 1_000 < quiescenceTimeoutMicros;
  const pendingWork = cluster.nodes.flatMap((node) => {
    const { id, api, store } = node;
    if (api === undefined || store === undefined) return [`${id} is down`];
    const floorReasons = new Set(api.floor().partitions.map(({ reason }) => reason));
    return [
      ...api.peers().flatMap((peer) => (peer.up ? [] : [`${id} considers ${peer.id} down`])),
      // compat(0.12.0): its store has no direct commits.
      ...(node.runsEarlierRelease || store.commits.heldKeys.isEmpty
        ? []
        : [`${id} is still in doubt about a direct commit`]),
      ...store.hints().map(({ target }) => `${id} still has hints for ${target}`),
      ...(store.status().lossReason === false
        ? []
        : [`${id} is not yet authoritative for its partitions (cause: ${store.status().lossReason})`]),
      ...(!hasFastFloors || hasFloorPassed(node, lastTimestampMs)
        ? []
        : [`the tombstone floor of ${id} has not passed the last write (${[...floorReasons].join(', ')})`]),
    ];
  });
  if (pendingWork.length > 0) return pendingWork;
  const divergences = checkReplicasConverge({
    copies: [],
    hashes: collectPartitionHashes(cluster, plan.partitions),
  });
  if (divergences.length > 0) return divergences.map(({ message }) => message);
  const leftovers = await Promise.all(
    cluster.nodes.map(async ({ id, store }) => {
      if (store === undefined) return [];
      const { incomplete, bloated } = await inspectBTrees(store.pages, plan.partitions);
      return [
        ...(await store.storedPromises(9)).map(() => `${id} still has a Paxos promise`),
        ...incomplete.map(() => `${id} is missing pages of a B+tree`),
        ...bloated.map(() => `${id} still has unused B+tree pages`),
      ];
    }),
  );
  return leftovers.flat();
}

export function latestWallMs({ nodes }: SimCluster): number {
  return Math.max(...nodes.map(({ hardware }) => hardware.wallMs()));
}

export function hasFloorPassed({ api }: SimNode, timestampMs: number): boolean {
  return api?.floor().partitions.every(({ floorMs }) => floorMs > timestampMs) === true;
}
