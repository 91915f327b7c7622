/** Keeps the copies of a key on different machines. The workers of one node share a disk, so together they count as one copy. */

import type { Member, NodeId } from '../config.ts';

/** The node (machine) of each member. */
export type MachineByMember = ReadonlyMap<NodeId, NodeId>;

/**
 * Returns the machine of each member; undefined if each member counts as a copy of its own. That is so without workers, and also on a single
 * machine or on fewer machines than replicas, where copies must share machines anyway.
 */
export function mapMachines(
  members: readonly Member[],
  replicationFactor: number,
): MachineByMember | undefined {
  const machines = new Map(members.map(({ id, node = id }) => [id, node]));
  const { size } = new Set(machines.values());
  return size < members.length && size >= Math.max(2, replicationFactor) ? machines : undefined;
}

/** The number of separate copies that these members can hold. `machines` is the result of `mapMachines`. */
export function countMachines(ids: readonly NodeId[], machines: MachineByMember | undefined): number {
  return new Set(ids.map((id) => machines?.get(id) ?? id)).size;
}

/**
 * Replaces owners that share a machine with another owner of their partition. Zones prevent that, unless there are fewer zones than
 * replicas, or the workers of a node are in different zones. Owners are indexes into `members`.
 *
 * The replacement is on an unused machine. In order of preference, it is in the same zone, owned the partition before, and owns few
 * partitions for its weight.
 */
export function spreadOverMachines(
  replicaSets: readonly (readonly number[])[],
  options: {
    readonly members: readonly Member[];
    readonly replicationFactor: number;
    readonly previous: readonly (readonly number[])[];
  },
): readonly (readonly number[])[] {
  const { members, replicationFactor, previous } = options;
  if (mapMachines(members, replicationFactor) === undefined) return replicaSets;
  const candidates = members.map(({ id, node = id, zone, weight }, index) => ({
    index,
    node,
    zone,
    weight,
    ownedCount: 0,
  }));
  const assignments = replicaSets.map((indexes) => indexes.flatMap((index) => candidates[index] ?? []));
  for (const member of assignments.flat()) member.ownedCount++;
  return assignments.map((replicaSet, partition) => {
    const wasReplica = ({ index }: (typeof candidates)[number]): number =>
      Number(previous[partition]?.includes(index));
    for (const [position, replica] of replicaSet.entries()) {
      if (replicaSet.findIndex(({ node }) => node === replica.node) === position) continue;
      const [best = replica] = candidates
        .filter(({ node }) => !replicaSet.some((other) => other.node === node))
        .toSorted(
          (left, right) =>
            Number(right.zone === replica.zone) - Number(left.zone === replica.zone) ||
            wasReplica(right) - wasReplica(left) ||
            left.ownedCount / left.weight - right.ownedCount / right.weight,
        );
      replica.ownedCount--;
      best.ownedCount++;
      replicaSet[position] = best;
    }
    return replicaSet.map(({ index }) => index);
  });
}
