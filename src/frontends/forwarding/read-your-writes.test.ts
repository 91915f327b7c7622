import assert from 'node:assert/strict';
import { test } from 'node:test';

import { withGroups } from '../../../test/support/frontends/grouped-node.ts';
import { MemoryNode } from '../../../test/support/frontends/memory-node.ts';
import { waitUntilVisible } from './read-your-writes.ts';

const key = Buffer.from('{a}lock');
const never = (): (() => void) => () => undefined;

test('a key deleted from its key group counts as replicated when it is missing, and a new key when its version arrives', async () => {
  const node = withGroups(new MemoryNode(), ['{}']);
  await waitUntilVisible({ node, after: never }, [{ key, dot: undefined, isDeleted: true }]);
  const written = await node.put({ key, value: Buffer.from('1') });
  assert.ok(written.kind === 'stored');
  const { dot } = written;
  await waitUntilVisible({ node, after: never }, [
    // One existing key is enough to check its whole group.
    { key, dot: undefined, isDeleted: true },
    { key, dot, isDeleted: false },
  ]);
});

test('a reply waits for replication only until the timeout', async () => {
  const node = new MemoryNode();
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
