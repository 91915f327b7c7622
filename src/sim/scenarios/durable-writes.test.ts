/** The swarm itself is `npm run test:sim`, which plays every scenario, and some seeds twice. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inMacrotask } from '../kernel/drain.ts';
import { Narrator } from '../narrator.ts';
import { judgeSeed } from '../plans/seed-verdict.ts';

test('a seed gives the same history with or without a listener', async () => {
  for (const seed of [7, 1074]) {
    const { broken, traceHash } = await inMacrotask(() => judgeSeed(seed));
    assert.deepEqual(broken, [], `npx mini-dynamo simulate --seed ${seed}`);
    const narrator = new Narrator(new TextEncoder().encode('key-0'));
    const told = await inMacrotask(() => judgeSeed(seed, { narrator }));
    assert.equal(told.traceHash, traceHash);
    assert.ok(narrator.lines.length > 20);
  }
});
