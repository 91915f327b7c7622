/**
 * Scenario: a cache is filled repeatedly while clients constantly read a few hot keys. Nodes crash, are partitioned and are upgraded, and
 * their networks and disks fail. One node is unreachable while the eviction cutoff
 * advances.
 *
 * After the last fault, the cache is filled several more times. At the end, all replicas must hold the same versions, and the cache must be
 * within its size limit. The hot keys must still exist, and no read may have returned an evicted key.
 */

import { keyBytes } from '../../core/record/key-bytes.ts';
import {
  checkCacheSize,
  checkHotKeysRetained,
  checkEvictedKeysStayEvicted,
  type EvictionCutoff,
} from '../checkers/cache-eviction.ts';
import { checkReplicasConverge } from '../checkers/replicas-converge.ts';
import type { History } from '../clients/history.ts';
import { SimClient } from '../clients/sim-client.ts';
import { runWorkload } from '../clients/workload.ts';
import { collectPartitionHashes } from '../cluster-inspection.ts';
import type { World } from '../kernel/simulation.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { withFastTombstoneGc } from './tombstone-gc.ts';
import { awaitQuiescence } from './quiescence.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { toViolations, startTimeoutMicros, runWithFaults } from './fault-phase.ts';

const coveragePoints = ['caches.trimmed', 'caches.kept', 'caches.away', 'reads.past-versions'];

const decoder = new TextDecoder();
const second = 1_000_000;
const prefix = 'key-';
const bytesMax = 6_000;
const hotKeys = ['key-used-1', 'key-used-2', 'key-used-3'];
const valueBytes = 200;
/**
 * The number of keys written after the last fault, enough to fill the cache several times. The writes are slow, so that the cache has time
 * to rewrite the hot keys, which protects them from eviction.
 */
const finalKeyCount = 90;
const writePauseMicros = second;
const writeAttemptsMax = 10;
const keysPerFill = 30;
const readPauseMicros = second / 2;
const pollMicros = second / 20;

export const caches: Scenario = { name: 'caches', coveragePoints, adaptPlan, runScenario };

function adaptPlan(basePlan: SwarmPlan): SwarmPlan {
  const plan = withFastTombstoneGc(basePlan);
  const workload = {
    ...plan.workload,
    keys: Math.max(plan.workload.keys, 100),
    // Use the same value size in every run, so that the workload reliably fills the cache.
    valueBytesMax: 400,
    deletePerMillion: 50_000,
    expiryPerMillion: 100_000,
  };
  return { ...plan, scenario: 'caches', workload };
}

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, {
    caches: [{ prefix, bytes: bytesMax }, ...(mixedCacheConfig(plan).caches ?? [])],
  });
  const mixedLoad = new MixedLoad({ world, cluster, plan });
  const random = world.random.fork('caches');
  await cluster.startAll(startTimeoutMicros);
  const tracker = new CutoffTracker(world, cluster, plan);
  const trackerDone = tracker.run();
  const reader = new HotKeyReader(world, cluster, history);
  let readerDone = reader.run();
  const faultCount = await runWithFaults({ world, cluster, plan }, async () => {
    const isolationDone = isolateOneNode(world, cluster, history);
    await mixedLoad.runAlongside(() => runWorkload({ world, cluster, workload: plan.workload, history }));
    await isolationDone;
  });
  reader.isStopped = true;
  await readerDone;
  const errors = await awaitQuiescence({ world, cluster, plan });
  errors.push(...(await cluster.waitForUpgrade(60 * second)));
  await reader.writeAll();
  reader.isStopped = false;
  readerDone = reader.run();
  const client = new SimClient({ world, history, random: random.fork('filling') });
  for (let index = 0; index < finalKeyCount; index++) {
    await client.put(random.pick(cluster.nodes), `${prefix}later-${index}`, valueBytes);
    await world.sleep(writePauseMicros);
  }
  await world.sleep(10 * second);
  reader.isStopped = true;
  await readerDone;
  tracker.isStopped = true;
  await trackerDone;
  const bytes = await measureCacheBytes(cluster, plan);
  return {
    violations: [
      ...toViolations('caches-come-to-rest', errors),
      ...checkEvictedKeysStayEvicted({
        history: history.operations,
        cutoffs: tracker.cutoffs,
        isCached: (index) => index.startsWith(prefix),
      }),
      ...checkCacheSize({ bytes, bytesMax }),
      ...checkHotKeysRetained({ missingKeys: await reader.findMissingKeys(), isFull: bytes > bytesMax / 2 }),
      ...checkReplicasConverge({ copies: [], hashes: collectPartitionHashes(cluster, plan.partitions) }),
      ...(await mixedLoad.check()),
    ],
    operations: history.operations.length,
    acknowledged: history.operations.filter((operation) => operation.end?.outcome.kind === 'stored').length,
    faults: faultCount,
  };
}

/**
 * Isolates one node until the rest of the cluster has evicted every key that this node stores. Then reconnects the node and reads those
 * keys.
 */
