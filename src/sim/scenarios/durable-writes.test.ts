/** The swarm itself is `npm run test:sim`, which runs every scenario, and one seed twice. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inMacrotask } from '../kernel/drain.ts';
import { Narrator } from '../narrator.ts';
import { runSeed } from '../plans/run-seed.ts';

test('a seed gives the same history with or without a listener [slow]', async () => {
  for (const seed of [7, 1074]) {
    const { violations, traceHash } = await inMacrotask(() => runSeed(seed));
    assert.deepEqual(violations, [], `npx mini-dynamo simulate --seed ${seed}`);
    const narrator = new Narrator(new TextEncoder().encode('key-0'));
    const told = await inMacrotask(() => runSeed(seed, { narrator }));
    assert.equal(told.traceHash, traceHash);
    assert.ok(narrator.lines.length > 20);
  }
});

for (const [seed, what] of [
  [315_669_885, 'leak'],
  [12_109_816, 'replica without data'],
] as const) {
  test(`a node that an upgrade has just restarted is no ${what} [slow]`, async () => {
    const { violations } = await inMacrotask(() => runSeed(seed));
    assert.deepEqual(violations, []);
  });
}

test('the keys that a cache evicts after a restart are not missing from the index [slow]', async () => {
  const { violations } = await inMacrotask(() => runSeed(86_500_875));
  assert.deepEqual(violations, []);
});
