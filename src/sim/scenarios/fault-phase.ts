/** The common structure of most scenarios: faults are injected while clients work, and then all faults are undone. */

import { clockStepMsMax, FaultInjector } from '../fault-injector.ts';
import type { Violation } from '../checkers/violation.ts';
import type { History } from '../clients/history.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';

/** Maximum startup time of a node, including any wait for other nodes. */
export const startTimeoutMicros = 30_000_000;
/** How long to wait after the last fault, so that any node that was starting on a failing disk has reported its failure. */
export const settleMicros = 2_000_000;

/** A crash that is armed at the start of a burst happens within this many sends and disk operations, and so among its requests. */
const crashOperationsMax = 150;

export interface ScenarioContext {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly plan: SwarmPlan;
}

/**
 * A `ScenarioContext` with clients. The clients record their operations in `history`, and use `random` for
 * their random choices.
 */
export interface ClientScenarioContext extends ScenarioContext {
  readonly history: History;
  readonly random: SimRandom;
}

/** Injects faults until the work is done; resolves to the number of faults. */
export async function runWithFaultsNoRepair(
  context: ScenarioContext,
  work: () => Promise<unknown>,
): Promise<number> {
  const injector = new FaultInjector(context);
  injector.start();
  await work();
  injector.stop();
  return injector.faultCount;
}

/** Injects faults until the work is done, and then repairs disks and clocks; resolves to the number of faults. */
export async function runWithFaults(context: ScenarioContext, work: () => Promise<unknown>): Promise<number> {
  const { world, cluster, plan } = context;
  const faultCount = await runWithFaultsNoRepair(context, work);
  await world.sleep(settleMicros);
  // Let time catch up with clocks that jumped ahead, because anti-entropy skips versions whose timestamps are in the future.
  if (plan.faults.clockSteps || plan.faults.clockStepsOfAll) skipPastClockSteps(world, cluster);
  cluster.failedStarts.length = 0;
  return faultCount;
}

/** Makes a random node crash in the middle of the burst of requests that the caller is about to send. */
export function armCrashInBurst(cluster: SimCluster, random: SimRandom): void {
  random
    .pick(cluster.nodes)
    .armCrash(random.between(1, crashOperationsMax), { kind: 'killed', unsynced: 'lose' });
}

export function toViolations(guarantee: string, errors: readonly string[]): Violation[] {
  return errors.map((message) => ({ guarantee, key: undefined, message }));
}

/**
 * Kills all nodes and advances their clocks by more than the largest clock jump, so that no stored timestamp is in the future when they
 * restart.
 */
export function skipPastClockSteps(world: World, cluster: SimCluster): void {
  world.narrator?.log('all nodes are off for some hours');
  for (const node of cluster.nodes) {
    node.crash({ kind: 'killed', unsynced: 'lose' });
    node.hardware.jump(clockStepMsMax + 1_000);
  }
}
