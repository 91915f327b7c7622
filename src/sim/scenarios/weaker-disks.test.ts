/** Plans with weaker durability. The weaker guarantees hold, and the checkers detect a larger loss than the plan allows. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Violation } from '../checkers/broken-promise.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { History } from '../clients/history.ts';
import { ordinaryPlan } from '../plans/ordinary-plan.ts';
import { judgeSeed, logStoreOf } from '../plans/seed-verdict.ts';
import { runWorld } from '../kernel/simulation.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { durableWrites } from './durable-writes.ts';

const seeds = 4;
const plan: SwarmPlan = {
  ...ordinaryPlan,
  nodes: 3,
  faults: { ...noFaults, powerLossesOfAll: true, tornWrites: true },
  faultPauseMicros: 1_000_000,
  workload: { ...ordinaryPlan.workload, clients: 4, operationsPerClient: 60, pauseMicrosMax: 500_000 },
};

/** The guarantees that some seeds violate when the plan claims more durability than the stores provide. */
async function brokenBy(claimed: SwarmPlan, actual = claimed): Promise<readonly Violation[]> {
  const broken: Violation[] = [];
  for (let seed = 1; seed <= seeds; seed++) {
    const run = (): readonly Violation[] => {
      const planned = { plan: claimed, openStore: logStoreOf(actual), history: new History() };
      return runWorld({ seed }, (world) => durableWrites.play({ world, ...planned })).result.broken;
    };
    broken.push(...(await inMacrotask(run)));
  }
  return broken;
}

function guaranteesOf(broken: readonly Violation[]): string[] {
  return [...new Set(broken.map(({ guarantee }) => guarantee))];
}

describe('a durability level', () => {
  test('of interval or never loses no more than it allows', async () => {
    const interval = { ...plan, durability: { mode: 'interval', intervalMs: 200 } } as const;
    assert.deepEqual(await brokenBy(interval), []);
    assert.deepEqual(await brokenBy({ ...plan, durability: { mode: 'never' } }), []);
  });

  test('that is weaker than claimed loses acknowledged writes, which is detected', async () => {
    const broken = await brokenBy(plan, { ...plan, durability: { mode: 'never' } });
    assert.ok(guaranteesOf(broken).includes('acknowledged-writes-survive'), guaranteesOf(broken).join());
  });

  test('that fsyncs later than its interval is detected', async () => {
    const claimed = { ...plan, durability: { mode: 'interval', intervalMs: 20 } } as const;
    const broken = await brokenBy(claimed, { ...plan, durability: { mode: 'interval', intervalMs: 2_000 } });
    assert.deepEqual(guaranteesOf(broken), ['losses-stay-within-the-level']);
  });
});

describe('a disk that lies about its fsyncs', () => {
  const lying: SwarmPlan = {
    ...plan,
    frailNodes: 1,
    faults: { ...plan.faults, lyingSyncs: true },
  };

  test('violates no guarantee while fewer than W nodes have such a disk', async () => {
    for (let seed = 1; seed <= seeds; seed++) {
      const { broken } = await inMacrotask(() => judgeSeed(seed, { plan: lying }));
      assert.deepEqual(broken, [], `seed ${seed}`);
    }
  });

  test('loses acknowledged writes if all nodes have such a disk, which is detected', async () => {
    const broken = await brokenBy({ ...lying, frailNodes: 3 });
    assert.ok(guaranteesOf(broken).includes('acknowledged-writes-survive'), guaranteesOf(broken).join());
  });
});
