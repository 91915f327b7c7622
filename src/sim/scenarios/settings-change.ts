/**
 * Scenario: a cluster-wide setting changes repeatedly while clients write. The setting determines whether a key keeps siblings
 * (`clients/sibling-toggle-workload.ts`).
 *
 * At first the setting comes from each node's configuration (its nodes file). In half of the runs these files are changed once while all
 * nodes are stopped, possibly with the replicas out of sync. Then operators change the setting through any node. Meanwhile nodes crash,
 * lose disks, are isolated or are upgraded. New members also join, and partitions move.
 */

import type { History } from '../clients/history.ts';
import { SiblingToggleWorkload, siblingSettings } from '../clients/sibling-toggle-workload.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { createPlannedCluster, createPlannedMember } from '../plans/planned-cluster.ts';
import { withoutWorkers, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { awaitQuiescence } from './quiescence.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { siblings } from './siblings.ts';
import {
  toViolations,
  startTimeoutMicros,
  settleMicros,
  skipPastClockSteps,
  runWithFaultsNoRepair,
} from './fault-phase.ts';

const coveragePoints = ['settings.changed', 'settings.changed-in-files', 'settings.changed-with-moves'];

const clientCount = 4;
const stepsPerClient = 40;
const stepPauseMicrosMax = 3_000_000;
const changePauseMicros = { min: 100_000, max: 2_000_000 };
const settledTimeoutMicros = 60_000_000;
/** Clusters grow up to this many nodes. A cluster that starts with this many or more may still grow by one node. */
const nodesMax = 6;

export const settingsChange: Scenario = {
  name: 'settings-change',
  coveragePoints,
  adaptPlan: (plan) => ({ ...siblings.adaptPlan(withoutWorkers(plan)), scenario: 'settings-change' }),
  runScenario,
};

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, mixedCacheConfig(plan));
  const random = world.random.fork('settings');
  const workload = new SiblingToggleWorkload({ world, cluster, plan, history });
  const members = Array.from({ length: plan.nodes }, (_, index) => createPlannedMember(plan, index + 1));
  const runClient = async (clientRandom: SimRandom): Promise<void> => {
    for (let step = 0; step < stepsPerClient / 2; step++) {
      await world.sleep(clientRandom.skewed(0, stepPauseMicrosMax));
      await workload.step(clientRandom);
    }
  };
  const mixedLoad = new MixedLoad({ world, cluster, plan }, { changesMembership: true });
  const runPhase = (phase: string): Promise<number> => {
    const clientRandoms = Array.from({ length: clientCount }, (_, index) =>
      random.fork(`${phase} of client ${index}`),
    );
    return runWithFaultsNoRepair({ world, cluster, plan }, () =>
      mixedLoad.runAlongside(() => Promise.all(clientRandoms.map(runClient))),
    );
  };
  cluster.changeMembers(members, siblingSettings.plain);
  await cluster.startAll(startTimeoutMicros);
  let faultCount = await runPhase('first half');
  await world.sleep(settleMicros);
  cluster.failedStarts.length = 0;
  if (random.below(2) === 0) {
    // Some replicas lack the latest writes at this point, because the faults kept their nodes down.
    cluster.cutPower('lose');
    cluster.changeMembers(members, siblingSettings.siblings);
    await cluster.startAll(startTimeoutMicros);
    world.coverage.count('settings.changed-in-files');
  }
  const operator = new SettingsOperator(world, cluster, plan, history);
  const operatorDone = operator.run();
  faultCount += await runPhase('second half');
  operator.isStopped = true;
  await operatorDone;
  await world.sleep(settleMicros);
  if (plan.faults.clockSteps || plan.faults.clockStepsOfAll) skipPastClockSteps(world, cluster);
  cluster.failedStarts.length = 0;
  const errors = [
    ...(await cluster.waitForUpgrade(settledTimeoutMicros, () => operator.startJoinedNodes())),
    ...(await operator.finish()),
    ...(await awaitQuiescence({ world, cluster, plan })),
  ];
  return {
    violations: [
      ...toViolations('settings-come-to-rest', errors),
      ...(await workload.check(random.fork('last readers'))),
      ...(await mixedLoad.check()),
    ],
    operations: workload.writeCount,
    acknowledged: workload.acknowledgedCount,
    faults: faultCount,
  };
}

