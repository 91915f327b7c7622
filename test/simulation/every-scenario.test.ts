/** One whole run of each scenario, as `mini-dynamo simulate` draws it. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inMacrotask } from '../../src/sim/kernel/drain.ts';
import { derivePlan, runSeed } from '../../src/sim/plans/run-seed.ts';
import { scenarios } from '../../src/sim/scenarios/scenario-list.ts';

/** Any start reaches every scenario. The runs after this one are short, whereas some seeds take a minute. */
const searchStart = 10_591;

function findFirstSeed(scenario: string, start: number): number {
  let seed = start;
  while (derivePlan(seed).scenario !== scenario) seed++;
  return seed;
}

for (const { name } of scenarios) {
  test(`a seed that draws ${name} violates no guarantee [slow]`, async () => {
    const seed = findFirstSeed(name, searchStart);
    const { violations } = await inMacrotask(() => runSeed(seed));
    assert.deepEqual(violations, [], `npx mini-dynamo simulate --seed ${seed}`);
  });
}

test('a run with faults loses no acknowledged write, and has the same trace when it is repeated', async () => {
  const seed = findFirstSeed('durable-writes', 1);
  const { violations, faults, acknowledged, traceHash } = await inMacrotask(() => runSeed(seed));
  assert.deepEqual(violations, [], `npx mini-dynamo simulate --seed ${seed}`);
  assert.ok(faults > 0 && acknowledged > 0);
  assert.equal((await inMacrotask(() => runSeed(seed))).traceHash, traceHash);
});
