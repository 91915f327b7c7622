import assert from 'node:assert/strict';
import { test } from 'node:test';

import { withGroups } from '../../test/support/frontends/grouped-node.ts';
import { MemoryNode } from '../../test/support/frontends/memory-node.ts';
import { untilShownHere } from './shown-here.ts';

const key = Buffer.from('{a}lock');
const never = (): (() => void) => () => undefined;

test('a key that has gone from its group is shown by its absence, and a new one by its version', async () => {
  const node = withGroups(new MemoryNode(), ['{}']);
  await untilShownHere({ node, after: never }, [{ key, dot: undefined, isGone: true }]);
  const written = await node.put({ key, value: Buffer.from('1') });
  assert.ok(written.kind === 'stored');
  const { dot } = written;
  await untilShownHere({ node, after: never }, [
    // One that is there tells of all in its group.
    { key, dot: undefined, isGone: true },
    { key, dot, isGone: false },
  ]);
});

test('an answer does not wait for long', async () => {
  const node = new MemoryNode();
  const waits: number[] = [];
  const soon = (delayMs: number, callback: () => void): (() => void) => {
    waits.push(delayMs);
    setImmediate(callback);
    return () => undefined;
  };
  const dot = { wallMs: 2 ** 40, counter: 0, actor: 'e1.a' };
  await untilShownHere({ node, after: soon }, [{ key, dot, isGone: false }]);
  assert.deepEqual([waits, node.watchers.size], [[1_000], 0]);
});
