/**
 * The id of a cluster: 128 random bits, which tell apart clusters that were made from the same nodes file.
 *
 * The members agree on it in the cluster record, at the first moment at which all of them are connected and speak
 * `levelFor.clusterIds`. A majority would not do: nodes with empty disks would give themselves a second id, and shut out the
 * members that have the data.
 */

import type { OtherRegion } from './regions.ts';

/** The id of clusters that are founded at a level with ids (`NodeConfig.foundingLevel`), as only simulated ones are. */
export const presetClusterId = '0'.repeat(32);

/** 32 hexadecimal digits. `below` is `Random.below`. */
export function newClusterId(below: (bound: number) => number): string {
  const word = (): string => below(2 ** 32).toString(16);
  return Array.from({ length: 4 }, () => word().padStart(8, '0')).join('');
}

export function isClusterId(text: string): boolean {
  return /^[0-9a-f]{32}$/.test(text);
}

/**
 * Whether a peer has the cluster id that it must have: that of its region, or else this node's own. Two nodes without an id pass,
 * and so does any node of a region whose id is not known yet.
 */
export function isExpectedCluster(
  claimed: string | undefined,
  { own, region }: { readonly own: string | undefined; readonly region: OtherRegion | undefined },
): boolean {
  return region === undefined ? claimed === own : region.id === undefined || region.id === claimed;
}
