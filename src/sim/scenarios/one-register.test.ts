/** The consistency that a key keeps under each kind of quorum, and a checker that notices violations. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runRegisterScenario } from '../../../test/support/sim/one-register.ts';
import { checkKeysAreRegisters } from '../checkers/keys-are-registers.ts';
import { checkMonotonicReads } from '../checkers/monotonic-reads.ts';
import { inMacrotask } from '../kernel/drain.ts';
import type { Operation } from '../clients/history.ts';
import { createStoreOpener, derivePlan } from '../plans/run-seed.ts';
import { runWorld } from '../kernel/simulation.ts';
import { withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import { seedSweep } from '../../../test/support/sweeps.ts';

/** Without a write quorum, write-back or the timestamp query, some of these seeds violate a guarantee. */
const seeds = 8;
const majorities = { n: 3, r: 2, w: 2 };

async function historyOf(seed: number, changes: Partial<SwarmPlan>): Promise<readonly Operation[]> {
  const plan = {
    ...withMajorityReads(derivePlan(seed, 'durable-writes')),
    workers: 1,
    mixedKeys: 0,
    ...changes,
  };
  const openStore = createStoreOpener(plan);
  return await inMacrotask(
    () => runWorld({ seed }, (world) => runRegisterScenario(world, { plan, openStore })).result,
  );
}

/** Searches for a seed that is not linearizable, since that depends on the simulator's timing. */
async function findViolation(
  changes: Partial<SwarmPlan>,
  check: (history: readonly Operation[]) => void,
): Promise<void> {
  for (let seed = 1; seed <= 5 * seeds; seed++) {
    const history = await historyOf(seed, changes);
    check(history);
    if (checkKeysAreRegisters({ history }).length > 0) return;
  }
  assert.fail('some seed has to show that the stronger promise would be broken');
}

for (const nodes of [3, 5]) {
  test(`with strict majority quorums, a key is a linearizable register on ${nodes} nodes with different clocks`, async () => {
    for (const seed of seedSweep(seeds)) {
      const history = await historyOf(seed, {
        nodes,
        quorum: majorities,
        quorumMode: 'strict',
        clockOffsetMsMax: 100,
      });
      assert.deepEqual(checkKeysAreRegisters({ history }), [], `seed ${seed}`);
    }
  });
}

test('with sloppy quorums, the latest timestamp wins, and reads are monotonic on N nodes [slow]', () =>
  findViolation({ nodes: 3, quorum: majorities, quorumMode: 'sloppy', clockOffsetMsMax: 100 }, (history) =>
    assert.deepEqual(checkMonotonicReads({ history, readQuorumsIntersect: true }), []),
  ));

test('reads are monotonic only if read quorums intersect: at R = 1 an old version comes back [slow]', () =>
  findViolation({ nodes: 3, quorum: { n: 3, r: 1, w: 3 }, quorumMode: 'strict' }, (history) =>
    assert.deepEqual(checkMonotonicReads({ history, readQuorumsIntersect: false }), []),
  ));
