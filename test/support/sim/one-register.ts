/**
 * A scenario that shows whether keys are linearizable registers. It uses few keys, and clients that write through any node without a causal
 * context. The seed's plan determines the quorums, the node crashes, clock skew and network faults.
 */

import { History, type Operation } from '../../../src/sim/clients/history.ts';
import { createPlannedCluster } from '../../../src/sim/plans/planned-cluster.ts';
import { SimClient } from '../../../src/sim/clients/sim-client.ts';
import type { SimCluster } from '../../../src/sim/sim-cluster.ts';
import type { OpenStore } from '../../../src/sim/sim-node.ts';
import type { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import type { World } from '../../../src/sim/kernel/simulation.ts';
import type { SwarmPlan } from '../../../src/sim/plans/swarm-plan.ts';
import { keyName } from '../../../src/sim/clients/workload.ts';
import { startTimeoutMicros, runWithFaultsNoRepair } from '../../../src/sim/scenarios/fault-phase.ts';

const keys = 2;
const clients = 4;
const operationsPerClient = 60;
const putPerMillion = 400_000;
const deletePerMillion = 50_000;
const settleMicros = 15_000_000;

export async function runRegisterScenario(
  world: World,
  options: {
    readonly plan: SwarmPlan;
    readonly openStore: OpenStore;
  },
): Promise<readonly Operation[]> {
  const { plan, openStore } = options;
  const cluster = createPlannedCluster(world, plan, openStore);
  const history = new History();
  await cluster.startAll(startTimeoutMicros);
  const run = { world, cluster, plan, history };
  const random = world.random.fork('register clients');
  await runWithFaultsNoRepair(run, () =>
    Promise.all(
      Array.from({ length: clients }, (_, index) => runClient(run, random.fork(`client ${index}`))),
    ),
  );
  await cluster.startAll(startTimeoutMicros);
  await world.sleep(settleMicros);
  const client = new SimClient({ world, history, random: random.fork('last reads') });
  for (let key = 0; key < keys; key++) await client.get(random.pick(cluster.nodes), keyName(key));
  return history.operations;
}

async function runClient(
  run: {
    readonly world: World;
    readonly cluster: SimCluster;
    readonly plan: SwarmPlan;
    readonly history: History;
  },
  random: SimRandom,
): Promise<void> {
  const { world, cluster, plan, history } = run;
  const client = new SimClient({ world, history, random: random.fork('travel') });
  for (let done = 0; done < operationsPerClient; done++) {
    // Send half of the operations without a pause, because only back-to-back operations expose small clock skews.
    if (random.below(2) === 0) await world.sleep(random.skewed(0, plan.workload.pauseMicrosMax));
    const key = keyName(random.below(keys));
    const node = random.pick(cluster.nodes);
    const kind = random.below(1_000_000);
    if (kind < putPerMillion) await client.put(node, key, plan.workload.valueBytesMin);
    else if (kind < putPerMillion + deletePerMillion) await client.delete(node, key);
    else await client.get(node, key);
  }
}
