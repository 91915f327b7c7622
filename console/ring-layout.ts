/** Reads from the cluster record which nodes store which partitions. The workers of a node are separate members, but count as one node. */

/** The fields of `record` in the reply of `GET /cluster` that place the partitions. */
export interface PlacementRecord {
  readonly members: readonly { readonly id: string; readonly node?: string }[];
  /** For each partition, its owners as space-separated indexes into `members`. */
  readonly owners: readonly string[];
  /** Present while partitions are moving. */
  readonly next?: unknown;
}

export interface RingNode {
  readonly id: string;
  /** The node's workers, or the node itself if it has none. */
  readonly memberIds: readonly string[];
  /** The fraction of all partitions of which the node stores a replica. */
  readonly share: number;
}

export interface RingLayout {
  /** The member that is the first owner of each partition. */
  readonly firstOwners: readonly string[];
  readonly nodes: readonly RingNode[];
  readonly isRebalancing: boolean;
}

export function toRingLayout({ members, owners, next }: PlacementRecord): RingLayout {
  const replicaSets = owners.map((indexes) =>
    indexes.split(' ').flatMap((index) => members[Number(index)]?.id ?? []),
  );
  const nodeIds = [...new Set(members.map(({ id, node = id }) => node))];
  const nodes = nodeIds.map((nodeId) => {
    const memberIds = members.flatMap(({ id, node = id }) => (node === nodeId ? id : []));
    const stored = replicaSets.filter((replicaIds) => replicaIds.some((id) => memberIds.includes(id)));
    return { id: nodeId, memberIds, share: stored.length / owners.length };
  });
  return {
    firstOwners: replicaSets.map(([first = '']) => first),
    nodes: nodes.sort((left, right) => left.id.localeCompare(right.id, 'en', { numeric: true })),
    isRebalancing: next !== undefined,
  };
}
