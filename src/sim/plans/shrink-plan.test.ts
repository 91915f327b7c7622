import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { derivePlan } from './run-seed.ts';
import { listReductions, shrinkPlan, type ShrunkPlan } from './shrink-plan.ts';
import type { SwarmPlan } from './swarm-plan.ts';

const never = (): boolean => false;

/** Shrinks a plan with a rule for failing plans instead of real runs. */
function shrinkWhile(plan: SwarmPlan, fails: (plan: SwarmPlan) => boolean): Promise<ShrunkPlan> {
  return shrinkPlan({
    plan,
    seed: 7,
    findFailingSeed: (smaller, seed) => Promise.resolve(fails(smaller) ? seed + 1 : undefined),
    shouldStop: never,
  });
}

describe('shrinkPlan', () => {
  test('only the parts that the failure needs are left', async () => {
    const drawn = derivePlan(14);
    const faults = { ...drawn.faults, kills: true, resets: true, pauses: true };
    const plan = { ...drawn, nodes: 5, faults, workload: { ...drawn.workload, keys: 30 } };
    const shrunk = await shrinkWhile(
      plan,
      ({ nodes, faults, workload }) => nodes >= 2 && faults.kills && faults.resets && workload.keys >= 2,
    );
    const on = Object.entries(shrunk.plan.faults).filter(([, isOn]) => isOn);
    assert.deepEqual(
      on.map(([kind]) => kind),
      ['kills', 'resets'],
    );
    const { nodes, workload } = shrunk.plan;
    assert.deepEqual([nodes, workload.keys, workload.clients, workload.operationsPerClient], [2, 2, 1, 1]);
    assert.equal(shrunk.seed, 7 + shrunk.acceptedCount, 'the seed that failed last');
  });

  test('every reduction of any plan is smaller, so shrinking terminates', async () => {
    for (let seed = 1; seed <= 50; seed++) {
      const shrunk = await shrinkWhile(derivePlan(seed), () => true);
      assert.deepEqual(listReductions(shrunk.plan), []);
      assert.ok(shrunk.attemptCount < 200);
    }
  });

  test('quorums still overlap with fewer nodes', () => {
    for (let seed = 1; seed <= 50; seed++) {
      for (const { plan } of listReductions(derivePlan(seed))) {
        const { n, r, w } = plan.quorum;
        assert.ok(n <= plan.nodes && r <= n && w <= n && r + w > n);
      }
    }
  });

  test('a plan stays unchanged if it cannot be reduced, or if time is up', async () => {
    const plan = derivePlan(14);
    const kept = await shrinkWhile(plan, never);
    assert.deepEqual([kept.plan, kept.seed], [plan, 7]);
    const findFailingSeed = (_: SwarmPlan, seed: number): Promise<number> => Promise.resolve(seed);
    const late = await shrinkPlan({ plan, seed: 7, findFailingSeed, shouldStop: () => true });
    assert.deepEqual(late, { plan, seed: 7, attemptCount: 0, acceptedCount: 0 });
  });
});
