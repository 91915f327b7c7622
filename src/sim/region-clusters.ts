/** Links several simulated clusters as the regions of one multi-region deployment. */

import type { NodeId } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import { healthyLink, type LinkConditions } from './network/link-conditions.ts';
import type { SimNetwork } from './network/sim-network.ts';
import type { SimCluster } from './sim-cluster.ts';

/** Adds latency to the links between two groups of nodes. Each message takes between `fromMs` and `toMs` milliseconds. */
export function farApart(
  network: SimNetwork,
  one: readonly NodeId[],
  other: readonly NodeId[],
  {
    fromMs,
    toMs,
    link = healthyLink,
  }: { readonly fromMs: number; readonly toMs: number; readonly link?: LinkConditions },
): void {
  const conditions = { ...link, delayMicrosMin: fromMs * 1_000, delayMicrosMax: toMs * 1_000 };
  for (const near of one) {
    for (const far of other) {
      network.setLink(near, far, conditions);
      network.setLink(far, near, conditions);
    }
  }
}

/**
 * Links two clusters as regions, as `mini-dynamo regions add` does. `home` becomes the home region of the keys. `follower` must be empty,
 * and replicates from `home`.
 */
export async function meet(
  home: SimCluster,
  follower: SimCluster,
  [one, other]: readonly [home: string, follower: string] = ['eu', 'us'],
): Promise<void> {
  const [there, here] = [home, follower].map(
    (cluster) => cluster.nodes.find(({ api }) => api !== undefined)?.api?.members.regions,
  );
  if (there === undefined || here === undefined)
    throw new StoreError('INTERNAL', 'each cluster must have a serving node');
  const [ofHome, ofFollower] = [
    { name: one, ...there.offer() },
    { name: other, ...here.offer() },
  ];
  await here.connect({ here: other, home: one, other: ofHome, isEmpty: true });
  await there.connect({ here: one, home: one, other: ofFollower, isEmpty: false });
}
