/** One whole run of each scenario, as `mini-dynamo simulate` draws it. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inMacrotask } from '../../src/sim/kernel/drain.ts';
import { derivePlan, runSeed } from '../../src/sim/plans/run-seed.ts';
import { scenarios } from '../../src/sim/scenarios/scenario-list.ts';

function findFirstSeed(scenario: string): number {
  let seed = 1;
  while (derivePlan(seed).scenario !== scenario) seed++;
  return seed;
}

for (const { name } of scenarios) {
  test(`the first seed that draws ${name} violates no guarantee [slow]`, async () => {
    const seed = findFirstSeed(name);
    const { violations } = await inMacrotask(() => runSeed(seed));
    assert.deepEqual(violations, [], `npx mini-dynamo simulate --seed ${seed}`);
  });
}

test('a run with faults loses no acknowledged write, and has the same trace when it is repeated', async () => {
  const seed = findFirstSeed('durable-writes');
  const { violations, faults, acknowledged, traceHash } = await inMacrotask(() => runSeed(seed));
  assert.deepEqual(violations, [], `npx mini-dynamo simulate --seed ${seed}`);
  assert.ok(faults > 0 && acknowledged > 0);
  assert.equal((await inMacrotask(() => runSeed(seed))).traceHash, traceHash);
});
