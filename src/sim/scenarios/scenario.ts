/** A scenario is a kind of run that the simulator plays. `scenario-list.ts` has all of them. */

import type { Violation } from '../checkers/broken-promise.ts';
import type { History } from '../clients/history.ts';
import type { World } from '../kernel/simulation.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { OpenStore } from '../sim-node.ts';

export interface Scenario {
  readonly name: string;
  /**
   * Coverage counters of rare code paths, which must be nonzero after about two hundred seeds. Otherwise the runs are too tame to prove
   * anything.
   */
  readonly rarePaths: readonly string[];
  /** Makes the plan of this scenario from the plan that a seed has drawn. */
  readonly planFrom: (drawn: SwarmPlan) => SwarmPlan;
  readonly play: (run: ScenarioRun) => Promise<ScenarioReport>;
}

export interface ScenarioRun {
  readonly world: World;
  readonly plan: SwarmPlan;
  /** Opens stores with the sizes of the plan. */
  readonly openStore: OpenStore;
  /** Filled by the scenario. */
  readonly history: History;
}

/** The violations that a run found, and the numbers of its operations and faults. */
export interface ScenarioReport {
  readonly broken: readonly Violation[];
  readonly operations: number;
  readonly acknowledged: number;
  readonly faults: number;
}
