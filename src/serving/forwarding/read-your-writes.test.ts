import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { waitUntilVisible } from './read-your-writes.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

const key = Buffer.from('{a}lock');
const never = (): (() => void) => () => undefined;

/** A single node answers within a few turns of the event loop. */
async function isPending(wait: Promise<void>): Promise<boolean> {
  let isOver = false;
  void wait.then(() => (isOver = true));
  for (let turn = 0; turn < 50; turn++) await nextTurn();
  return !isOver;
}

test('a key deleted from its key group counts as replicated when it is missing, and a new key when its version arrives', async (t) => {
  // Both nodes assign the same version ids, so repeating a write stands for its replication.
  const home = await startTestNode(t, { groups: ['{}'] });
  const node = await startTestNode(t, { groups: ['{}'] });
  const write = { key, value: Buffer.from('1') };
  await home.put(write);
  const written = await home.put(write);
  assert.ok(written.kind === 'stored');
  const creation = waitUntilVisible({ node, after: never }, [
    // One existing key is enough to check its whole group.
    { key: Buffer.from('{a}gone'), dot: undefined, isDeleted: true },
    { key, dot: written.dot, isDeleted: false },
  ]);
  assert.ok(await isPending(creation), 'the key is missing');
  await node.put(write);
  assert.ok(await isPending(creation), 'only an older version has arrived');
  assert.deepEqual(await node.put(write), written);
  assert.equal(await isPending(creation), false);

  const deletion = waitUntilVisible({ node, after: never }, [{ key, dot: undefined, isDeleted: true }]);
  assert.ok(await isPending(deletion), 'the key still exists');
  await node.delete({ key });
  assert.equal(await isPending(deletion), false);
});

test('a reply waits for replication only until the timeout', async (t) => {
  const node = await startTestNode(t);
  const waits: number[] = [];
  const soon = (delayMs: number, callback: () => void): (() => void) => {
    waits.push(delayMs);
    setImmediate(callback);
    return () => undefined;
  };
  const dot = { wallMs: 2 ** 40, counter: 0, actor: 'e1.a' };
  await waitUntilVisible({ node, after: soon }, [{ key, dot, isDeleted: false }]);
  assert.deepEqual([waits, node.watchers.size], [[1_000], 0]);
});
