/**
 * Checks transactions that append to lists for strict serializability, as Elle does (Kingsbury and Alvaro 2020). The final lists give the
 * order of each key's writers, and a read names the writer that it follows. Together with real time, these constraints must form no cycle.
 */

import { PrecedenceGraph } from './precedence-graph.ts';
import type { Violation } from './violation.ts';

export type Lists = ReadonlyMap<string, readonly number[]>;

export interface ListTransaction {
  readonly id: number;
  /** The keys to which it appends its id. */
  readonly writes: readonly string[];
  /** The number of keys that it reads or writes. */
  readonly keyCount?: number;
  readonly startMicros: number;
  /** Undefined if it has not been acknowledged. */
  readonly endMicros?: number | undefined;
  readonly isRefused?: boolean | undefined;
  /** The lists as it found them; undefined if no reply told them. */
  readonly reads?: Lists | undefined;
}

export function checkListsAreSerializable(
  transactions: readonly ListTransaction[],
  final: Lists,
): Violation[] {
  const problems = transactions.flatMap((transaction) => findProblem(transaction, final) ?? []);
  const cycle = problems.length > 0 ? [] : buildGraph(transactions, final).findCycle();
  const steps = cycle.flatMap(({ before, reason }) => (before < 0 ? [] : [`#${before} ${reason}`]));
  if (steps.length > 0) problems.push(`no serial order exists: ${steps.join(', ')}, and so on`);
  return problems.map((message) => ({ guarantee: 'transactions-are-serializable', key: undefined, message }));
}

/** Checks that a backup holds each transaction in all of its keys that the backup has, or in none. */
export function checkBackupIsWhole(transactions: readonly ListTransaction[], backup: Lists): Violation[] {
  return transactions.flatMap(({ id, writes }) => {
    const found = new Set(writes.flatMap((key) => backup.get(key)?.includes(id) ?? []));
    const message = `a backup holds #${id} in only some of ${writes.join(', ')}`;
    return found.size > 1 ? [{ guarantee: 'nobody-sees-half-a-change', key: writes[0], message }] : [];
  });
}

function findProblem(
  { id, writes, endMicros, isRefused, reads }: ListTransaction,
  final: Lists,
): string | undefined {
  const counts = writes.map((key) => final.get(key)?.filter((each) => each === id).length ?? 0);
  const allowed = endMicros !== undefined ? [1] : isRefused === true ? [0] : [0, 1];
  if (writes.length > 0 && !allowed.some((count) => counts.every((each) => each === count)))
    return `#${id} is in ${writes.join(', ')} ${counts.join(', ')} times, instead of ${allowed.join(' or ')}`;
  for (const [key, list] of reads ?? [])
    if (list.some((each, index) => final.get(key)?.[index] !== each))
      return `#${id} has read [${list.join(' ')}] from ${key}, which ends as [${final.get(key)?.join(' ')}]`;
  return undefined;
}

/** A negative vertex is the moment at which a transaction ended. A chain of these replaces an edge for each pair of transactions. */
function buildGraph(transactions: readonly ListTransaction[], final: Lists): PrecedenceGraph<number> {
  const graph = new PrecedenceGraph<number>();
  for (const [key, list] of final)
    for (const [index, id] of list.entries()) graph.add(id, `wrote ${key} before`, list[index + 1]);
  const ended = transactions
    .flatMap(({ id, endMicros }) => (endMicros === undefined ? [] : [{ id, endMicros }]))
    .sort((left, right) => left.endMicros - right.endMicros);
  for (const [index, { id }] of ended.entries()) {
    graph.add(id, 'ended before the start of', -id);
    graph.add(-id, '', -(ended[index + 1]?.id ?? id));
  }
  for (const { id, startMicros, reads } of transactions) {
    const previous = ended.findLast(({ endMicros }) => endMicros < startMicros);
    graph.add(previous && -previous.id, '', id);
    for (const [key, list] of reads ?? []) {
      graph.add(list.at(-1), `wrote the ${key} that was read by`, id);
      graph.add(id, `read ${key} before`, final.get(key)?.[list.length]);
    }
  }
  return graph;
}
