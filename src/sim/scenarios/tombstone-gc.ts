/**
 * Scenario: tombstones are purged, but deleted keys are never resurrected. Clients put, delete and let values expire while the floor advances
 * every `floorMs`. Nodes crash and networks fail. One node is isolated for 100 times `floorMs`. It
 * rejoins with its current disk or, if the quorum tolerates a lost disk, with an old snapshot of its disk.
 *
 * At the end, all faults are healed and the floor passes the last write. Then every key is read, and the disks are searched for traces
 * of deleted keys. Reads from earlier in the run are checked too, unless the quorum is sloppy.
 */

import { clientLimits } from '../../serving/client-limits.ts';
import { checkNoOvertakenWrites } from '../checkers/keys-are-registers.ts';
import { checkMonotonicReads } from '../checkers/monotonic-reads.ts';
import { type NodeTombstones, checkTombstonesPurged } from '../checkers/tombstones-are-purged.ts';
import { attributePurgedDeletes } from '../clients/purged-deletes.ts';
import { collectPartitionHashes } from '../cluster-inspection.ts';
import type { ReadOperation } from '../clients/history.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { DiskSnapshot } from '../disk/sim-disk.ts';
import type { SimNode } from '../sim-node.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import {
  hasLinearizableKeys,
  unreliableNodesMax,
  isSloppy,
  withMajorityReads,
  type SwarmPlan,
} from '../plans/swarm-plan.ts';
import { keyNames, runWorkload } from '../clients/workload.ts';
import { hasFloorPassed, latestWallMs, awaitQuiescence } from './quiescence.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { runWithFaults, startTimeoutMicros, type ClientScenarioContext } from './fault-phase.ts';
import { checkAcknowledgedWritesSurvive } from '../checkers/acknowledged-writes-survive.ts';
import { checkNoResurrection } from '../checkers/no-resurrection.ts';
import { checkLiveness } from '../checkers/liveness.ts';
import { checkReplicasConverge } from '../checkers/replicas-converge.ts';

const coveragePoints = [
  'away.old-disk',
  'away.own-disk',
  'floor.blocked',
  'floor.forgotten',
  'floor.raised',
  'floor.strays-dropped',
  'floor.strays-refused',
  'log node.rolled-back',
  'store.compacted',
];

/** Keys that are written before the disk snapshot is taken, and are deleted and purged afterwards. */
const purgedKeys = Array.from({ length: 5 }, (_, index) => `once-${index}`);

const floorMs = 300;
/** How long the isolated node stays unreachable, in multiples of `floorMs`. */
const isolationFloorPeriods = 100;
const purgeTimeoutMicros = 60_000_000;

export const tombstoneGc: Scenario = {
  name: 'deletes-stay',
  coveragePoints,
  adaptPlan: withFastTombstoneGc,
  runScenario,
};

