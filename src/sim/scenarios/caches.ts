/**
 * Scenario: a cache is filled repeatedly while clients constantly read a few hot keys. Nodes crash, are partitioned and are upgraded, and
 * their networks and disks fail. One node is unreachable while the eviction cutoff (the timestamp up to which versions count as evicted)
 * advances.
 *
 * After the last fault, the cache is filled several more times. At the end, all replicas must hold the same versions, and the cache must be
 * within its size limit. The hot keys must still exist, and no read may have returned an evicted key.
 */

import { keyBytes } from '../../core/record/key-bytes.ts';
import {
  cachesKeepTheirSize,
  usedKeysStay,
  whatHasGoneStaysAway,
  type AgreedCut,
} from '../checkers/caches-forget.ts';
import { replicasConverge } from '../checkers/replicas-converge.ts';
import type { History } from '../clients/history.ts';
import { SimClient } from '../clients/sim-client.ts';
import { runWorkload } from '../clients/workload.ts';
import { sumsOf } from '../held-by-nodes.ts';
import type { World } from '../kernel/simulation.ts';
import { plannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { withFloors } from './deletes-stay.ts';
import { rest } from './rest.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { brokenBy, startWithinMicros, workUnderFaults } from './under-faults.ts';

const rarePaths = ['caches.trimmed', 'caches.kept', 'caches.away', 'reads.past-versions'];

const decoder = new TextDecoder();
const second = 1_000_000;
const prefix = 'key-';
const bytesMax = 6_000;
const usedKeys = ['key-used-1', 'key-used-2', 'key-used-3'];
const valueBytes = 200;
/**
 * The number of keys written after the last fault, enough to fill the cache several times. The writes are slow, so that the cache has time
 * to rewrite the hot keys, which protects them from eviction.
 */
const laterKeys = 90;
const writePauseMicros = second;
const keysThatFill = 30;
const readPauseMicros = second / 2;
const lookPauseMicros = second / 20;

export const caches: Scenario = { name: 'caches', rarePaths, planFrom, play };

function planFrom(drawn: SwarmPlan): SwarmPlan {
  const plan = withFloors(drawn);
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

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = plannedCluster(world, plan, openStore, {
    caches: [{ prefix, bytes: bytesMax }, ...(mixedCaches(plan).caches ?? [])],
  });
  const mixed = new MixedLoad({ world, cluster, plan });
  const random = world.random.fork('caches');
  await cluster.startAll(startWithinMicros);
  const watch = new CutWatch(world, cluster, plan);
  const watching = watch.run();
  const reader = new Reader(world, cluster, history);
  let reading = reader.run();
  const faults = await workUnderFaults({ world, cluster, plan }, async () => {
    const leaving = takeOneAway(world, cluster, history);
    await mixed.beside(() => runWorkload({ world, cluster, workload: plan.workload, history }));
    await leaving;
  });
  reader.isStopped = true;
  await reading;
  const troubles = await rest({ world, cluster, plan });
  troubles.push(...(await cluster.whenUpgraded(60 * second)));
  await reader.writeAll();
  reader.isStopped = false;
  reading = reader.run();
  const client = new SimClient({ world, history, random: random.fork('filling') });
  for (let key = 0; key < laterKeys; key++) {
    await client.put(random.pick(cluster.nodes), `${prefix}later-${key}`, valueBytes);
    await world.sleep(writePauseMicros);
  }
  await world.sleep(10 * second);
  reader.isStopped = true;
  await reading;
  watch.isStopped = true;
  await watching;
  const bytes = await bytesHeld(cluster, plan);
  return {
    broken: [
      ...brokenBy('caches-come-to-rest', troubles),
      ...whatHasGoneStaysAway({
        history: history.operations,
        cuts: watch.cuts,
        isCached: (key) => key.startsWith(prefix),
      }),
      ...cachesKeepTheirSize({ bytes, bytesMax }),
      ...usedKeysStay({ missing: await reader.missing(), isFull: bytes > bytesMax / 2 }),
      ...replicasConverge({ copies: [], sums: sumsOf(cluster, plan.partitions) }),
      ...(await mixed.judge()),
    ],
    operations: history.operations.length,
    acknowledged: history.operations.filter((operation) => operation.end?.outcome.kind === 'stored').length,
    faults,
  };
}

/**
 * Isolates one node until the rest of the cluster has evicted every key that this node stores. Then reconnects the node and reads those
 * keys.
 */
async function takeOneAway(world: World, cluster: SimCluster, history: History): Promise<void> {
  if (cluster.nodes.length === 1) return;
  const random = world.random.fork('away');
  const client = new SimClient({ world, history, random: random.fork('travel') });
  const away = random.pick(cluster.nodes);
  const others = cluster.nodes.filter((node) => node !== away);
  const fill = async (name: string): Promise<void> => {
    for (let key = 0; key < keysThatFill; key++) {
      await client.put(random.pick(others), `${prefix}${name}-${key}`, valueBytes);
    }
  };
  await fill('before');
  await world.sleep(random.between(1, 2 * second));
  const sides = [[away.id], others.map(({ id }) => id)] as const;
  cluster.network.partition(...sides);
  away.crash({ kind: 'powerLost', unsynced: 'lose' });
  await world.sleep(random.between(second, 5 * second));
  await fill('meanwhile');
  await world.sleep(10 * second);
  cluster.network.rejoin(...sides);
  world.sometimes.count('caches.away');
  for (let read = 0; read < 4 * keysThatFill; read++) {
    await world.sleep(random.between(1, second / 10));
    await client.get(random.pick(cluster.nodes), `${prefix}before-${random.below(keysThatFill)}`);
  }
}

/** A cache client that reads the hot keys (`usedKeys`) in a loop. */
class Reader {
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
      for (const key of usedKeys) await this.#client.get(this.#random.pick(this.#cluster.nodes), key);
      await this.#world.sleep(readPauseMicros);
    }
  }

  async writeAll(): Promise<void> {
    for (const key of usedKeys) {
      await this.#client.put(this.#random.pick(this.#cluster.nodes), key, valueBytes);
    }
  }

  async missing(): Promise<readonly string[]> {
    const reads = await Promise.all(
      usedKeys.map((key) => this.#client.get(this.#random.pick(this.#cluster.nodes), key)),
    );
    return reads.filter(({ end }) => end?.outcome.kind !== 'found').map(({ key }) => key);
  }
}

