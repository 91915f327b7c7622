import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { MarkingTransaction } from '../clients/marking-transactions.ts';
import { checkAllOrNothing } from './all-or-nothing.ts';

function judge(
  outcome: MarkingTransaction['outcome'],
  marked: readonly string[],
  when: 'during' | 'after',
): string {
  const marks = new Map(['a', 'b'].map((key) => [key, new Set(marked.includes(key) ? [1] : [])]));
  const transactions = [{ id: 1, keys: ['a', 'b', 'unread'], outcome }];
  const [violation] = checkAllOrNothing({ transactions, reads: [{ marks, isSettled: when === 'after' }] });
  return violation?.message.replace(/.*\) /, '') ?? 'fine';
}

test('a transaction is whole or absent, absent if it was refused, and whole in the end if it was acknowledged', () => {
  assert.equal(judge('unknown', ['a', 'b'], 'after'), 'fine');
  assert.equal(judge('unknown', [], 'after'), 'fine');
  assert.equal(judge('acknowledged', [], 'during'), 'fine');
  assert.equal(judge('unknown', ['a'], 'during'), 'is visible in a, but not in b');
  assert.equal(judge('refused', ['a', 'b'], 'during'), 'has changed a, b');
  assert.equal(judge('acknowledged', [], 'after'), 'is lost');
});
