/**
 * A scenario that measures how closely keys behave like linearizable registers. It uses few keys, strict quorums that always intersect, and
 * clients that follow one `WriteDiscipline`.
 *
 * The seed's plan determines the node crashes, clock skew and network faults. `KeyRegister` checks the history, and
 * docs/reference/consistency.md describes what each discipline guarantees.
 */

import type { Dot } from '../../../src/core/record/dot.ts';
import { compareDots } from '../../../src/core/record/dot.ts';
import { acknowledgedDot, returnedDot, History, type Operation } from '../../../src/sim/clients/history.ts';
import { createPlannedCluster } from '../../../src/sim/plans/planned-cluster.ts';
import { SimClient } from '../../../src/sim/clients/sim-client.ts';
import type { SimCluster } from '../../../src/sim/sim-cluster.ts';
import type { OpenStore } from '../../../src/sim/sim-node.ts';
import type { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import type { World } from '../../../src/sim/kernel/simulation.ts';
import type { SwarmPlan } from '../../../src/sim/plans/swarm-plan.ts';
import { keyName } from '../../../src/sim/clients/workload.ts';
import { startTimeoutMicros, runWithFaultsNoRepair } from '../../../src/sim/scenarios/fault-phase.ts';

/**
 * How clients send writes:
 * - `anywhere`: to any node, without a causal context.
 * - `one-coordinator`: always to the same node for a given key.
 * - `hand-on`: to any node, with the newest version of the key that any client has seen as the causal context. This models clients that
 *   share their context.
 */
export type WriteDiscipline = 'anywhere' | 'one-coordinator' | 'hand-on';

const keys = 2;
const clients = 4;
const operationsPerClient = 60;
const putPerMillion = 400_000;
const deletePerMillion = 50_000;
const settleMicros = 15_000_000;

/** Returns a copy of the plan with no clock offset, drift or jumps. */
export function withPerfectClocks(plan: SwarmPlan): SwarmPlan {
  const faults = { ...plan.faults, clockJumps: false, clockSteps: false, clockStepsOfAll: false };
  return { ...plan, clockOffsetMsMax: 0, clockDriftPerMillionMax: 0, faults };
}

export async function runRegisterScenario(
  world: World,
  options: {
    readonly plan: SwarmPlan;
    readonly discipline: WriteDiscipline;
    readonly openStore: OpenStore;
  },
): Promise<readonly Operation[]> {
  const { plan, discipline, openStore } = options;
  const cluster = createPlannedCluster(world, plan, openStore);
  const history = new History();
  await cluster.startAll(startTimeoutMicros);
  const newestDots = new Map<string, Dot>();
  const run = { world, cluster, plan, discipline, history, newestDots };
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
    readonly discipline: WriteDiscipline;
    readonly history: History;
    /** The id of the newest version of each key that any client has seen. */
    readonly newestDots: Map<string, Dot>;
  },
  random: SimRandom,
): Promise<void> {
  const { world, cluster, plan, discipline, history, newestDots } = run;
  const client = new SimClient({ world, history, random: random.fork('travel') });
  for (let done = 0; done < operationsPerClient; done++) {
    // Send half of the operations without a pause, because only back-to-back operations expose small clock skews.
    if (random.below(2) === 0) await world.sleep(random.skewed(0, plan.workload.pauseMicrosMax));
    const index = random.below(keys);
    const key = keyName(index);
    const node = random.pick(cluster.nodes);
    const writeNode =
      discipline === 'one-coordinator' ? (cluster.nodes[index % cluster.nodes.length] ?? node) : node;
    const known = discipline === 'hand-on' ? newestDots.get(key) : undefined;
    const context = known === undefined ? {} : { context: known };
    const kind = random.below(1_000_000);
    let operation: Operation;
    if (kind < putPerMillion)
      operation = await client.put(writeNode, key, plan.workload.valueBytesMin, context);
    else if (kind < putPerMillion + deletePerMillion)
      operation = await client.delete(writeNode, key, context);
    else operation = await client.get(node, key);
    const dot = returnedDot(operation) ?? acknowledgedDot(operation);
    const newest = newestDots.get(key);
    if (dot !== undefined && (newest === undefined || compareDots(dot, newest) > 0)) newestDots.set(key, dot);
  }
}
