/** Plays seeds of the simulator as upgrades from an earlier release. */

import assert from 'node:assert/strict';

import { levelFor } from '../../../src/core/ring/cluster-level.ts';
import { inMacrotask } from '../../../src/sim/kernel/drain.ts';
import type { OtherRelease } from '../../../src/sim/other-release.ts';
import { judgeSeed, planOfSeed } from '../../../src/sim/plans/seed-verdict.ts';
import type { SwarmPlan } from '../../../src/sim/plans/swarm-plan.ts';

/** The compatibility level rises while clients work, or after most runs have ended their faults. */
const upgradeTimesMicros = [10_000_000, 40_000_000];
const extraSeedsMax = 20;

/**
 * The plan of a seed for a scenario, with an upgrade. Earlier releases do not keep the guarantee for mixed writes, so only
 * `mixed-writes` has them: it sends them once the level has risen.
 */
export function upgradePlan(seed: number, scenario: string): SwarmPlan {
  const upgradedAtMicros = upgradeTimesMicros[seed % upgradeTimesMicros.length];
  const plan = planOfSeed(seed, scenario);
  return { ...plan, upgradedAtMicros, mixedKeys: scenario === 'mixed-writes' ? plan.mixedKeys : 0 };
}

/** The code paths that nodes of the earlier release must take in `group-transfers`: transactions, and the fast path if they have it. */
export function consensusPaths({ level }: OtherRelease): readonly string[] {
  const counters = ['steps.done', ...(level >= levelFor.fastPath ? ['agreement.quick'] : [])];
  return counters.map((counter) => `earlier-release ${counter}`);
}

/**
 * Plays `seeds` seeds, and further ones until the earlier release has run and all `paths` were taken. Fails at the first seed that
 * breaks a guarantee.
 */
export async function playMixedSeeds(
  otherRelease: OtherRelease,
  options: {
    readonly planOf: (seed: number) => SwarmPlan;
    readonly paths: readonly string[];
    readonly firstSeed?: number;
    readonly seeds?: number;
  },
): Promise<void> {
  const { planOf, firstSeed = 1, seeds = 1 } = options;
  let missing = [`starts.level-${otherRelease.level}`, ...options.paths];
  for (let played = 0; played < seeds + (missing.length > 0 ? extraSeedsMax : 0); played++) {
    const seed = firstSeed + played;
    const plan = planOf(seed);
    const { broken, sometimes } = await inMacrotask(() => judgeSeed(seed, { plan, otherRelease }));
    assert.deepEqual(broken, [], `seed ${seed} of ${plan.scenario}, beside level ${otherRelease.level}`);
    missing = missing.filter((name) => sometimes.read(name) === 0);
  }
  assert.deepEqual(missing, [], 'no seed took these paths');
}
