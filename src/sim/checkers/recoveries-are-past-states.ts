/**
 * Checks that what `restore --as-of` reads is a state of the history of list transactions (lists-are-serializable.ts), within the clocks' skew.
 * An update of one key that was in doubt at the time may appear although it was never chosen, as in any backup.
 */

import { checkBackupIsWhole, type Lists, type ListTransaction } from './lists-are-serializable.ts';
import type { Violation } from './violation.ts';

export interface Recovery {
  readonly lists: Lists;
  /** The last moment at which no node's clock had reached the recovery's time. */
  readonly notBeforeMicros: number;
  /** The first moment at which every node's clock had passed it by `limits.lateJoinMsMax`. */
  readonly notAfterMicros: number;
}

export function checkRecoveryIsPastState(
  transactions: readonly ListTransaction[],
  { lists, notBeforeMicros, notAfterMicros }: Recovery,
  final: Lists,
): Violation[] {
  const problems: string[] = [];
  const isSingle = (id: number): boolean => transactions[id - 1]?.keyCount === 1;
  for (const [key, list] of lists) {
    const firstOther = list.findIndex((id, index) => final.get(key)?.[index] !== id);
    if (firstOther >= 0 && !list.slice(firstOther).every(isSingle))
      problems.push(`has [${list.join(' ')}] in ${key}, which ends as [${final.get(key)?.join(' ')}]`);
  }
  for (const { id, writes, startMicros, endMicros = Infinity } of transactions) {
    for (const key of writes) {
      const isFound = lists.get(key)?.includes(id);
      if (isFound === false && endMicros < notBeforeMicros)
        problems.push(`lacks the earlier #${id} in ${key}`);
      if (isFound === true && startMicros > notAfterMicros) problems.push(`has the later #${id} in ${key}`);
    }
  }
  const subject = `a recovery to ${Math.round(notBeforeMicros / 1_000)} ms`;
  return [
    ...problems.map((problem) => ({
      guarantee: 'recoveries-are-past-states',
      key: undefined,
      message: `${subject} ${problem}`,
    })),
    ...checkBackupIsWhole(transactions, lists),
  ];
}
