/**
 * Lays out the partitions on the ring. Up to 64 partitions are drawn in their order. More would be so thin that their colours blend, so the
 * ring is then cut into sectors, within which the partitions are sorted by owner. Each owner's arcs still add up to exactly its share, and
 * each partition still lies on its owner's arc.
 */

/** `from` and `to` are fractions of the circle. */
export interface Arc {
  readonly owner: string;
  readonly from: number;
  readonly to: number;
}

const arcsMax = 64;

/** Returns one arc for each run of drawn partitions with the same first owner. */
export function buildArcs(firstOwners: readonly string[]): readonly Arc[] {
  const owners = orderPartitions(firstOwners).map(({ owner }) => owner);
  const arcs: Arc[] = [];
  let start = 0;
  for (const [at, owner] of owners.entries()) {
    if (owners[at + 1] === owner) continue;
    arcs.push({ owner, from: start / owners.length, to: (at + 1) / owners.length });
    start = at + 1;
  }
  return arcs;
}

/** The fraction of the circle at which the centre of a partition is drawn. */
export function locatePartition(firstOwners: readonly string[], wanted: number): number {
  const at = orderPartitions(firstOwners).findIndex(({ partition }) => partition === wanted);
  return (at + 0.5) / firstOwners.length;
}

function orderPartitions(firstOwners: readonly string[]): readonly { partition: number; owner: string }[] {
  const partitions = firstOwners.map((owner, partition) => ({ partition, owner }));
  if (partitions.length <= arcsMax) return partitions;
  const owners = [...new Set(firstOwners)].sort();
  const sectorCount = Math.max(1, Math.floor(arcsMax / owners.length));
  const toSector = (partition: number): number => Math.floor((partition * sectorCount) / partitions.length);
  return partitions.sort(
    (left, right) =>
      toSector(left.partition) - toSector(right.partition) ||
      owners.indexOf(left.owner) - owners.indexOf(right.owner),
  );
}
