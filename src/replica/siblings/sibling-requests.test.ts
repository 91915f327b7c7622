import assert from 'node:assert/strict';
import { test } from 'node:test';

import { withSimCluster, type SimHarness } from '../../../test/support/replica/sim-harness.ts';
import type { SiblingWriteOutcome } from './siblings-api.ts';

const siblings = [{ prefix: 'cart/', redis: 'refuse' }] as const;
const key = new TextEncoder().encode('cart/1');
const reason =
  /^this key would have 2 siblings totalling \d+ bytes, but the limits are 16383 siblings and \d+ bytes: read the siblings, /;

/** Writes without reading, which leaves one more sibling. */
async function write(stage: SimHarness, bytes: number): Promise<SiblingWriteOutcome> {
  const outcome = await stage.node(1).siblings.write({ key, value: new Uint8Array(bytes) });
  assert.ok(outcome !== undefined);
  return outcome;
}

test('a write that makes the siblings of a key too large is refused with the reason', async () => {
  await withSimCluster({ siblings }, async (stage) => {
    assert.equal((await write(stage, 20_000)).kind, 'stored');
    const refused = await write(stage, 20_000);
    assert.ok(refused.kind === 'refused');
    assert.equal(refused.code, 'LIMIT_EXCEEDED');
    assert.match(refused.message, reason);
  });
});

test('if a replica may still get an oversized sibling write, its outcome is unknown, with the reason', async () => {
  await withSimCluster({ siblings }, async (stage) => {
    assert.equal((await write(stage, 20_000)).kind, 'stored');
    stage.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await stage.world.sleep(5_000_000);
    const outcome = await write(stage, 20_000);
    assert.ok(outcome.kind === 'unknown');
    assert.match(outcome.message.split('it may still take effect. ')[1] ?? '', reason);
  });
});
