/**
 * Checks at startup that a node is still a member of its cluster, and has the right replication factor.
 *
 * - The node may have been removed while it was down. It would then serve values that have since been overwritten or deleted, so it queries
 *   the other members first. If none replies, the node starts, since the whole cluster may be starting. The node also starts if a majority
 *   still lists it as a member. In that case, any members that removed it are a minority that has split off into a separate cluster.
 *   Replies with a different cluster id are ignored.
 * - The replication factor `n` must suit the copies in the cluster record (core/cluster/replication-factor.ts), and those that the other
 *   members have added since.
 */

import { StoreError } from '../core/errors.ts';
import {
  hasVoterMajority,
  createInitialRecord,
  isLeaving,
  type ClusterRecord,
} from '../core/cluster/cluster-record.ts';
import { findLowestN, refuseHighN, refuseLowN } from '../core/cluster/replication-factor.ts';
import type { HostResolver } from '../platform/network/host-resolver.ts';
import type { Disk } from '../ports/disk.ts';
import { FormerMemberError } from '../node/node-process.ts';
import { ClusterFile, getClusterId } from '../storage/node-files/cluster-file.ts';
import { nodeStatePath } from '../storage/node-files/node-state.ts';
import { callRouteOrUndefined } from '../program/api-client/typed-request.ts';
import type { RouteReply } from '../program/api-client/routes.ts';
import { toClusterMember, toClusterNodes } from '../config/record-nodes.ts';
import { refuseRollingUpgrade } from './rolling-upgrade-check.ts';
import type { ServeSettings } from './serve-settings.ts';

type RingReply = RouteReply<'GET /debug/ring'>;

/**
 * Throws `CONFIG_INVALID` if the node was removed, has the wrong `n`, worker count or partition count, or cannot take part in a rolling
 * upgrade. The caller must hold the lock on the data directory.
 */
export async function checkCluster(
  disk: Disk,
  settings: ServeSettings,
  resolver: HostResolver,
): Promise<void> {
  const { config, nodes, joinRecord } = settings;
  const clusterFile = await ClusterFile.open(disk);
  // If the removal is already recorded on disk, `NodeProcess` refuses to start.
  if (clusterFile.state?.gone !== undefined) return;
  const { partitions, quorum } = config;
  const record =
    clusterFile.state?.record ??
    joinRecord ??
    createInitialRecord(nodes.map(toClusterMember), { partitions, replicas: quorum.n });
  const source = settings.fileSettings?.path ?? `the settings of ${config.id}`;
  refuseLowN(quorum, findLowestN(record), source);
  refuseHighN(quorum, record, source);
  checkWorkerCount(settings, record);
  const hasNodeState = (await disk.list('')).some(({ name }) => name === nodeStatePath);
  // A directory that has been used names its partition count itself. A restored one has only the cluster record.
  if (!hasNodeState) checkPartitionCount({ file: partitions, cluster: record.owners.length });
  const peers = toClusterNodes(record.members, settings).filter(({ id }) => id !== config.id);
  await refuseRollingUpgrade(disk, { peers, regions: record.regions, resolver });
  const rings = await Promise.all(
    peers.map(({ address }) =>
      callRouteOrUndefined(address, 'GET /debug/ring', { agent: resolver.createAgent(address) }).catch(
        () => undefined,
      ),
    ),
  );
  const clusterId =
    getClusterId(clusterFile.state) ?? joinRecord?.id ?? (hasNodeState ? null : majorityClusterId(rings));
  const clusterRings = rings.map((ring) =>
    ring?.founding === record.founding && ring.cluster_id === clusterId ? ring : undefined,
  );
  const isMemberIn = (ring: RingReply | undefined): boolean =>
    ring?.partitions_per_node[config.id] !== undefined;
  const [newestRing] = clusterRings
    .flatMap((ring) => (ring !== undefined && ring.epoch > record.version ? [ring] : []))
    .toSorted((left, right) => right.epoch - left.epoch);
  if (isMemberIn(newestRing)) refuseLowN(quorum, newestRing?.replicas ?? 0, source);
  const ringWithoutNode = clusterRings.find(
    (ring) =>
      ring !== undefined &&
      ring.epoch > record.version &&
      !isMemberIn(ring) &&
      !ring.removed.includes(config.id),
  );
  const confirmingIds = new Set([
    config.id,
    ...peers.flatMap(({ id }, index) => (isMemberIn(clusterRings[index]) ? [id] : [])),
  ]);
  if (ringWithoutNode === undefined || hasVoterMajority(record, (id) => confirmingIds.has(id))) return;
  const reason = `${config.id} is no longer a member of the cluster: it was removed while it was down`;
  // Do not record the removal in an empty data directory, because a new node may still join from that directory under this node id.
  if (hasNodeState) await clusterFile.update((state) => ({ ...state, gone: reason }));
  throw new FormerMemberError(reason);
}

/** An added worker would share the client port without being a member, and a dropped one would take its partitions with it. */
export function checkWorkerCount(
  { node, workerCount, isStandalone }: ServeSettings,
  { members }: ClusterRecord,
): void {
  const nodeId = node.worker?.node ?? node.id;
  const workers = members.filter(({ id, node: machine = id }) => machine === nodeId);
  // The workers of a node that leaves are dropped one by one.
  if (workers.length === 0 || workers.length === workerCount || workers.some(isLeaving)) return;
  const remedy = isStandalone
    ? `Start it with --workers ${workers.length}. For another count, start a node on a new data directory, and fill it from a backup with "mini-dynamo restore --merge"`
    : `Undo the edit. For another count, let a new node join with that many workers, and let ${nodeId} leave`;
  throw new StoreError(
    'CONFIG_INVALID',
    `the worker count of ${nodeId} is ${workers.length} in the cluster, and can't change to ${workerCount}. ${remedy}`,
  );
}

/** The cluster id that a majority of the other members report. Used when this node's disk is empty and so has no cluster id. */
function majorityClusterId(rings: readonly (RingReply | undefined)[]): string | null {
  const ids = rings.map((ring) => ring?.cluster_id ?? null);
  return ids.find((id) => ids.filter((other) => other === id).length > ids.length / 2) ?? null;
}

/** A store with another count than the cluster's would apply each partition's tombstone floor to the keys of other partitions. */
function checkPartitionCount(counts: { readonly file: number; readonly cluster: number }): void {
  if (counts.file === counts.cluster) return;
  throw new StoreError(
    'CONFIG_INVALID',
    `the nodes file gives ${counts.file} partitions, but the cluster has ${counts.cluster}: ` +
      `set "partitions": ${counts.cluster} in the nodes file`,
  );
}
