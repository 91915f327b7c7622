/** A scenario is a kind of simulation run. `scenario-list.ts` lists all scenarios. */

import type { Violation } from '../checkers/violation.ts';
import type { History } from '../clients/history.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { OpenStore } from '../sim-node.ts';

export interface Scenario {
  readonly name: string;
  /**
   * Names of the coverage counters for rare code paths. Each counter must be nonzero after about two hundred seeds. Otherwise the runs
   * cover too little to prove anything.
   */
  readonly coveragePoints: readonly string[];
  /** How long the scenario's machines may sleep in all. It is added to the limit on a run's virtual time. */
  readonly sleepMicrosMax?: number;
  /** Adapts the random plan that was generated from the seed to this scenario. `random` serves any further choices. */
  readonly adaptPlan: (basePlan: SwarmPlan, random?: SimRandom) => SwarmPlan;
  readonly runScenario: (run: ScenarioRun) => Promise<ScenarioReport>;
}

export interface ScenarioRun {
  readonly world: World;
  readonly plan: SwarmPlan;
  /** Opens a store with the size limits that `plan` specifies. */
  readonly openStore: OpenStore;
  /** The history in which the scenario records its client operations. */
  readonly history: History;
}

/** The result of a run: the violations found, and the operation and fault counts. */
export interface ScenarioReport {
  readonly violations: readonly Violation[];
  readonly operations: number;
  readonly acknowledged: number;
  readonly faults: number;
}
