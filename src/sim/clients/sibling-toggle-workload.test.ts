import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findInvalidSiblings } from './sibling-toggle-workload.ts';

test('an atomic update with an unknown outcome may be read beside a later sibling, but not beside an earlier one', () => {
  const siblingDot = { wallMs: 20, counter: 0, actor: 'n1.a' };
  const writes = [
    { id: 1, isSibling: true, dot: siblingDot },
    { id: 2, isSibling: false, dot: undefined },
  ];
  const checkUpdateAt = (wallMs: number): readonly string[] => {
    const dotsById = new Map([
      [1, siblingDot],
      [2, { ...siblingDot, wallMs }],
    ]);
    return findInvalidSiblings([{ dotsById, sinceMs: 100 }], writes);
  };
  assert.deepEqual(checkUpdateAt(10), []);
  assert.deepEqual(checkUpdateAt(30), ['a reader got write 1 together with the plain write 2']);
});
