/** The rates of multi-key scripts in simulated time, which is the same on every machine. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../../src/node/base/replica-limits.ts';
import { measureBurstMs, measureRate, shapes } from '../support/sim/script-rates.ts';

for (const [shape, layout, rateMin] of [
  ['take, own connections', 'one node', 1_200],
  ['take, own connections', 'three nodes', 170],
  ['add, undeclared', 'three nodes', 110],
  ['take, key from data', 'three nodes', 65],
  ['take, key from data', 'one node', 500],
  ['take, key from data', 'three nodes, key group', 800],
  ['limiter', 'three nodes', 70],
] as const) {
  test(`${shape}, through ${layout}: at least ${rateMin} scripts a second, and none fails [slow]`, async () => {
    const rate = await measureRate(shapes[shape], layout);
    assert.ok(rate >= rateMin, `${rate} a second`);
  });
}

test('nodes that want the same leases at once do not deadlock until a lease expires', async () => {
  const ms = await measureBurstMs();
  assert.ok(ms < replicaLimits.keyLeaseMsMax / 2, `${ms} ms`);
});