/** Adjusts the random plan to have many deletes, a fast-advancing tombstone floor, and no faults that destroy durable data. */
export function withFastTombstoneGc(plan: SwarmPlan): SwarmPlan {
  const requestTimeoutMs = Math.min(plan.timing.requestTimeoutMs, 500);
  const { workload, faults } = plan;
  return {
    ...withMajorityReads(plan),
    scenario: 'deletes-stay',
    durability: { mode: 'always' },
    frailNodes: 0,
    timing: {
      ...plan.timing,
      requestTimeoutMs,
      floorMs,
      floorLagMs: 4 * requestTimeoutMs + 2 * plan.clockOffsetMsMax + 1_000,
    },
    workload: {
      ...workload,
      deletePerMillion: Math.max(workload.deletePerMillion, 200_000),
      putPerMillion: Math.min(workload.putPerMillion, 500_000),
      valueBytesMax: Math.min(workload.valueBytesMax, 400),
    },
    faults: {
      ...faults,
      // Compaction cannot rewrite a segment with unreadable records, so deleted keys would stay on the disk.
      readErrors: false,
      clockSteps: false,
      clockStepsOfAll: false,
      bitRot: false,
      oldDisks: false,
      emptyDisks: false,
      lyingSyncs: false,
    },
  };
}

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, mixedCacheConfig(plan));
  const random = world.random.fork('deletes stay');
  await cluster.startAll(startTimeoutMicros);
  const isolation = new NodeIsolation({ world, cluster, plan, random, history });
  const mixedLoad = new MixedLoad({ world, cluster, plan });
  const faultCount = await runWithFaults({ world, cluster, plan }, async () => {
    const isolationDone = isolation.run();
    await mixedLoad.runAlongside(() => runWorkload({ world, cluster, workload: plan.workload, history }));
    await isolationDone;
    await runWorkload({ world, cluster, workload: { ...plan.workload, operationsPerClient: 10 }, history });
  });
  const faultPhaseHistory = [...history.operations];
  const errors = await awaitQuiescence({ world, cluster, plan });
  await awaitFutureTimestamps(cluster);
  const hashes = collectPartitionHashes(cluster, plan.partitions);
  const client = new SimClient({ world, history, random: random.fork('last reads') });
  const finalReads = await readAll(cluster, client, { plan, random });
  const nodeTombstones = await findTombstones(cluster, finalReads, plan);
  const checkedHistory = isSloppy(plan) ? [] : attributePurgedDeletes(history.operations);
  const checkedReads = attributePurgedDeletes(finalReads, history.operations);
  const readQuorumsIntersect = 2 * plan.quorum.r > plan.quorum.n;
  return {
    violations: [
      ...checkNoResurrection({
        history: checkedHistory,
        readQuorumsIntersect: readQuorumsIntersect && !isolation.hasRolledBackDisk,
      }),
      ...checkAcknowledgedWritesSurvive({ history: faultPhaseHistory, finalReads: checkedReads }),
      // A version that was read but never acknowledged may be lost with a node's disk.
      ...(isolation.hasRolledBackDisk
        ? []
        : checkMonotonicReads({ history: checkedHistory, readQuorumsIntersect })),
      ...(hasLinearizableKeys(plan) && !isolation.hasRolledBackDisk
        ? checkNoOvertakenWrites({ history: history.operations })
        : []),
      ...checkReplicasConverge({ copies: [], hashes }),
      ...checkTombstonesPurged({ nodes: nodeTombstones }),
      ...checkLiveness({ startErrors: errors, finalOperations: finalReads, timeoutMicros: 10_000_000 }),
      ...(await mixedLoad.check()),
    ],
    operations: history.operations.length,
    acknowledged: faultPhaseHistory.filter((operation) => operation.end?.outcome.kind === 'stored').length,
    faults: faultCount,
  };
}

/**
 * A single node mints from a future clock bound without waiting for it (node-clock.ts). Tombstones with such
 * timestamps stay until the floors have passed them.
 */
export async function awaitFutureTimestamps(cluster: SimCluster): Promise<void> {
  const newestMs = Math.max(...cluster.nodes.map(({ api }) => api?.timestampNow() ?? 0));
  if (newestMs <= latestWallMs(cluster)) return;
  await cluster.waitUntil(
    () => cluster.nodes.every((node) => hasFloorPassed(node, newestMs)),
    purgeTimeoutMicros,
  );
}

/** Isolates one node while the rest of the cluster keeps serving, and then reconnects it. */
class NodeIsolation {
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #random: SimRandom;
  readonly #client: SimClient;
  readonly #valueBytes: number;
  readonly #mayRollBackDisk: boolean;
  hasRolledBackDisk = false;

  constructor(options: ClientScenarioContext) {
    this.#world = options.world;
    this.#cluster = options.cluster;
    this.#random = options.random.fork('node away');
    const { world, history } = options;
    this.#client = new SimClient({ world, history, random: this.#random.fork('travel') });
    this.#valueBytes = options.plan.workload.valueBytesMin;
    const { quorum, mixedKeys } = options.plan;
    // Never roll back a disk under the mixed workload: the node would lose Paxos promises that atomic updates depend on.
    this.#mayRollBackDisk = unreliableNodesMax(quorum) > 0 && mixedKeys === 0 && this.#random.below(2) === 0;
  }

  async run(): Promise<void> {
    const { nodes, network } = this.#cluster;
    const node = this.#random.pick(nodes);
    await this.#world.sleep(this.#random.between(1, 5_000_000));
    if (this.#mayRollBackDisk) await this.#writeAll('put');
    const snapshot = this.#mayRollBackDisk ? await this.#snapshotAndRestart(node) : undefined;
    await this.#world.sleep(this.#random.between(1, 5_000_000));
    if (snapshot !== undefined) await this.#deleteAndAwaitPurge(node);
    this.#world.note(`${node.id} is cut off`);
    const sides = [[node.id], nodes.map(({ id }) => id)] as const;
    network.partition(...sides);
    node.crash({ kind: 'powerLost', unsynced: 'lose' });
    await this.#world.sleep(isolationFloorPeriods * floorMs * 1_000);
    if (snapshot !== undefined) {
      node.rollBackDisk(snapshot);
      this.hasRolledBackDisk = true;
    }
    this.#world.note(`${node.id} is back`);
    this.#world.coverage.count(snapshot === undefined ? 'away.own-disk' : 'away.old-disk');
    network.rejoin(...sides);
    for (let index = 0; snapshot !== undefined && index < 4 * purgedKeys.length; index++) {
      await this.#world.sleep(this.#random.between(1, 400_000));
      await this.#client.get(this.#random.pick(nodes), this.#random.pick(purgedKeys));
    }
  }

  /** Puts or deletes each of `purgedKeys`, with up to 20 attempts per key. */
  async #writeAll(kind: 'put' | 'delete'): Promise<void> {
    for (const key of purgedKeys) {
      for (let attempt = 0; attempt < 20; attempt++) {
        const node = this.#random.pick(this.#cluster.nodes);
        const write =
          kind === 'put' ? this.#client.put(node, key, this.#valueBytes) : this.#client.delete(node, key);
        if ((await write).end?.outcome.kind === 'stored') break;
        await this.#world.sleep(200_000);
      }
    }
  }

