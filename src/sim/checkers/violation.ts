/** A checker's finding: the violated guarantee, the key, and what happened. */

import type { Operation } from '../clients/history.ts';

export interface Violation {
  readonly guarantee: string;
  readonly key: string | undefined;
  readonly message: string;
}

/** Receives the findings of the checkers that watch a cluster while it runs. Must not throw, since it is called inside a node. */
export type ReportViolation = (violation: Violation) => void;

/** Groups operations by key, preserving their order. */
export function groupByKey<Item extends Pick<Operation, 'key'>>(
  operations: readonly Item[],
): Map<string, Item[]> {
  return groupBy(operations, ({ key }) => key);
}

/** `Map.groupBy`, which Node 20 lacks. */
export function groupBy<Item, Key>(items: readonly Item[], getKey: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = getKey(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}
