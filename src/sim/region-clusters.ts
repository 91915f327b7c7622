/** Links several simulated clusters as the regions of one multi-region deployment. */

import type { NodeId } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import { healthyLink, type LinkConditions } from './network/link-conditions.ts';
import type { SimNetwork } from './network/sim-network.ts';
import type { SimCluster } from './sim-cluster.ts';

/** Adds latency to the links between two groups of nodes. Each message takes between `minMs` and `maxMs` milliseconds. */
export function addWanLatency(
  network: SimNetwork,
  left: readonly NodeId[],
  right: readonly NodeId[],
  {
    minMs,
    maxMs,
    link = healthyLink,
  }: { readonly minMs: number; readonly maxMs: number; readonly link?: LinkConditions },
): void {
  const conditions = { ...link, delayMicrosMin: minMs * 1_000, delayMicrosMax: maxMs * 1_000 };
  for (const leftId of left) {
    for (const rightId of right) {
      network.setLink(leftId, rightId, conditions);
      network.setLink(rightId, leftId, conditions);
    }
  }
}

/**
 * Links two clusters as regions, as `mini-dynamo regions add` does. `home` becomes the home region of the keys. `follower` must be empty,
 * and replicates from `home`.
 */
export async function linkRegions(
  home: SimCluster,
  follower: SimCluster,
  [homeName, followerName]: readonly [home: string, follower: string] = ['eu', 'us'],
): Promise<void> {
  const [homeRegions, followerRegions] = [home, follower].map(
    (cluster) => cluster.nodes.find(({ api }) => api !== undefined)?.api?.members.regions,
  );
  if (homeRegions === undefined || followerRegions === undefined)
    throw new StoreError('INTERNAL', 'each cluster must have a serving node');
  const [homeOffer, followerOffer] = [
    { name: homeName, ...homeRegions.offer() },
    { name: followerName, ...followerRegions.offer() },
  ];
  await followerRegions.connect({ here: followerName, home: homeName, other: homeOffer, isEmpty: true });
  await homeRegions.connect({ here: homeName, home: homeName, other: followerOffer, isEmpty: false });
}