/** A simulated operator who changes the setting through random nodes. */
class SettingsOperator {
  isStopped = false;
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #plan: SwarmPlan;
  readonly #client: SimClient;
  readonly #random: World['random'];

  constructor(world: World, cluster: SimCluster, plan: SwarmPlan, history: History) {
    this.#world = world;
    this.#cluster = cluster;
    this.#plan = plan;
    this.#random = world.random.fork('operator');
    const timeoutMicros = 10_000 * plan.timing.requestTimeoutMs;
    this.#client = new SimClient({ world, history, random: this.#random.fork('travel'), timeoutMicros });
  }

  async run(): Promise<void> {
    while (!this.isStopped) {
      await this.#world.sleep(this.#random.between(changePauseMicros.min, changePauseMicros.max));
      // Move partitions only if no node may lose its disk (`frailNodes` is 0). A node that has lost its disk cannot hand over its records.
      if (this.#plan.frailNodes === 0 && this.#random.below(5) === 0) await this.#movePartitions();
      else await this.#changeSetting(this.#random.below(2) === 0 ? 'plain' : 'siblings');
    }
  }

  /** Moves partitions by changing a member's weight, and sometimes by adding a member. */
  async #movePartitions(): Promise<void> {
    const { nodes } = this.#cluster;
    await this.#client.call(this.#random.pick(nodes), async ({ members }) => {
      try {
        if (nodes.length < Math.max(nodesMax, this.#plan.nodes + 1) && this.#random.below(2) === 0) {
          const newMember = createPlannedMember(this.#plan, members.record.members.length + 1);
          await members.join([{ ...newMember, address: '', clients: '', disk: '' }]);
          this.startJoinedNodes();
        }
        const { id } = this.#random.pick(members.record.members);
        await members.wish(new Map([[id, { weight: this.#random.between(1, 3) }]]));
        await members.apply({ version: members.plan().version, acceptLoss: false });
        this.#world.coverage.count('settings.changed-with-moves');
        return { kind: 'stored' };
      } catch {
        // Another membership change is in progress, or there is no quorum.
        return { kind: 'refused' };
      }
    });
  }

  /** Creates and starts a simulated node for each member that has joined but has no node yet. */
  startJoinedNodes(): void {
    for (const { api } of this.#cluster.nodes) {
      for (const { id, weight, zone } of api?.members.record.members ?? []) {
        if (api === undefined || this.#cluster.nodes.some((node) => node.id === id)) continue;
        this.#cluster.start(this.#cluster.addJoinedMember({ id, weight, zone }, api.members.record));
      }
    }
  }

  /** Enables siblings for the final check, and waits until all nodes have the new setting. Resolves to a message for each problem. */
  async finish(): Promise<readonly string[]> {
    const isMembershipIdle = (): boolean => {
      this.startJoinedNodes();
      for (const node of this.#cluster.nodes) this.#cluster.start(node);
      return this.#cluster.nodes.every(
        ({ api }) => api !== undefined && api.members.record.next === undefined,
      );
    };
    if (!(await this.#cluster.waitUntil(isMembershipIdle, settledTimeoutMicros)))
      return ['a membership change did not finish'];
    const hasSettingSpread = (): boolean =>
      this.#cluster.nodes.every(({ api }) => api?.siblings.keys.prefixes.length === 1);
    for (let attempt = 0; attempt < 5; attempt++) {
      const isSet = await this.#changeSetting('siblings');
      if (isSet && (await this.#cluster.waitUntil(hasSettingSpread, settledTimeoutMicros))) return [];
      await this.#world.sleep(settleMicros);
    }
    return ['the setting did not reach all members'];
  }

  async #changeSetting(setting: keyof typeof siblingSettings): Promise<boolean> {
    const node = this.#random.pick(this.#cluster.nodes);
    this.#world.narrator?.log(`an operator at ${node.id} requests that the setting be changed to ${setting}`);
    const outcome = await this.#client.call(node, async ({ members }) => {
      // This may fail because there is no quorum, or because some members do not yet support the required compatibility level.
      const record = await members.set(siblingSettings[setting]).catch(() => undefined);
      return { kind: record === undefined ? 'refused' : 'stored' };
    });
    if (outcome.kind === 'stored') this.#world.coverage.count('settings.changed');
    return outcome.kind === 'stored';
  }
}
