/** Runs seeds until they have covered given rare code paths. */

import assert from 'node:assert/strict';

import { inMacrotask } from '../../../src/sim/kernel/drain.ts';
import { judgeSeed } from '../../../src/sim/plans/seed-verdict.ts';
import type { SwarmPlan } from '../../../src/sim/plans/swarm-plan.ts';
import { Sometimes } from '../../../src/sim/sometimes.ts';

const seedsMax = 20;

/**
 * Plays a plan with one seed after the other until each of these rare paths was taken. Fails when a guarantee is violated, or when no seed
 * takes a path. Resolves to how often all paths were taken, and how many atomic updates took effect.
 */
export async function playRarePaths(
  plan: SwarmPlan,
  options: {
    readonly paths: readonly string[];
    readonly firstSeed: number;
    /** How many seeds are played in any case. */
    readonly seedsMin?: number;
  },
): Promise<{ readonly sometimes: Sometimes; readonly acknowledged: number }> {
  const { firstSeed, seedsMin = 1 } = options;
  const sometimes = new Sometimes();
  let missing = options.paths;
  let acknowledged = 0;
  const isEnough = (played: number): boolean =>
    played >= seedsMin && (missing.length === 0 || played >= seedsMax);
  for (let seed = firstSeed; !isEnough(seed - firstSeed); seed++) {
    const verdict = await inMacrotask(() => judgeSeed(seed, { plan }));
    assert.deepEqual(verdict.broken, [], `seed ${seed}`);
    sometimes.addAll(verdict.sometimes);
    acknowledged += verdict.acknowledged;
    missing = missing.filter((name) => sometimes.read(name) === 0);
  }
  assert.deepEqual(missing, []);
  return { sometimes, acknowledged };
}
