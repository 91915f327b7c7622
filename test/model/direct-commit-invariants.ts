/** What must hold in every state of the model of direct commits. */

import {
  at,
  hasEntry,
  keys,
  nodes,
  type Coordinator,
  type Key,
  type Operation,
  type State,
} from './direct-commit-state.ts';
import { isLinearizable, toMask, type Operation as SerialOperation } from './linearizable.ts';
import type { TransactionClient } from './transaction-model.ts';

/** Describes the first violated invariant. If `drainsBackups` is false, a backup does not wait for the coordinators (D9). */
export function findViolation(
  state: State,
  transactions: readonly TransactionClient[],
  drainsBackups: boolean,
): string | undefined {
  const holderCount = state.coordinators.filter(hasEntry).length;
  if (holderCount > 1)
    return 'two coordinators are in doubt, and with one node down each would wait for the other';
  if (!isSerializable(state, transactions)) return 'no serial order explains the answers';
  if ((holderCount === 0 || !drainsBackups) && hasTornBackup(state, transactions))
    return 'a backup of two nodes would hold a part of a transaction';
  return undefined;
}

/** The verdicts by what the clients have seen. Many states share one. */
const verdicts = new Map<string, boolean>();

function isSerializable(
  { history, running, coordinators }: State,
  transactions: readonly TransactionClient[],
): boolean {
  const operations = running === undefined ? history : [...history, running];
  let seen = '';
  for (const { command, key, afterTransactions, answer } of operations)
    seen += `${command}${key}${afterTransactions}${answer};`;
  for (const [node, { bases, afterCount, afterTransactions, answer }] of coordinators.entries()) {
    const { reads, writes } = at(transactions, node);
    seen += `${reads.join()}:${writes.join()} ${bases[0]?.value},${bases[1]?.value},${afterCount}${afterTransactions}${answer};`;
  }
  const known = verdicts.get(seen);
  if (known !== undefined) return known;
  // The transactions come first, so that their bit masks are also masks of serial operations.
  const answeredBefore = (count: number): number =>
    toMask(operations.slice(0, count), ({ answer }) => answer !== undefined) << coordinators.length;
  const serial = [
    ...coordinators.map((coordinator, node) =>
      toSerialTransaction(
        coordinator,
        at(transactions, node),
        'TU'.charAt(node),
        answeredBefore(coordinator.afterCount),
      ),
    ),
    ...operations.map((operation, index) => toSerialOperation(operation, answeredBefore(index))),
  ];
  const verdict = isLinearizable(serial, { first: '|' });
  verdicts.set(seen, verdict);
  return verdict;
}

/** The values of x and y are joined by a bar. */
function toSerialTransaction(
  { stage, answer, bases, afterTransactions }: Coordinator,
  { reads, writes }: TransactionClient,
  name: string,
  afterOperations: number,
): SerialOperation | undefined {
  if (stage === 'new' || answer === 'aborted') return undefined;
  const apply = (joined: string): string | undefined => {
    const values = joined.split('|');
    if (reads.some((key) => values[key] !== at(bases, key).value)) return undefined;
    return keys.map((key) => at(values, key) + (writes.includes(key) ? name : '')).join('|');
  };
  return { after: afterTransactions | afterOperations, isAnswered: answer === 'committed', apply };
}

function toSerialOperation(
  { command, key, afterTransactions, answer }: Operation,
  afterOperations: number,
): SerialOperation {
  const apply = (joined: string): string | undefined => {
    const values = joined.split('|');
    if (command === 'SET') return values.with(key, 's').join('|');
    // A `MULTI` takes effect only by its commit, which is always answered.
    if (answer === undefined ? command === 'MULTI' : answer !== values[key]) return undefined;
    const suffix = command === 'APPEND' ? 'a' : command === 'MULTI' ? 'm' : '';
    return values.with(key, at(values, key) + suffix).join('|');
  };
  return { after: afterTransactions | afterOperations, isAnswered: answer !== undefined, apply };
}

/** A restore takes the newest version of each key. A `SET` leaves no record of what it has replaced. */
function hasTornBackup({ replicas }: State, transactions: readonly TransactionClient[]): boolean {
  return nodes.some((omitted) => {
    const [left, right] = [at(replicas, omitted - 1), at(replicas, omitted - 2)];
    if (left.sourcesToCopy !== 0 || right.sourcesToCopy !== 0) return false;
    const valueOf = (key: Key): string =>
      (left.stored[key].ballot > right.stored[key].ballot ? left : right).stored[key].value;
    const [x, y] = [valueOf(0), valueOf(1)];
    if (x.includes('s') || y.includes('s')) return false;
    return transactions.some(
      ({ writes }, node) =>
        writes.length === 2 && x.includes('TU'.charAt(node)) !== y.includes('TU'.charAt(node)),
    );
  });
}
