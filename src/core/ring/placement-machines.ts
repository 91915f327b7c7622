/** Keeps the copies of a key on different machines. The workers of one node share a disk, so together they count as one copy. */

import type { Member, NodeId } from '../config.ts';

/** The node (machine) of each member. */
export type Machines = ReadonlyMap<NodeId, NodeId>;

/**
 * Returns the machine of each member; undefined if each member counts as a copy of its own. That is so without workers, and also on a single
 * machine or on fewer machines than replicas, where copies must share machines anyway.
 */
export function machinesOf(members: readonly Member[], replicas: number): Machines | undefined {
  const machines = new Map(members.map(({ id, node = id }) => [id, node]));
  const { size } = new Set(machines.values());
  return size < members.length && size >= Math.max(2, replicas) ? machines : undefined;
}

/**
 * Replaces owners that share a machine with another owner of their partition. Zones prevent that, unless there are fewer zones than
 * replicas, or the workers of a node are in different zones. Owners are indexes into `members`.
 *
 * The replacement is on an unused machine. In order of preference, it is in the same zone, owned the partition before, and owns few
 * partitions for its weight.
 */
export function spreadOverMachines(
  owners: readonly (readonly number[])[],
  options: {
    readonly members: readonly Member[];
    readonly replicas: number;
    readonly previous: readonly (readonly number[])[];
  },
): readonly (readonly number[])[] {
  const { members, replicas, previous } = options;
  if (machinesOf(members, replicas) === undefined) return owners;
  const all = members.map(({ id, node = id, zone, weight }, index) => ({
    index,
    node,
    zone,
    weight,
    owned: 0,
  }));
  const owning = owners.map((indexes) => indexes.flatMap((index) => all[index] ?? []));
  for (const member of owning.flat()) member.owned++;
  return owning.map((chosen, partition) => {
    const wasOwner = ({ index }: (typeof all)[number]): number =>
      Number(previous[partition]?.includes(index));
    for (const [at, owner] of chosen.entries()) {
      if (chosen.findIndex(({ node }) => node === owner.node) === at) continue;
      const [best = owner] = all
        .filter(({ node }) => !chosen.some((other) => other.node === node))
        .toSorted(
          (left, right) =>
            Number(right.zone === owner.zone) - Number(left.zone === owner.zone) ||
            wasOwner(right) - wasOwner(left) ||
            left.owned / left.weight - right.owned / right.weight,
        );
      owner.owned--;
      best.owned++;
      chosen[at] = best;
    }
    return chosen.map(({ index }) => index);
  });
}
