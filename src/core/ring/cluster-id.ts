/**
 * The cluster id: 128 random bits that distinguish clusters created from the same nodes file.
 *
 * The members store it in the cluster record as soon as all of them are connected and support `levelFor.clusterIds`. A majority
 * would not be enough: nodes with empty disks could choose a second id, and shut out the members that have the data.
 */

import type { OtherRegion } from './regions.ts';

/**
 * The id of a cluster that starts at a compatibility level that supports ids (`NodeConfig.foundingLevel`). Only simulated clusters do that.
 */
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
 * Whether a peer has the expected cluster id: that of its region if it is in another region, and otherwise this node's cluster id. The
 * check also passes if neither node has a cluster id, or if the id of the peer's region is not known yet.
 */
export function isExpectedCluster(
  claimed: string | undefined,
  { own, region }: { readonly own: string | undefined; readonly region: OtherRegion | undefined },
): boolean {
  return region === undefined ? claimed === own : region.id === undefined || region.id === claimed;
}
