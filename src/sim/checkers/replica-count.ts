/** Checks that, once repair has finished, a record is stored on each of its N replicas and on no other node. */

import type { NodeId } from '../../core/config.ts';
import { groupByKey, type Violation } from './violation.ts';

/** The keys that a node stores as a replica, excluding hints. */
export interface NodeKeys {
  readonly node: NodeId;
  readonly keys: readonly string[];
}

export function checkReplicaCount(input: {
  readonly nodeKeys: readonly NodeKeys[];
  readonly replicasOf: (key: string) => readonly NodeId[];
}): Violation[] {
  const copies = input.nodeKeys.flatMap(({ node, keys }) => keys.map((key) => ({ key, node })));
  return [...groupByKey(copies)].flatMap(([key, keyCopies]) => {
    const nodes = keyCopies.map(({ node }) => node);
    const replicas = input.replicasOf(key);
    const missingNodes = replicas.filter((replica) => !nodes.includes(replica));
    const extraNodes = nodes.filter((node) => !replicas.includes(node));
    if (missingNodes.length === 0 && extraNodes.length === 0) return [];
    const formatIds = (ids: readonly NodeId[]): string => (ids.length === 0 ? 'none' : ids.join(', '));
    return [
      {
        guarantee: 'copies-are-exactly-n',
        key,
        message: `the replicas are ${formatIds(replicas)}; missing on: ${formatIds(missingNodes)}; extra copies on: ${formatIds(extraNodes)}`,
      },
    ];
  });
}
