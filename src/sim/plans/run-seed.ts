/** Runs one seed: derives its plan (cluster, workload and faults), runs its scenario, and returns the verdict. */

import { crc32 } from '../../core/bytes/crc32.ts';
import { assert, errorMessageOf, isError } from '../../core/errors.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { openLogStore } from '../../storage/log-store.ts';
import type { Violation } from '../checkers/violation.ts';
import { drawPlan } from './draw-plan.ts';
import { History } from '../clients/history.ts';
import type { Narrator } from '../narrator.ts';
import type { OtherRelease } from '../other-release.ts';
import type { ScenarioReport } from '../scenarios/scenario.ts';
import { drawScenario, getScenario } from '../scenarios/scenario-list.ts';
import type { OpenStore } from '../sim-node.ts';
import { SimRandom } from '../kernel/sim-random.ts';
import { runWorld } from '../kernel/simulation.ts';
import { Coverage } from '../coverage.ts';
import type { SwarmPlan } from './swarm-plan.ts';
import type { TraceLog } from '../kernel/trace-log.ts';

export interface SeedResult extends ScenarioReport {
  readonly seed: number;
  /** A hash of all events in the run; empty if the run did not finish. */
  readonly traceHash: string;
  readonly virtualMicros: number;
  readonly coverage: Coverage;
}

export interface SeedOptions {
  /** Overrides the plan derived from the seed. Passing an identical plan reproduces the same run. */
  readonly plan?: SwarmPlan | undefined;
  readonly narrator?: Narrator | undefined;
  readonly traceLog?: TraceLog | undefined;
  /** Records all client operations and their outcomes. */
  readonly history?: History | undefined;
  /** Another release, which some nodes run instead of the current release. */
  readonly otherRelease?: OtherRelease | undefined;
}

/** Derives the plan from a seed. If `scenario` is omitted, the seed also selects the scenario. */
export function derivePlan(seed: number, scenario?: string): SwarmPlan {
  const random = new SimRandom(seed);
  const basePlan = drawPlan(random.fork('plan'));
  return (scenario === undefined ? drawScenario(random) : getScenario(scenario)).adaptPlan(
    basePlan,
    random.fork('adapt'),
  );
}

/** Runs one seed. Must be called from a macrotask. If the run throws, the error is reported as a violated guarantee. */
export function runSeed(seed: number, options: SeedOptions = {}): SeedResult {
  const { narrator, traceLog, otherRelease, history = new History() } = options;
  const plan = options.plan ?? derivePlan(seed);
  const coverage = new Coverage();
  const brokenRules: Violation[] = [];
  // The rules describe this release, and the stores of earlier ones lack methods that the checkers call.
  const onViolation =
    otherRelease === undefined ? (violation: Violation): void => void brokenRules.push(violation) : undefined;
  try {
    const { runScenario, sleepMicrosMax } = getScenario(plan.scenario);
    const { result, traceHash, virtualMicros } = runWorld(
      { seed, narrator, traceLog, coverage, otherRelease, onViolation, sleepMicrosMax },
      (world) => runScenario({ world, plan, openStore: createStoreOpener(plan), history }),
    );
    assert(
      coverage.read('agreement.bugs') === 0,
      'Paxos rounds must not violate an invariant; search the trace for agreement.bug',
    );
    const violations = [...result.violations, ...brokenRules];
    return { seed, traceHash, virtualMicros, coverage, ...result, violations };
  } catch (error) {
    const stack = isError(error) ? (error.stack ?? '') : '';
    const message = `${errorMessageOf(error)}\n${stack}`;
    const violations: Violation[] = [{ guarantee: 'the-run-ends-well', key: undefined, message }];
    const emptyReport: ScenarioReport = { violations, operations: 0, acknowledged: 0, faults: 0 };
    return { seed, traceHash: '', virtualMicros: 0, coverage, ...emptyReport };
  }
}

/** Returns a function that opens a log-structured store with the plan's durability mode and size limits. */
export function createStoreOpener(plan: SwarmPlan): OpenStore {
  return ({ config, disk, clock, random, observer, onFailed, otherRelease, caches }) =>
    (otherRelease?.openLogStore ?? openLogStore)({
      onFailed,
      onInvalidRow: () => observer.count('agreement.bugs'),
      disk,
      clock,
      random,
      observer,
      checksum: crc32,
      partitions: config.partitions,
      partitioner: config.partitioner,
      durability: plan.durability,
      // Set here, because a node that runs another release does not tell its store which key prefixes keep siblings.
      siblings: new SiblingKeys(config.siblings),
      valueBytesMax: config.valueBytesMax,
      segmentBytesMax: plan.segmentBytesMax,
      preallocatedBytes: plan.segmentBytesMax >>> 4,
      checkpointAfterBytes: plan.checkpointAfterBytes,
      compactionDeadBytesMin: plan.compactionDeadBytesMin,
      tailBytes: plan.logTailBytes,
      ...(plan.hintBytesMax === undefined ? {} : { hintBytesPerTargetMax: plan.hintBytesMax }),
      ...(caches && { caches }),
    });
}
