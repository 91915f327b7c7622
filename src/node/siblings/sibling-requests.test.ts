import assert from 'node:assert/strict';
import { test } from 'node:test';

import { withSimCluster, type SimHarness } from '../../../test/support/node/sim-harness.ts';
import { formatDot } from '../../core/record/dot.ts';
import type { SiblingWriteOutcome } from '../requests/api/siblings-api.ts';

const siblings = [{ prefix: 'cart/', redis: 'refuse' }] as const;
const key = new TextEncoder().encode('cart/1');
const reason =
  /^this key would have 2 siblings totalling \d+ bytes, but the limits are 16383 siblings and \d+ bytes: read the siblings, /;

/** Writes without reading, which leaves one more sibling. */
async function write(harness: SimHarness, bytes: number): Promise<SiblingWriteOutcome> {
  const outcome = await harness.node(1).siblings.write({ key, value: new Uint8Array(bytes) });
  assert.ok(outcome !== undefined);
  return outcome;
}

async function readSizes(harness: SimHarness): Promise<number[]> {
  const outcome = await harness.node(1).siblings.read({ key });
  return outcome.kind === 'found' ? outcome.siblings.map(({ value }) => value.length) : [];
}

test('a write that makes the siblings of a key too large is refused with the reason', async () => {
  await withSimCluster({ siblings }, async (harness) => {
    assert.equal((await write(harness, 20_000)).kind, 'stored');
    const refused = await write(harness, 20_000);
    assert.ok(refused.kind === 'refused');
    assert.equal(refused.code, 'LIMIT_EXCEEDED');
    assert.match(refused.message, reason);
  });
});

test('if a replica may still get an oversized sibling write, its outcome is unknown, with the reason', async () => {
  await withSimCluster({ siblings }, async (harness) => {
    assert.equal((await write(harness, 20_000)).kind, 'stored');
    harness.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.world.sleep(5_000_000);
    const outcome = await write(harness, 20_000);
    assert.ok(outcome.kind === 'unknown');
    assert.match(outcome.message.split('it may still take effect. ')[1] ?? '', reason);
  });
});

test('the ETag of a single-value read of siblings deletes nothing silently, and replaces no sibling', async () => {
  await withSimCluster({ siblings }, async (harness) => {
    const node = harness.node(1);
    for (const bytes of [1, 2]) await write(harness, bytes);
    // A node reads like this until it has learned that siblings are enabled.
    const read = await node.get({ key });
    assert.ok(read.kind === 'found');
    const context = `"${formatDot(read.version.dot)}"`;

    const refused = await node.siblings.delete({ key, context });
    assert.ok(refused.kind === 'refused');
    assert.match(refused.message, /names none of the siblings of this key.*read the key again/);
    assert.equal((await node.siblings.write({ key, context, value: new Uint8Array(3) })).kind, 'stored');
    assert.deepEqual(await readSizes(harness), [1, 2, 3]);
  });
});

test('a write with such an ETag replaces no value from before siblings were last enabled', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    const setSiblings = async (isEnabled: boolean): Promise<void> => {
      await node.members.set({ siblings: isEnabled ? siblings : [] });
      await harness.world.sleep(2_000_000);
    };
    assert.equal((await node.put({ key, value: new Uint8Array(1) })).kind, 'stored');
    await setSiblings(true);
    for (const bytes of [2, 3]) await write(harness, bytes);
    const read = await node.get({ key });
    assert.ok(read.kind === 'found');
    await node.siblings.write({ key, context: formatDot(read.version.dot), value: new Uint8Array(4) });
    assert.deepEqual(await readSizes(harness), [1, 2, 3, 4]);
    for (const isEnabled of [false, true]) await setSiblings(isEnabled);
    await write(harness, 5);
    assert.deepEqual(await readSizes(harness), [1, 2, 3, 4, 5]);
  }));
