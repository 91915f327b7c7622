/**
 * The shared setup of scenarios with two regions: identically configured clusters `eu` and `us`, with a round-trip time of 20 to 150 ms
 * between them. Faults are injected in both while clients run, and the regions are partitioned from each other, sometimes for minutes.
 */

import { errorMessageOf } from '../../core/errors.ts';
import { replicasConverge } from '../checkers/replicas-converge.ts';
import { FaultInjector } from '../fault-injector.ts';
import { sumsOf } from '../held-by-nodes.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { healthyLink } from '../network/link-conditions.ts';
import { plannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { farApart, meet } from '../region-clusters.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import { rest } from './rest.ts';
import type { ScenarioRun } from './scenario.ts';
import { startWithinMicros, workUnderFaults } from './under-faults.ts';

const cutsMax = 2;
const [shortCutMicros, longCutMicros] = [8_000_000, 120_000_000];
const meetWithinMicros = 60_000_000;
const meetAgainMicros = 500_000;

export class TwoRegions {
  readonly eu: SimCluster;
  readonly us: SimCluster;
  readonly random: SimRandom;
  /** The mixed workload (blind writes, atomic updates and reads on shared keys), which runs in `eu`. */
  readonly mixed: MixedLoad;
  readonly #world: World;
  readonly #plan: SwarmPlan;

  constructor({ world, plan, openStore }: ScenarioRun) {
    this.#world = world;
    this.#plan = plan;
    this.random = world.random.fork('regions');
    this.eu = plannedCluster(world, plan, openStore, { letter: 'e', ...mixedCaches(plan) });
    this.us = plannedCluster(world, plan, openStore, {
      letter: 'u',
      network: this.eu.network,
      ...mixedCaches(plan),
    });
    this.mixed = new MixedLoad({ world, plan, cluster: this.eu });
  }

  get #sides(): readonly [one: SimCluster['network']['members'], other: SimCluster['network']['members']] {
    return [this.eu.nodes.map(({ id }) => id), this.us.nodes.map(({ id }) => id)];
  }

  /**
   * Starts both clusters, and links them so that `follower` replicates from `home`. `follower` must be empty. Resolves to a message for
   * each problem.
   */
  async meet(home = this.eu, follower = this.us): Promise<string[]> {
    const [world, { network }] = [this.#world, this.eu];
    const fromMs = this.random.between(10, 40);
    const way = { fromMs, toMs: fromMs + this.random.between(0, 35) };
    farApart(network, ...this.#sides, way);
    for (const cluster of [home, follower]) await cluster.startAll(startWithinMicros);
    const { conditions } = network;
    // Suspend network faults. The new region must prove that it has no keys, which may need a reply from every replica of each partition.
    network.conditions = healthyLink;
    const deadline = world.scheduler.nowMicros + meetWithinMicros;
    try {
      for (;;) {
        const names = home === this.eu ? (['eu', 'us'] as const) : (['us', 'eu'] as const);
        const problem = await meet(home, follower, names).then(() => undefined, errorMessageOf);
        if (problem === undefined) return [];
        if (world.scheduler.nowMicros >= deadline) return [`the regions could not be linked: ${problem}`];
        await world.sleep(meetAgainMicros);
      }
    } finally {
      network.conditions = conditions;
      farApart(network, ...this.#sides, { ...way, link: conditions });
    }
  }

  /**
   * Injects faults in both regions until the work is done, and resolves to the number of faults. With `hasCuts`, the regions are also
   * partitioned from each other now and then.
   */
  async underFaults(
    work: () => Promise<unknown>,
    { hasCuts = true }: { readonly hasCuts?: boolean } = {},
  ): Promise<number> {
    const [world, plan] = [this.#world, this.#plan];
    const there = new FaultInjector({ world, plan, cluster: this.us, stream: 'faults there' });
    const here = await workUnderFaults({ world, plan, cluster: this.eu }, async () => {
      there.start();
      await Promise.all([this.mixed.beside(work), hasCuts ? this.#cutNowAndThen() : undefined]);
      there.stop();
    });
    this.us.failedStarts.length = 0;
    return here + there.injected;
  }

  async #cutNowAndThen(): Promise<void> {
    const random = this.random.fork('cuts');
    for (let cut = random.below(cutsMax + 1); cut > 0; cut--) {
      await this.#world.sleep(random.skewed(0, 10_000_000));
      const isLong = random.below(4) === 0;
      if (isLong) this.#world.sometimes.count('regions.cut-for-long');
      this.cut(random.below(2) === 0 ? 'drop' : 'hold');
      await this.#world.sleep(random.skewed(1, isLong ? longCutMicros : shortCutMicros));
      this.mend();
    }
  }

  /** Partitions the network between the two regions. */
  cut(how: 'drop' | 'hold' = 'drop'): void {
    this.#world.note('the regions are cut off from each other');
    this.eu.network.partition(...this.#sides, how);
  }

  mend(): void {
    this.#world.note('the regions can reach each other again');
    this.eu.network.rejoin(...this.#sides);
  }

  /** The Merkle hashes of each partition, on its replicas in both regions. */
  sums(): ReturnType<typeof sumsOf> {
    const there = sumsOf(this.us, this.#plan.partitions);
    return sumsOf(this.eu, this.#plan.partitions).map(({ partition, sums }) => ({
      partition,
      sums: [...sums, ...(there[partition]?.sums ?? [])],
    }));
  }

  areEqual(): boolean {
    return replicasConverge({ copies: [], sums: this.sums() }).length === 0;
  }

  /** Waits until both regions are quiescent; resolves to a message for each problem. */
  async rest(): Promise<string[]> {
    const stage = { world: this.#world, plan: this.#plan };
    await this.eu.startAll(startWithinMicros);
    return [...(await rest({ ...stage, cluster: this.us })), ...(await rest({ ...stage, cluster: this.eu }))];
  }
}
