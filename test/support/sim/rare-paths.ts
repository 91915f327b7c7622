/** Runs simulator seeds until a given set of rare code paths is covered. */

import assert from 'node:assert/strict';

import { inMacrotask } from '../../../src/sim/kernel/drain.ts';
import { runSeed } from '../../../src/sim/plans/run-seed.ts';
import type { SwarmPlan } from '../../../src/sim/plans/swarm-plan.ts';
import { Coverage } from '../../../src/sim/coverage.ts';

const seedsMax = 60;

/**
 * Runs a plan with successive seeds until every code path in `paths` is covered. Fails if a guarantee is violated, or if a path is still
 * not covered after `seedsMax` seeds. Resolves to the hit count of each path and the number of acknowledged updates.
 */
export async function coverRarePaths(
  plan: SwarmPlan,
  options: {
    readonly paths: readonly string[];
    readonly firstSeed: number;
    /** The minimum number of seeds to run, even if all paths are covered sooner. */
    readonly seedsMin?: number;
  },
): Promise<{ readonly coverage: Coverage; readonly acknowledged: number }> {
  const { firstSeed, seedsMin = 1 } = options;
  const coverage = new Coverage();
  let missing = options.paths;
  let acknowledged = 0;
  const isEnough = (runCount: number): boolean =>
    runCount >= seedsMin && (missing.length === 0 || runCount >= seedsMax);
  for (let seed = firstSeed; !isEnough(seed - firstSeed); seed++) {
    const result = await inMacrotask(() => runSeed(seed, { plan }));
    assert.deepEqual(result.violations, [], `seed ${seed}`);
    coverage.addAll(result.coverage);
    acknowledged += result.acknowledged;
    missing = missing.filter((name) => coverage.read(name) === 0);
  }
  assert.deepEqual(missing, []);
  return { coverage, acknowledged };
}
