/** Plans with weaker durability. The weaker guarantees hold, and the checkers detect a larger loss than the plan allows. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Violation } from '../checkers/violation.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { History } from '../clients/history.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { runSeed, createStoreOpener } from '../plans/run-seed.ts';
import { runWorld } from '../kernel/simulation.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { durableWrites } from './durable-writes.ts';

const seeds = 4;
const plan: SwarmPlan = {
  ...benchmarkPlan,
  nodes: 3,
  faults: { ...noFaults, powerLossesOfAll: true, tornWrites: true },
  faultPauseMicros: 1_000_000,
  workload: { ...benchmarkPlan.workload, clients: 4, operationsPerClient: 60, pauseMicrosMax: 500_000 },
};

/** The guarantees that some seeds violate when the plan claims more durability than the stores provide. */
async function findViolations(claimed: SwarmPlan, actual = claimed): Promise<readonly Violation[]> {
  const violations: Violation[] = [];
  for (let seed = 1; seed <= seeds; seed++) {
    const run = (): readonly Violation[] => {
      const planned = { plan: claimed, openStore: createStoreOpener(actual), history: new History() };
      return runWorld({ seed }, (world) => durableWrites.runScenario({ world, ...planned })).result
        .violations;
    };
    violations.push(...(await inMacrotask(run)));
  }
  return violations;
}

function guaranteesOf(violations: readonly Violation[]): string[] {
  return [...new Set(violations.map(({ guarantee }) => guarantee))];
}

describe('a durability level', () => {
  test('of interval or never loses no more than it allows [slow]', async () => {
    const interval = { ...plan, durability: { mode: 'interval', intervalMs: 200 } } as const;
    assert.deepEqual(await findViolations(interval), []);
    assert.deepEqual(await findViolations({ ...plan, durability: { mode: 'never' } }), []);
  });

  test('that is weaker than claimed loses acknowledged writes, which is detected [slow]', async () => {
    const violations = await findViolations(plan, { ...plan, durability: { mode: 'never' } });
    assert.ok(
      guaranteesOf(violations).includes('acknowledged-writes-survive'),
      guaranteesOf(violations).join(),
    );
  });

  test('that fsyncs later than its interval is detected [slow]', async () => {
    const claimed = { ...plan, durability: { mode: 'interval', intervalMs: 20 } } as const;
    const violations = await findViolations(claimed, {
      ...plan,
      durability: { mode: 'interval', intervalMs: 2_000 },
    });
    assert.deepEqual(guaranteesOf(violations), ['losses-stay-within-the-level']);
  });
});

describe('a disk that lies about its fsyncs', () => {
  const lying: SwarmPlan = {
    ...plan,
    frailNodes: 1,
    faults: { ...plan.faults, lyingSyncs: true },
  };

  test('violates no guarantee while fewer than W nodes have such a disk [slow]', async () => {
    for (let seed = 1; seed <= seeds; seed++) {
      const { violations } = await inMacrotask(() => runSeed(seed, { plan: lying }));
      assert.deepEqual(violations, [], `seed ${seed}`);
    }
  });

  test('loses acknowledged writes if all nodes have such a disk, which is detected [slow]', async () => {
    const violations = await findViolations({ ...lying, frailNodes: 3 });
    assert.ok(
      guaranteesOf(violations).includes('acknowledged-writes-survive'),
      guaranteesOf(violations).join(),
    );
  });
});