  /**
   * Snapshots the disk and then restarts the node. Peers detect a rollback by comparing incarnation numbers, which increase with every
   * restart, so the snapshot must predate the latest restart.
   */
  async #snapshotAndRestart(node: SimNode): Promise<DiskSnapshot> {
    const snapshot = node.snapshotDisk();
    node.crash({ kind: 'powerLost', unsynced: 'lose' });
    await this.#cluster.waitUntil(() => node.isServing, startTimeoutMicros);
    await this.#world.sleep(3_000_000);
    return snapshot;
  }

  /**
   * Deletes `purgedKeys`, which the disk snapshot still contains, and waits until all other nodes have purged the tombstones. The snapshot is
   * restored only after that.
   */
  async #deleteAndAwaitPurge(node: SimNode): Promise<void> {
    await this.#writeAll('delete');
    const otherNodes = this.#cluster.nodes.filter((other) => other !== node);
    const timestampMs = latestWallMs(this.#cluster);
    await this.#cluster.waitUntil(
      () => otherNodes.every((other) => hasFloorPassed(other, timestampMs)),
      purgeTimeoutMicros,
    );
  }
}

async function readAll(
  cluster: SimCluster,
  client: SimClient,
  options: { readonly plan: SwarmPlan; readonly random: SimRandom },
): Promise<ReadOperation[]> {
  const { plan, random } = options;
  const keys = [...keyNames(plan.workload), ...purgedKeys];
  return await Promise.all(keys.map((key) => client.get(random.pick(cluster.nodes), key)));
}

async function findTombstones(
  cluster: SimCluster,
  finalReads: readonly ReadOperation[],
  { faults }: SwarmPlan,
): Promise<NodeTombstones[]> {
  const decoder = new TextDecoder('latin1');
  const deletedKeys = finalReads.filter(({ end }) => end?.outcome.kind === 'missing').map(({ key }) => key);
  return await Promise.all(
    cluster.nodes.map(async ({ id, api, store, disk }) => {
      const page = await api?.local.keys({ limit: clientLimits.keysPageMax });
      const entries = page?.entries ?? [];
      const tombstones = entries.filter(({ fingerprint }) => fingerprint.tombstone);
      // If a value's expiry time is later than the tombstone floor, the value reads as missing but is legitimately still stored.
      const storedKeys = new Set(entries.map(({ key }) => decoder.decode(key)));
      await store?.compactNow();
      // Skip the search if a segment may be corrupt, because compaction may be unable to rewrite it.
      const hasDiskFaults = faults.diskErrors || faults.fullDisks;
      const skipsSearch = hasDiskFaults || (store?.status().quarantined.length ?? 0) > 0;
      const paths = skipsSearch ? [] : disk.paths();
      const files = paths.filter((path) => path.startsWith('log/') && path.endsWith('.seg'));
      const logEntries = files.flatMap((file) => {
        const text = decoder.decode(disk.readNow(file));
        const leftovers = deletedKeys.filter((key) => !storedKeys.has(key) && mentionsKey(text, key));
        return leftovers.map((key) => ({ file, key }));
      });
      return { node: id, tombstoneKeys: tombstones.map(({ key }) => decoder.decode(key)), logEntries };
    }),
  );
}

/**
 * Whether the text of a log segment mentions the key, in a record or in a drop entry (a local removal). A match counts only if the key's
 * length precedes it at the expected offset.
 */
function mentionsKey(text: string, key: string): boolean {
  for (let index = text.indexOf(key); index >= 0; index = text.indexOf(key, index + 1)) {
    if (text.charCodeAt(index - 5) === key.length || text.charCodeAt(index - 1) === key.length) return true;
  }
  return false;
}
