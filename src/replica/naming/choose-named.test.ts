import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import { chooseNamed, noChoice, type Choice, type NamingView } from './choose-named.ts';

const [a, b, c] = ['a', 'b', 'c'] as [NodeId, NodeId, NodeId];

/** `a+ a- b+` is a node with a fit and an unfit worker, and a fit node. */
function view(members: string, heard: readonly Choice[] = []): NamingView {
  const each = members.split(' ').map(([node, sign]) => ({ node: node as NodeId, isFit: sign === '+' }));
  return { members: each, heard, hasQuorum: true };
}

test('the highest term wins, and among equal terms the lowest id', () => {
  const heard = [a, c, b].map((named) => ({ term: named === a ? 1 : 2, named, seesNamed: true }));
  assert.deepEqual(chooseNamed(noChoice, view('a+ b+ c+', heard)), { term: 2, named: b, seesNamed: true });
});

test('a node with an unfit worker is named only if every node has one', () => {
  assert.equal(chooseNamed(noChoice, view('a+ a- b+ b+')).named, b);
  assert.equal(chooseNamed(noChoice, view('a- a- b+ b- c- c+')).named, b);
  assert.equal(chooseNamed(noChoice, view('a- b-')).named, undefined);
});

test('a node without a quorum begins no term', () => {
  const own = { term: 3, named: a, seesNamed: true };
  assert.deepEqual(chooseNamed(own, { ...view('a- b- c+'), hasQuorum: false }), { ...own, seesNamed: false });
});
