/**
 * Judges by trial whether a register's history is linearizable. This is the search of Wing and Gong (1993)
 * with the memory of visited states that Lowe added ("Testing for linearizability", 2017).
 *
 * An operation may come next if none of the remaining ones ended before it started. Two paths to the same set
 * of operations and the same value have the same future, so the second is not followed. The search is
 * exponential in the worst case and does not use zones. It serves to check `judgeByZones` on small histories.
 */

import type { RegisterOperation } from '../../../src/sim/linearizability/register.ts';

/** A set of operations is stored in the bits of one integer. */
export const searchOperationsMax = 30;

/** Throws for more than `searchOperationsMax` operations. */
export function isLinearizableBySearch(operations: readonly RegisterOperation[]): boolean {
  if (operations.length > searchOperationsMax) {
    throw new RangeError(`the search takes ${searchOperationsMax} operations, not ${operations.length}`);
  }
  const visited = new Set<string>();
  const canEnd = (done: number, value: string | undefined): boolean => {
    const state = `${done} ${value ?? ''}`;
    if (visited.has(state)) return false;
    visited.add(state);
    const remaining = operations
      .map((operation, index) => ({ operation, bit: 1 << index }))
      .filter(({ bit }) => (done & bit) === 0);
    // An operation without an end need not take effect.
    if (remaining.every(({ operation }) => operation.endMicros === undefined)) return true;
    const firstEnd = Math.min(...remaining.map(({ operation }) => endOf(operation)));
    return remaining.some(({ operation, bit }) => {
      if (operation.startMicros > firstEnd) return false;
      if (operation.kind === 'write') return canEnd(done | bit, operation.value);
      return operation.value === value && canEnd(done | bit, value);
    });
  };
  return canEnd(0, undefined);
}

function endOf(operation: RegisterOperation): number {
  return operation.endMicros ?? Number.POSITIVE_INFINITY;
}
