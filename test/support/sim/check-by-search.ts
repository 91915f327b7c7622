/**
 * A brute-force linearizability checker for a register's history. It uses the search algorithm of Wing and Gong (1993), with Lowe's
 * memoisation of visited states ("Testing for linearizability", 2017).
 *
 * An operation can be linearized next if no remaining operation ended before it started. A state is the set of linearized operations plus
 * the register's value, and each state is explored only once. The search is exponential in the worst case. It is independent of the faster
 * `checkByZones` algorithm, and is used to cross-check that algorithm on small histories.
 */

import type { RegisterOperation } from '../../../src/sim/linearizability/register.ts';

/** The maximum history length. It is limited because a set of operations is stored as a bitmask in one integer. */
export const searchOperationsMax = 30;

/** Returns whether the history is linearizable. Throws if it has more than `searchOperationsMax` operations. */
export function isLinearizableBySearch(operations: readonly RegisterOperation[]): boolean {
  if (operations.length > searchOperationsMax) {
    throw new RangeError(`the search takes ${searchOperationsMax} operations, not ${operations.length}`);
  }
  const visited = new Set<string>();
  const canComplete = (done: number, value: string | undefined): boolean => {
    const state = `${done} ${value ?? ''}`;
    if (visited.has(state)) return false;
    visited.add(state);
    const remaining = operations
      .map((operation, index) => ({ operation, bit: 1 << index }))
      .filter(({ bit }) => (done & bit) === 0);
    // An operation that never completed does not have to take effect.
    if (remaining.every(({ operation }) => operation.endMicros === undefined)) return true;
    const firstEnd = Math.min(...remaining.map(({ operation }) => endOf(operation)));
    return remaining.some(({ operation, bit }) => {
      if (operation.startMicros > firstEnd) return false;
      if (operation.kind === 'write') return canComplete(done | bit, operation.value);
      return operation.value === value && canComplete(done | bit, value);
    });
  };
  return canComplete(0, undefined);
}

function endOf(operation: RegisterOperation): number {
  return operation.endMicros ?? Number.POSITIVE_INFINITY;
}
