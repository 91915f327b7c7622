/**
 * Decides when a node keeps a history (storage/history/log-history.ts). `restore --as-of` reads the histories of so many nodes that one of
 * them has each acknowledged write. So a history must span only a period in which its node has lost no data, and has been a replica of all its
 * present partitions, under the present quorums, key groups and home regions.
 */

import { featureLevels } from '../../core/cluster/cluster-level.ts';
import { defaultHistoryMs, type NodeConfig } from '../../core/config.ts';
import { getReplicaSet, type PlacementTable } from '../../core/ring/placement.ts';
import type { HistoryPolicy } from '../../storage/history/log-history.ts';
import type { Store } from '../../storage/store.ts';

/** Returns the policy for one epoch. */
export function createHistoryPolicy(
  {
    store,
    nodeClock,
  }: { readonly store: Pick<Store, 'homes'>; readonly nodeClock: { readonly timestampNow: number } },
  { config, placement }: { readonly config: NodeConfig; readonly placement: PlacementTable },
  authority: { readonly partitionsToFetch: number },
): () => HistoryPolicy | undefined {
  const { regions } = store.homes;
  const { id, members, quorum, quorumMode, timing, historyMs: retentionMs = defaultHistoryMs } = config;
  const { groups = [], wholeGroups: migratedGroups = [] } = config;
  const isMigrating = groups.some((name) => !migratedGroups.includes(name));
  if (retentionMs === 0 || isMigrating || placement.level < featureLevels.history) return () => undefined;
  const homes = regions && [regions.here, regions.home, regions.homes];
  const basis = JSON.stringify([
    getReplicaSet(placement, 0).before.length,
    quorum.w,
    quorumMode,
    groups,
    homes,
  ]);
  const machine = members.find((member) => member.id === id)?.node;
  const storeCount = members.filter(
    (member) => member.id === id || (machine && member.node === machine),
  ).length;
  return () =>
    authority.partitionsToFetch > 0
      ? undefined
      : { basis, nowMs: Math.ceil(nodeClock.timestampNow + timing.clockSkewMsMax), retentionMs, storeCount };
}
