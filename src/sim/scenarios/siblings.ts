/**
 * Scenario: clients write concurrently to one key that keeps siblings (`clients/sibling-workload.ts`). Meanwhile nodes crash, lose their
 * disks or are isolated, clocks jump by hours, and the tombstone floor advances. For comparison, the clients also add to a set that
 * is stored under a last-write-wins key, and the lost additions are counted.
 */

import { SiblingWorkload, type SiblingRun } from '../clients/sibling-workload.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { unreliableNodesMax, type SwarmPlan } from '../plans/swarm-plan.ts';
import { withFastTombstoneGc } from './tombstone-gc.ts';
import { awaitQuiescence } from './quiescence.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { toViolations, runWithFaults, startTimeoutMicros } from './fault-phase.ts';

const coveragePoints = ['siblings.several', 'plain-set.lost'];

const lwwKey = new TextEncoder().encode('plain/cart');
const clientCount = 4;
const stepsPerClient = 25;

export const siblings: Scenario = { name: 'siblings', coveragePoints, adaptPlan, runScenario };

/**
 * Adjusts the seed's plan: the tombstone floor advances fast, and clocks may jump by hours. Disks may lose data, but only on as many
 * nodes as the quorums tolerate.
 */
function adaptPlan(plan: SwarmPlan): SwarmPlan {
  const basePlan = withFastTombstoneGc(plan);
  const frailNodes = Math.min(plan.frailNodes, unreliableNodesMax(basePlan.quorum));
  const { clockSteps, clockStepsOfAll, emptyDisks, bitRot, oldDisks } = plan.faults;
  const diskFaults = frailNodes > 0 ? { emptyDisks, bitRot, oldDisks } : {};
  const faults = { ...basePlan.faults, clockSteps, clockStepsOfAll, ...diskFaults };
  return { ...basePlan, scenario: 'siblings', frailNodes, faults };
}

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, mixedCacheConfig(plan));
  await cluster.startAll(startTimeoutMicros);
  const random = world.random.fork('writers of siblings');
  const run = { world, cluster, plan, history };
  const workload = new SiblingWorkload(run);
  const lwwSet = new LwwSet(run, random.fork('plain set'));
  const runClient = async (clientRandom: SimRandom): Promise<void> => {
    const writer = workload.createWriter(clientRandom);
    for (let step = 0; step < stepsPerClient; step++) {
      if (clientRandom.below(2) === 0)
        await world.sleep(clientRandom.skewed(0, plan.workload.pauseMicrosMax));
      await (clientRandom.below(5) === 0 ? lwwSet.add() : writer.step());
    }
  };
  const mixedLoad = new MixedLoad(run);
  const clientRandoms = Array.from({ length: clientCount }, (_, index) => random.fork(`client ${index}`));
  const faultCount = await runWithFaults(run, () =>
    mixedLoad.runAlongside(() => Promise.all(clientRandoms.map(runClient))),
  );
  const errors = await awaitQuiescence({ world, cluster, plan });
  world.coverage.count('plain-set.added', lwwSet.acknowledgedIds.size);
  world.coverage.count('plain-set.lost', await lwwSet.countLostAdditions());
  return {
    violations: [
      ...toViolations('siblings-come-to-rest', errors),
      ...(await workload.check()),
      ...(await mixedLoad.check()),
    ],
    operations: workload.writeCount,
    acknowledged: workload.acknowledgedCount,
    faults: faultCount,
  };
}

/** A set stored under a last-write-wins key. Clients update it by read-modify-write, without any concurrency control. */
class LwwSet {
  readonly acknowledgedIds = new Set<number>();
  readonly #run: SiblingRun;
  readonly #random: SimRandom;
  readonly #client: SimClient;
  #lastId = 0;

  constructor(run: SiblingRun, random: SimRandom) {
    this.#run = run;
    this.#random = random;
    this.#client = new SimClient({ ...run, random: random.fork('travel') });
  }

  async add(): Promise<void> {
    const { world, plan, cluster } = this.#run;
    const id = ++this.#lastId;
    const node = this.#random.pick(cluster.nodes);
    const read = await this.#client.call(node, (api) => api.get({ key: lwwKey }));
    if (read.kind !== 'found' && read.kind !== 'missing') return;
    const ids = read.kind === 'found' ? parseIds(read.version.value) : [];
    await world.sleep(this.#random.skewed(0, plan.workload.pauseMicrosMax));
    const value = new TextEncoder().encode([...ids, id].join(','));
    const outcome = await this.#client.call(node, (api) => api.put({ key: lwwKey, value }));
    if (outcome.kind === 'stored') this.acknowledgedIds.add(id);
  }

  async countLostAdditions(): Promise<number> {
    const node = this.#random.pick(this.#run.cluster.nodes);
    const read = await this.#client.call(node, (api) => api.get({ key: lwwKey }));
    const ids = new Set(read.kind === 'found' ? parseIds(read.version.value) : []);
    return [...this.acknowledgedIds].filter((id) => !ids.has(id)).length;
  }
}

function parseIds(value: Uint8Array): number[] {
  return new TextDecoder().decode(value).split(',').map(Number);
}
