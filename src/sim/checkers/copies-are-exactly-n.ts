/** Checks that, once repair has finished, a record is stored on each of its N replicas and on no other node. */

import type { NodeId } from '../../core/config.ts';
import { byKey, type Violation } from './broken-promise.ts';

/** The keys that a node stores as a replica, excluding hints. */
export interface KeysOfNode {
  readonly node: NodeId;
  readonly keys: readonly string[];
}

export function copiesAreExactlyN(evidence: {
  readonly holdings: readonly KeysOfNode[];
  readonly ownersOf: (key: string) => readonly NodeId[];
}): Violation[] {
  const copies = evidence.holdings.flatMap(({ node, keys }) => keys.map((key) => ({ key, node })));
  return [...byKey(copies)].flatMap(([key, held]) => {
    const nodes = held.map(({ node }) => node);
    const owners = evidence.ownersOf(key);
    const missing = owners.filter((owner) => !nodes.includes(owner));
    const strangers = nodes.filter((node) => !owners.includes(node));
    if (missing.length === 0 && strangers.length === 0) return [];
    const text = (ids: readonly NodeId[]): string => (ids.length === 0 ? 'none' : ids.join(', '));
    return [
      {
        guarantee: 'copies-are-exactly-n',
        key,
        message: `the replicas are ${text(owners)}; missing on: ${text(missing)}; extra copies on: ${text(strangers)}`,
      },
    ];
  });
}
