import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { MarkerTransaction } from '../clients/marker-workload.ts';
import { checkAllOrNothing } from './all-or-nothing.ts';

function check(
  outcome: MarkerTransaction['outcome'],
  marked: readonly string[],
  when: 'during' | 'after',
): string {
  const marks = new Map(['a', 'b'].map((key) => [key, new Set(marked.includes(key) ? [1] : [])]));
  const transactions = [{ id: 1, keys: ['a', 'b', 'unread'], outcome }];
  const [violation] = checkAllOrNothing({ transactions, reads: [{ marks, isSettled: when === 'after' }] });
  return violation?.message.replace(/.*\) /, '') ?? 'fine';
}

test('a transaction is whole or absent, absent if it was refused, and whole in the end if it was acknowledged', () => {
  assert.equal(check('unknown', ['a', 'b'], 'after'), 'fine');
  assert.equal(check('unknown', [], 'after'), 'fine');
  assert.equal(check('acknowledged', [], 'during'), 'fine');
  assert.equal(check('unknown', ['a'], 'during'), 'is visible in a, but not in b');
  assert.equal(check('refused', ['a', 'b'], 'during'), 'has changed a, b');
  assert.equal(check('acknowledged', [], 'after'), 'is lost');
});
