/**
 * Checks that no read sees a transaction in part, that a refused transaction has changed nothing, and that an acknowledged transaction is
 * whole in the end.
 */

import type { MarkingTransaction, MarksRead } from '../clients/marking-transactions.ts';
import type { Violation } from './violation.ts';

export function checkAllOrNothing(input: {
  readonly transactions: readonly MarkingTransaction[];
  readonly reads: readonly MarksRead[];
}): Violation[] {
  return input.transactions.flatMap((transaction) => {
    const problem = input.reads.map((read) => findProblem(transaction, read)).find(Boolean);
    if (problem === undefined) return [];
    const { id, outcome, keys } = transaction;
    const message = `transaction #${id} on ${keys.join(', ')} (${outcome}) ${problem}`;
    return { guarantee: 'all-or-nothing', key: keys[0], message };
  });
}

function findProblem(
  { id, keys, outcome }: MarkingTransaction,
  { marks, isSettled }: MarksRead,
): string | undefined {
  const marked = keys.filter((key) => marks.get(key)?.has(id) === true);
  const unmarked = keys.filter((key) => marks.get(key)?.has(id) === false);
  if (marked.length > 0 && outcome === 'refused') return `has changed ${marked.join(', ')}`;
  if (marked.length > 0 && unmarked.length > 0)
    return `is visible in ${marked.join(', ')}, but not in ${unmarked.join(', ')}`;
  return isSettled && outcome === 'acknowledged' && unmarked.length > 0 ? 'is lost' : undefined;
}