/** Records each eviction cutoff as soon as every possible read quorum includes a node that knows it. */
class CutWatch {
  isStopped = false;
  readonly cuts: AgreedCut[] = [];
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #needed: number;
  /** The latest cutoff known to each node. Entries are kept while a node is down, because the node stores its cutoff on disk. */
  readonly #known = new Map<string, number>();

  constructor(world: World, cluster: SimCluster, { nodes, quorum }: SwarmPlan) {
    this.#world = world;
    this.#cluster = cluster;
    this.#needed = nodes - quorum.r + 1;
  }

  async run(): Promise<void> {
    const key = keyBytes(new TextEncoder().encode(prefix));
    while (!this.isStopped) {
      for (const { id, caches: kept } of this.#cluster.nodes) {
        const cutMs = kept?.cutoffFor(key) ?? 0;
        this.#known.set(id, Math.max(cutMs, this.#known.get(id) ?? 0));
      }
      const known = [...this.#known.values()].toSorted((left, right) => right - left);
      const cutMs = known[this.#needed - 1] ?? 0;
      const micros = this.#world.scheduler.nowMicros;
      if (cutMs > (this.cuts.at(-1)?.cutMs ?? 0)) this.cuts.push({ micros, cutMs });
      await this.#world.sleep(lookPauseMicros);
    }
  }
}

/** Total size of the keys and values in the cache, measured on the first replica of each partition. */
async function bytesHeld(cluster: SimCluster, { partitions }: SwarmPlan): Promise<number> {
  let bytes = 0;
  for (let partition = 0; partition < partitions; partition++) {
    const [first] = cluster.placement.replicaIds(partition);
    const store = cluster.nodes.find(({ id }) => id === first)?.store;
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
