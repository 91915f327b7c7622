/** The consistency that a key keeps for each way of writing, and a checker that notices violations. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  runRegisterScenario,
  withPerfectClocks,
  type WriteDiscipline,
} from '../../../test/support/sim/one-register.ts';
import { groupByKey } from '../checkers/violation.ts';
import { checkKeysAreRegisters } from '../checkers/keys-are-registers.ts';
import { checkMonotonicReads } from '../checkers/monotonic-reads.ts';
import { inMacrotask } from '../kernel/drain.ts';
import type { Operation } from '../clients/history.ts';
import { KeyRegister } from '../linearizability/key-register.ts';
import { createStoreOpener, derivePlan } from '../plans/run-seed.ts';
import { runWorld } from '../kernel/simulation.ts';
import { withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import { seedSweep } from '../../../test/support/sweeps.ts';

/** Without a write quorum, or without write-back, some of these seeds violate a guarantee. */
const seeds = 4;

async function historyOf(
  seed: number,
  plan: SwarmPlan,
  discipline: WriteDiscipline,
): Promise<readonly Operation[]> {
  const openStore = createStoreOpener(plan);
  const run = (): readonly Operation[] =>
    runWorld({ seed }, (world) => runRegisterScenario(world, { plan, discipline, openStore })).result;
  return await inMacrotask(run);
}

function strictPlan(seed: number): SwarmPlan {
  return { ...withMajorityReads(derivePlan(seed, 'durable-writes')), quorumMode: 'strict', mixedKeys: 0 };
}

async function assertLinearizable(discipline: WriteDiscipline): Promise<void> {
  for (const seed of seedSweep(seeds)) {
    const history = await historyOf(seed, strictPlan(seed), discipline);
    assert.deepEqual(checkKeysAreRegisters({ history, timestampsFollowTime: true }), [], `seed ${seed}`);
  }
}

describe('a key under strict quorums', () => {
  test('is a linearizable register when writers pass the newest version that they have seen as their context [slow]', () =>
    assertLinearizable('hand-on'));

  test('is a linearizable register when all its writes go through one coordinator [slow]', () =>
    assertLinearizable('one-coordinator'));

  test('is weaker otherwise: writes are ordered by their timestamps, and reads are monotonic [slow]', async () => {
    const overtaken: number[] = [];
    for (let seed = 1; seed <= seeds; seed++) {
      const history = await historyOf(seed, strictPlan(seed), 'anywhere');
      assert.deepEqual(checkKeysAreRegisters({ history, timestampsFollowTime: false }), [], `seed ${seed}`);
      assert.deepEqual(checkMonotonicReads({ history, readQuorumsIntersect: true }), [], `seed ${seed}`);
      if (checkKeysAreRegisters({ history, timestampsFollowTime: true }).length > 0) overtaken.push(seed);
    }
    assert.ok(overtaken.length > 0, 'some seed has to show that the stronger promise would be broken');
  });

  test('has no write overtaken by more than a millisecond while all clocks are exact', async () => {
    for (const seed of seedSweep(seeds)) {
      const history = await historyOf(seed, withPerfectClocks(strictPlan(seed)), 'anywhere');
      for (const operations of groupByKey(history).values()) {
        for (const { dot, newerVersion } of new KeyRegister(operations).overtakenWrites()) {
          assert.ok(newerVersion.dot.wallMs - dot.wallMs <= 1, `seed ${seed}`);
        }
      }
    }
  });

  test('has monotonic reads only if read quorums intersect: at R = 1 an old version comes back [slow]', async () => {
    const wentBack: number[] = [];
    // Which seeds show it depends on the simulator's timing.
    for (let seed = 1; seed <= (wentBack.length > 0 ? seeds / 2 : 10 * seeds); seed++) {
      const plan = strictPlan(seed);
      const { n } = plan.quorum;
      const history = await historyOf(seed, { ...plan, quorum: { n, r: 1, w: n } }, 'hand-on');
      assert.deepEqual(checkMonotonicReads({ history, readQuorumsIntersect: false }), [], `seed ${seed}`);
      if (checkKeysAreRegisters({ history, timestampsFollowTime: true }).length > 0) wentBack.push(seed);
    }
    assert.ok(wentBack.length > 0, 'some seed has to show that the stronger promise would be broken');
  });
});
