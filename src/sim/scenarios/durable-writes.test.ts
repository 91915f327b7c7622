/** The swarm itself is `npm run test:sim`, which runs every scenario, and one seed twice. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { History } from '../clients/history.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { Narrator } from '../narrator.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { runSeed } from '../plans/run-seed.ts';

test('a seed gives the same history with or without a listener [slow]', async () => {
  for (const firstSeed of [7, 1074]) {
    // Some scenarios have no such key, and leave the narrator little to tell.
    let lineCount = 0;
    for (let seed = firstSeed; lineCount <= 20 && seed < firstSeed + 10; seed++) {
      const { violations, traceHash } = await inMacrotask(() => runSeed(seed));
      assert.deepEqual(violations, [], `npx mini-dynamo simulate --seed ${seed}`);
      const narrator = new Narrator(new TextEncoder().encode('key-0'));
      const told = await inMacrotask(() => runSeed(seed, { narrator }));
      assert.equal(told.traceHash, traceHash, `seed ${seed}`);
      lineCount = narrator.lines.length;
    }
    assert.ok(lineCount > 20, `no seed from ${firstSeed} on tells much about the key`);
  }
});

test('the final checks wait for an upgrade that would restart nodes during them [slow]', async () => {
  const workload = {
    ...benchmarkPlan.workload,
    clients: 1,
    operationsPerClient: 1,
    burstMax: 1,
    keys: 1,
    pipelinePerMillion: 0,
  };
  const findChecksStartMicros = async (upgradedAtMicros: number): Promise<number> => {
    const history = new History();
    const plan = { ...benchmarkPlan, nodes: 3, faults: noFaults, workload, upgradedAtMicros };
    const { violations } = await inMacrotask(() => runSeed(1, { plan, history }));
    assert.deepEqual(violations, []);
    const [, firstCheck] = history.operations;
    return firstCheck?.startMicros ?? assert.fail('the checks read the key');
  };
  const undisturbedMicros = await findChecksStartMicros(3_600_000_000);
  for (const upgradedAtMicros of [undisturbedMicros - 10_000, undisturbedMicros + 4_900_000])
    assert.ok((await findChecksStartMicros(upgradedAtMicros)) > upgradedAtMicros + 1_000_000);
});