async function isolateOneNode(world: World, cluster: SimCluster, history: History): Promise<void> {
  if (cluster.nodes.length === 1) return;
  const random = world.random.fork('away');
  const client = new SimClient({ world, history, random: random.fork('travel') });
  const isolatedNode = random.pick(cluster.nodes);
  const otherNodes = cluster.nodes.filter((node) => node !== isolatedNode);
  const fill = async (name: string): Promise<void> => {
    for (let index = 0; index < keysPerFill; index++) {
      await client.put(random.pick(otherNodes), `${prefix}${name}-${index}`, valueBytes);
    }
  };
  await fill('before');
  await world.sleep(random.between(1, 2 * second));
  const sides = [[isolatedNode.id], otherNodes.map(({ id }) => id)] as const;
  cluster.network.partition(...sides);
  isolatedNode.crash({ kind: 'powerLost', unsynced: 'lose' });
  await world.sleep(random.between(second, 5 * second));
  await fill('meanwhile');
  await world.sleep(10 * second);
  cluster.network.rejoin(...sides);
  world.coverage.count('caches.away');
  for (let index = 0; index < 4 * keysPerFill; index++) {
    await world.sleep(random.between(1, second / 10));
    await client.get(random.pick(cluster.nodes), `${prefix}before-${random.below(keysPerFill)}`);
  }
}

/** A cache client that reads the hot keys in a loop. */
class HotKeyReader {
  isStopped = false;
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #client: SimClient;
  readonly #random: World['random'];

  constructor(world: World, cluster: SimCluster, history: History) {
    this.#world = world;
    this.#cluster = cluster;
    this.#random = world.random.fork('reader');
    this.#client = new SimClient({ world, history, random: this.#random.fork('travel') });
  }

  async run(): Promise<void> {
    while (!this.isStopped) {
      for (const key of hotKeys) await this.#client.get(this.#random.pick(this.#cluster.nodes), key);
      await this.#world.sleep(readPauseMicros);
    }
  }

  /** Retries, since a node may still refuse writes after the last fault, for example with `CLOCK_AHEAD`. */
  async writeAll(): Promise<void> {
    for (const key of hotKeys) {
      for (let attempt = 0; attempt < writeAttemptsMax; attempt++) {
        const { end } = await this.#client.put(this.#random.pick(this.#cluster.nodes), key, valueBytes);
        if (end?.outcome.kind === 'stored') break;
        await this.#world.sleep(writePauseMicros);
      }
    }
  }

  async findMissingKeys(): Promise<readonly string[]> {
    const reads = await Promise.all(
      hotKeys.map((key) => this.#client.get(this.#random.pick(this.#cluster.nodes), key)),
    );
    return reads.filter(({ end }) => end?.outcome.kind !== 'found').map(({ key }) => key);
  }
}

/** Records each eviction cutoff as soon as every possible read quorum includes a node that knows it. */
class CutoffTracker {
  isStopped = false;
  readonly cutoffs: EvictionCutoff[] = [];
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #requiredNodeCount: number;
  /** The latest cutoff known to each node. Entries are kept while a node is down, because the node stores its cutoff on disk. */
  readonly #cutoffByNode = new Map<string, number>();

  constructor(world: World, cluster: SimCluster, { nodes, quorum }: SwarmPlan) {
    this.#world = world;
    this.#cluster = cluster;
    this.#requiredNodeCount = nodes - quorum.r + 1;
  }

  async run(): Promise<void> {
    const key = keyBytes(new TextEncoder().encode(prefix));
    while (!this.isStopped) {
      for (const { id, cacheTrimmer: trimmer } of this.#cluster.nodes) {
        const cutoffMs = trimmer?.cutoffFor(key) ?? 0;
        this.#cutoffByNode.set(id, Math.max(cutoffMs, this.#cutoffByNode.get(id) ?? 0));
      }
      const sortedCutoffs = [...this.#cutoffByNode.values()].toSorted((left, right) => right - left);
      const cutoffMs = sortedCutoffs[this.#requiredNodeCount - 1] ?? 0;
      const micros = this.#world.scheduler.nowMicros;
      if (cutoffMs > (this.cutoffs.at(-1)?.cutoffMs ?? 0)) this.cutoffs.push({ micros, cutoffMs });
      await this.#world.sleep(pollMicros);
    }
  }
}

/** Total size of the keys and values in the cache, measured on the first replica of each partition. */
async function measureCacheBytes(cluster: SimCluster, { partitions }: SwarmPlan): Promise<number> {
  let bytes = 0;
  for (let partition = 0; partition < partitions; partition++) {
    const [primaryId] = cluster.placement.replicaIds(partition);
    const store = cluster.nodes.find(({ id }) => id === primaryId)?.store;
    const page = await store?.scan({ partition, limit: 1_000 });
    for (const { key, fingerprint } of page?.entries ?? []) {
      const record = fingerprint.tombstone
        ? undefined
        : await store?.get(key, store.partitioner.tokenOf(key));
      if (decoder.decode(key).startsWith(prefix)) bytes += key.length + (record?.version.value.length ?? 0);
    }
  }
  return bytes;
}
