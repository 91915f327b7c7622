/** Runs one seed: derives its plan (cluster, workload and faults), runs its scenario, and returns the verdict. */

import { crc32 } from '../../core/crc32.ts';
import { assert, errorMessageOf, isError } from '../../core/errors.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { openLogStore } from '../../storage/log-store.ts';
import type { Violation } from '../checkers/broken-promise.ts';
import { drawPlan } from './draw-plan.ts';
import { History } from '../clients/history.ts';
import type { Narrator } from '../narrator.ts';
import type { OtherRelease } from '../other-release.ts';
import type { ScenarioReport } from '../scenarios/scenario.ts';
import { drawScenario, scenarioNamed } from '../scenarios/scenario-list.ts';
import type { OpenStore } from '../sim-node.ts';
import { SimRandom } from '../kernel/sim-random.ts';
import { runWorld } from '../kernel/simulation.ts';
import { Sometimes } from '../sometimes.ts';
import type { SwarmPlan } from './swarm-plan.ts';
import type { TraceLog } from '../kernel/trace-log.ts';

export interface SeedVerdict extends ScenarioReport {
  readonly seed: number;
  /** Empty if the run did not finish. */
  readonly traceHash: string;
  readonly virtualMicros: number;
  readonly sometimes: Sometimes;
}

export interface SeedOptions {
  /** Replaces the plan that the seed draws. With an equal plan the run is the same. */
  readonly plan?: SwarmPlan | undefined;
  readonly narrator?: Narrator | undefined;
  readonly traceLog?: TraceLog | undefined;
  /** Receives all operations of the clients and their answers. */
  readonly history?: History | undefined;
  /** Another release, which some nodes run instead of the current release. */
  readonly otherRelease?: OtherRelease | undefined;
}

/** The plan of a seed. It includes the scenario, which the seed draws too unless one is given. */
export function planOfSeed(seed: number, scenario?: string): SwarmPlan {
  const random = new SimRandom(seed);
  const drawn = drawPlan(random.fork('plan'));
  return (scenario === undefined ? drawScenario(random) : scenarioNamed(scenario)).planFrom(drawn);
}

/** Runs one seed; call it from a macrotask. An error thrown by the run is reported as a violated guarantee too. */
export function judgeSeed(seed: number, options: SeedOptions = {}): SeedVerdict {
  const { narrator, traceLog, otherRelease, history = new History() } = options;
  const plan = options.plan ?? planOfSeed(seed);
  const sometimes = new Sometimes();
  try {
    const { result, traceHash, virtualMicros } = runWorld(
      { seed, narrator, traceLog, sometimes, otherRelease },
      (world) => scenarioNamed(plan.scenario).play({ world, plan, openStore: logStoreOf(plan), history }),
    );
    assert(
      sometimes.read('agreement.bugs') === 0,
      'no round breaks an invariant; the trace logs it as agreement.bug',
    );
    return { seed, traceHash, virtualMicros, sometimes, ...result };
  } catch (error) {
    const stack = isError(error) ? (error.stack ?? '') : '';
    const message = `${errorMessageOf(error)}\n${stack}`;
    const broken: Violation[] = [{ guarantee: 'the-run-ends-well', key: undefined, message }];
    const nothing: ScenarioReport = { broken, operations: 0, acknowledged: 0, faults: 0 };
    return { seed, traceHash: '', virtualMicros: 0, sometimes, ...nothing };
  }
}

/** Opens log-structured stores with the sizes of a plan. */
export function logStoreOf(plan: SwarmPlan): OpenStore {
  return ({ config, disk, clock, random, observer, onFailed, otherRelease, caches }) =>
    (otherRelease?.openLogStore ?? openLogStore)({
      onFailed,
      disk,
      clock,
      random,
      observer,
      checksum: crc32,
      partitions: config.partitions,
      durability: plan.durability,
      // A node of another release doesn't tell its store which keys keep siblings.
      siblings: new SiblingKeys(config.siblings),
      valueBytesMax: config.valueBytesMax,
      segmentBytesMax: plan.segmentBytesMax,
      preallocatedBytes: plan.segmentBytesMax >>> 4,
      checkpointAfterBytes: plan.checkpointAfterBytes,
      compactionDeadBytesMin: plan.compactionDeadBytesMin,
      tailBytes: plan.logTailBytes,
      ...(caches && { caches }),
    });
}
