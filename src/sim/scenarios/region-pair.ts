/**
 * The shared setup of scenarios with two regions: identically configured clusters `eu` and `us`, with a round-trip time of 20 to 150 ms
 * between them. Faults are injected in both while clients run, and the regions are partitioned from each other, sometimes for minutes.
 */

import type { NodeConfig } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { checkReplicasConverge } from '../checkers/replicas-converge.ts';
import { FaultInjector } from '../fault-injector.ts';
import { collectPartitionHashes } from '../cluster-inspection.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { healthyLink } from '../network/link-conditions.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { addWanLatency, linkRegions } from '../region-clusters.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import { awaitQuiescence } from './quiescence.ts';
import type { ScenarioRun } from './scenario.ts';
import { startTimeoutMicros, runWithFaults } from './fault-phase.ts';

const networkPartitionsMax = 2;
const [shortPartitionMicros, longPartitionMicros] = [8_000_000, 120_000_000];
const linkTimeoutMicros = 60_000_000;
const linkRetryMicros = 500_000;

export class RegionPair {
  readonly eu: SimCluster;
  readonly us: SimCluster;
  readonly random: SimRandom;
  /** The mixed workload, which runs in `eu`. */
  readonly mixedLoad: MixedLoad;
  readonly #world: World;
  readonly #plan: SwarmPlan;

  constructor({ world, plan, openStore }: ScenarioRun, settings: Pick<NodeConfig, 'siblings'> = {}) {
    this.#world = world;
    this.#plan = plan;
    this.random = world.random.fork('regions');
    const config = { ...settings, ...mixedCacheConfig(plan) };
    this.eu = createPlannedCluster(world, plan, openStore, { namePrefix: 'e', ...config });
    this.us = createPlannedCluster(world, plan, openStore, {
      namePrefix: 'u',
      network: this.eu.network,
      ...config,
    });
    this.mixedLoad = new MixedLoad({ world, plan, cluster: this.eu });
  }

  get #nodeIdsByRegion(): readonly [
    one: SimCluster['network']['members'],
    other: SimCluster['network']['members'],
  ] {
    return [this.eu.nodes.map(({ id }) => id), this.us.nodes.map(({ id }) => id)];
  }

  /**
   * Starts both clusters, and links them so that `follower` replicates from `home`. `follower` must be empty. Resolves to a message for
   * each problem.
   */
  async link(home = this.eu, follower = this.us): Promise<string[]> {
    const [world, { network }] = [this.#world, this.eu];
    const minMs = this.random.between(10, 40);
    const latency = { minMs, maxMs: minMs + this.random.between(0, 35) };
    addWanLatency(network, ...this.#nodeIdsByRegion, latency);
    for (const cluster of [home, follower]) await cluster.startAll(startTimeoutMicros);
    const { conditions } = network;
    // Suspend network faults. The new region must prove that it has no keys, which may need a reply from every replica of each partition.
    network.conditions = healthyLink;
    const deadlineMicros = world.scheduler.nowMicros + linkTimeoutMicros;
    try {
      for (;;) {
        const regionNames = home === this.eu ? (['eu', 'us'] as const) : (['us', 'eu'] as const);
        const problem = await linkRegions(home, follower, regionNames).then(() => undefined, errorMessageOf);
        if (problem === undefined) return [];
        if (world.scheduler.nowMicros >= deadlineMicros)
          return [`the regions could not be linked: ${problem}`];
        await world.sleep(linkRetryMicros);
      }
    } finally {
      network.conditions = conditions;
      addWanLatency(network, ...this.#nodeIdsByRegion, { ...latency, link: conditions });
    }
  }

  /**
   * Injects faults in both regions until the work is done, and resolves to the number of faults. With `hasPartitions`, the regions are also
   * partitioned from each other now and then.
   */
  async runUnderFaults(
    work: () => Promise<unknown>,
    { hasPartitions = true }: { readonly hasPartitions?: boolean } = {},
  ): Promise<number> {
    const [world, plan] = [this.#world, this.#plan];
    const usInjector = new FaultInjector({ world, plan, cluster: this.us, randomLabel: 'faults there' });
    const euFaultCount = await runWithFaults({ world, plan, cluster: this.eu }, async () => {
      usInjector.start();
      await Promise.all([
        this.mixedLoad.runAlongside(work),
        hasPartitions ? this.#partitionAtRandom() : undefined,
      ]);
      usInjector.stop();
    });
    this.us.failedStarts.length = 0;
    return euFaultCount + usInjector.faultCount;
  }

  async #partitionAtRandom(): Promise<void> {
    const random = this.random.fork('cuts');
    for (let remaining = random.below(networkPartitionsMax + 1); remaining > 0; remaining--) {
      await this.#world.sleep(random.skewed(0, 10_000_000));
      const isLong = random.below(4) === 0;
      if (isLong) this.#world.coverage.count('regions.cut-for-long');
      this.partition(random.below(2) === 0 ? 'drop' : 'hold');
      await this.#world.sleep(random.skewed(1, isLong ? longPartitionMicros : shortPartitionMicros));
      this.heal();
    }
  }

  /** Partitions the network between the two regions. */
  partition(mode: 'drop' | 'hold' = 'drop'): void {
    this.#world.note('the regions are cut off from each other');
    this.eu.network.partition(...this.#nodeIdsByRegion, mode);
  }

  heal(): void {
    this.#world.note('the regions can reach each other again');
    this.eu.network.rejoin(...this.#nodeIdsByRegion);
  }

  /** The Merkle hashes of each partition, on its replicas in both regions. */
  collectMerkleHashes(): ReturnType<typeof collectPartitionHashes> {
    const usHashes = collectPartitionHashes(this.us, this.#plan.partitions);
    return collectPartitionHashes(this.eu, this.#plan.partitions).map(({ partition, hashes }) => ({
      partition,
      hashes: [...hashes, ...(usHashes[partition]?.hashes ?? [])],
    }));
  }

  areInSync(): boolean {
    return checkReplicasConverge({ copies: [], hashes: this.collectMerkleHashes() }).length === 0;
  }

  /** Waits until both regions are quiescent; resolves to a message for each problem. */
  async awaitQuiescence(): Promise<string[]> {
    const context = { world: this.#world, plan: this.#plan };
    await this.eu.startAll(startTimeoutMicros);
    return [
      ...(await awaitQuiescence({ ...context, cluster: this.us })),
      ...(await awaitQuiescence({ ...context, cluster: this.eu })),
    ];
  }
}
