/**
 * Checks that no read sees a transaction in part, that a refused transaction has changed nothing, and that an acknowledged transaction is
 * whole in the end.
 */

import type { MarkerTransaction, MarkerRead } from '../clients/marker-workload.ts';
import type { Violation } from './violation.ts';

export function checkAllOrNothing(input: {
  readonly transactions: readonly MarkerTransaction[];
  readonly reads: readonly MarkerRead[];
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
  { id, keys, outcome }: MarkerTransaction,
  { marks, isSettled }: MarkerRead,
): string | undefined {
  const markedKeys = keys.filter((key) => marks.get(key)?.has(id) === true);
  const unmarkedKeys = keys.filter((key) => marks.get(key)?.has(id) === false);
  if (markedKeys.length > 0 && outcome === 'refused') return `has changed ${markedKeys.join(', ')}`;
  if (markedKeys.length > 0 && unmarkedKeys.length > 0)
    return `is visible in ${markedKeys.join(', ')}, but not in ${unmarkedKeys.join(', ')}`;
  return isSettled && outcome === 'acknowledged' && unmarkedKeys.length > 0 ? 'is lost' : undefined;
}
