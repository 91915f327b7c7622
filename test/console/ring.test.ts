import assert from 'node:assert/strict';
import { test } from 'node:test';

import { buildArcs, locatePartition } from '../../console/playground/ring-arcs.ts';
import { toRingLayout } from '../../console/ring-layout.ts';

test('each partition is drawn at its place, and neighbours with one owner share an arc', () => {
  assert.deepEqual(buildArcs(['n2', 'n2', 'n1', 'n2']), [
    { owner: 'n2', from: 0, to: 0.5 },
    { owner: 'n1', from: 0.5, to: 0.75 },
    { owner: 'n2', from: 0.75, to: 1 },
  ]);
  assert.deepEqual(buildArcs(['n1']), [{ owner: 'n1', from: 0, to: 1 }]);
});

test('the largest ring has few arcs, which add up to the exact shares', () => {
  // Drawing every k-th partition would show only n1.
  const owners = Array.from({ length: 65_536 }, (_, at) => ['n1', 'n2', 'n3', 'n2'][at % 4] ?? '');
  const arcs = buildArcs(owners);
  const sumArcs = (id: string): number =>
    arcs.reduce((sum, { owner, from, to }) => sum + (owner === id ? to - from : 0), 0);
  assert.deepEqual(['n1', 'n2', 'n3'].map(sumArcs), [0.25, 0.5, 0.25]);
  assert.ok(arcs.length <= 64);
});

test("a partition is drawn on its owner's arc, close to its true position", () => {
  const owners = Array.from({ length: 256 }, (_, at) => `n${(at * at + (at >> 2)) % 5}`);
  const arcs = buildArcs(owners);
  for (const [partition, owner] of owners.entries()) {
    const fraction = locatePartition(owners, partition);
    assert.equal(arcs.find(({ from, to }) => from < fraction && fraction < to)?.owner, owner);
    assert.ok(Math.abs(fraction - partition / 256) < 0.1);
  }
});

test('a partition on two workers of a node counts once toward the share of that node', () => {
  const members = [{ id: 'n10' }, { id: 'n2', node: 'n2' }, { id: 'n2-2', node: 'n2' }, { id: 'n3' }];
  assert.deepEqual(toRingLayout({ members, owners: ['1 2', '2 0', '0 1', '2 1'], next: {} }), {
    firstOwners: ['n2', 'n2-2', 'n10', 'n2-2'],
    nodes: [
      { id: 'n2', memberIds: ['n2', 'n2-2'], share: 1 },
      { id: 'n3', memberIds: ['n3'], share: 0 },
      { id: 'n10', memberIds: ['n10'], share: 0.5 },
    ],
    isRebalancing: true,
  });
});
