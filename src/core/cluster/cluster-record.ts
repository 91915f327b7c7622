/**
 * The cluster record is the ring configuration: the members, and the owners of each partition. Each version is chosen by consensus.
 *
 * Version 1 is derived from the nodes file (nodes.json) alone. Version 2 founds the cluster, and stores its members, so that the nodes file
 * no longer defines them. Every later version is derived from its predecessor by a function in this file. The member that proposes it
 * checks the invariants of cluster-record-invariants.ts before and after.
 *
 * Moving partitions to new owners takes two versions (joint consensus). The first lists both the current owners and the future owners
 * (`next`). While the future owners fetch their data, every request needs a quorum in both sets (`ReplicaSet`). The second version keeps only
 * the future owners.
 *
 * Membership changes are first staged without taking effect. `planRebalance` previews the partition moves that they require, and
 * `applyPlan` starts exactly those moves.
 *
 * A removed member may merely be unreachable, and may have the only copy of acknowledged writes. So the record lists it under `removed` for
 * a while. If the member returns, it is allowed to connect. It then hands over its data and exits.
 */

import { badRequest, StoreError } from '../errors.ts';
import { limits } from '../limits.ts';
import type { Member, NodeConfig, NodeId, QuorumSettings, SharedSettings } from '../config.ts';
import { baseLevel } from './cluster-level.ts';
import {
  computePlacement,
  placementFingerprint,
  createPlacement,
  type PlacementTable,
} from '../ring/placement.ts';
import { mapMachines } from '../ring/placement-machines.ts';
import type { PrefixHome, Regions } from './regions.ts';

/** A staged change to a member. It takes effect when the staged changes are applied and the partitions have moved. */
export interface StagedChange {
  /** `leave`: the member hands over its data, and then leaves. `remove`: the member is down, and is removed without a handover. */
  readonly go?: 'leave' | 'remove';
  /** The replacement node, which takes over all of this member's partitions and no others. */
  readonly replacedBy?: NodeId;
  readonly weight?: number;
  readonly zone?: string;
}

export interface ClusterMember extends Member {
  /** The `host:port` that peers connect to. */
  readonly address: string;
  /** The `host:port` that clients connect to. */
  readonly clients: string;
  /**
   * The id of the member's disk; empty if it was unknown when this version was created. A member whose disk was replaced cannot vote until
   * a new version lists the new disk.
   */
  readonly disk: string;
  readonly wish?: StagedChange;
}

/** The replicas of each partition, in preference order. */
export type ReplicaTable = readonly (readonly NodeId[])[];

export interface ClusterRecord {
  readonly version: number;
  /** The cluster id (cluster-id.ts). It is assigned once all members are connected. */
  readonly id?: string;
  /** The fingerprint of the cluster's initial placement. Clusters created from identical nodes files have the same fingerprint. */
  readonly founding: number;
  /** The compatibility level; see `cluster-level.ts`. */
  readonly level: number;
  /** Whether the nodes file still determines the members and owners: before the founding, or from level 6 or lower until the next raise. */
  readonly followsFile: boolean;
  /**
   * The replication factor with which the data was written. A cluster with fewer members has fewer copies. A record from level 6 or lower
   * may lack it until the next raise.
   */
  readonly n?: number;
  readonly members: readonly ClusterMember[];
  /** The owners of each partition, in preference order. */
  readonly owners: ReplicaTable;
  /** The future owners, while partitions are moving. */
  readonly next?: {
    readonly owners: ReplicaTable;
    /** If true, the new owners do not wait for members that are down, even though those members may have the only copy of a write. */
    readonly acceptLoss: boolean;
  };
  /** Removed members that may still return to hand over their data. They own no partitions, and cannot vote. */
  readonly removed?: readonly ClusterMember[];
  /** Settings that an operator has changed at runtime. They override the settings in each node's nodes file. */
  readonly settings?: SharedSettings;
  /** Other regions, and the home regions of keys; absent if this cluster is the only region. */
  readonly regions?: Regions;
  /**
   * What remains of `regions` after all other regions were removed. It lists the active-active prefixes, and the removed regions that must
   * still be notified.
   */
  readonly lastRegions?: Regions;
}

/** The version of every new cluster's first record. */
export const initialVersion = 1;

/** The part of a record that doesn't come from the nodes file. */
export type ClusterRecordHeader = Pick<ClusterRecord, 'version' | 'id' | 'level' | 'settings'>;

/**
 * How far a forced recovery advances the version. This is more than the number of versions that the lost members could create while they
 * are unreachable.
 */
export const recoveryVersionJump = 1_024;

/** Maximum length of `Regions.formerNodes`: several times the maximum cluster size. */
const formerNodesMax = 1_024;

/** Maximum number of partitions listed in an error message. */
const listedPartitionsMax = 8;

/** A preview of the membership change that `applyPlan` would start. */
export interface RebalancePlan {
  /** The version of the cluster record from which the plan was computed. */
  readonly version: number;
  readonly owners: ReplicaTable;
  /** The number of partition replicas that change owner (`moving`), out of all partition replicas (`copies`). */
  readonly moving: number;
  readonly copies: number;
  readonly members: readonly {
    readonly id: NodeId;
    readonly owns: number;
    readonly willOwn: number;
  }[];
  /** Partitions that may lose acknowledged writes. */
  readonly endangered: readonly number[];
}

export type QuorumRules = Pick<NodeConfig, 'quorum'>;

/** Derives a record from a nodes file. Nodes with identical files derive identical records. */
export function createInitialRecord(
  members: readonly (Member & Pick<ClusterMember, 'address' | 'clients'>)[],
  {
    partitions,
    replicas: replicationFactor,
    version = initialVersion,
    id,
    level = baseLevel,
    settings,
  }: { readonly partitions: number; readonly replicas: number } & Partial<ClusterRecordHeader>,
): ClusterRecord {
  const placement = computePlacement({ members, partitions, replicationFactor, epoch: version });
  return {
    version,
    ...(id === undefined ? {} : { id }),
    founding: placementFingerprint(placement),
    level: Math.max(level, baseLevel),
    followsFile: true,
    n: replicationFactor,
    members: members.map((member) => ({ ...member, disk: '' })),
    owners: Array.from({ length: partitions }, (_, partition) => placement.replicaIds(partition)),
    ...(settings === undefined ? {} : { settings }),
  };
}

/** True until the members have agreed on a record for the first time. Only the simulator presets an id. */
export function isUnfounded({ version, id }: Pick<ClusterRecord, 'version' | 'id'>): boolean {
  return version === initialVersion && id === undefined;
}

export function toPlacement(record: ClusterRecord, replicationFactor: number): PlacementTable {
  const { version, level, members, owners: replicaIds, next } = record;
  const lostMembers =
    next?.acceptLoss === true
      ? members.filter(({ wish: stagedChange }) => stagedChange?.go === 'remove')
      : [];
  const lostIds = new Set(lostMembers.map(({ id }) => id));
  return createPlacement({
    epoch: version,
    level,
    replicationFactor,
    members,
    replicaIds,
    nextReplicaIds: next?.owners,
    lost: lostIds,
  });
}

/** Returns the members that vote on the next version: those that own at least one partition. */
export function listVoters({ owners }: Pick<ClusterRecord, 'owners'>): readonly NodeId[] {
  return [...new Set(owners.flat())].toSorted();
}

/** Whether a majority of the voters is up. */
export function hasVoterMajority(
  record: Pick<ClusterRecord, 'owners'>,
  isUp: (id: NodeId) => boolean,
): boolean {
  const voters = listVoters(record);
  return voters.filter(isUp).length > voters.length / 2;
}

/** Adds members, which own no partitions yet. Joining is idempotent: for an existing member, only the addresses are updated. */
export function addMembers(record: ClusterRecord, joiningMembers: readonly ClusterMember[]): ClusterRecord {
  if (new Set(joiningMembers.map(({ id }) => id)).size < joiningMembers.length)
    throw badRequest('a joining member is listed twice');
  const newMembers = joiningMembers.filter(({ id }) => !record.members.some((member) => member.id === id));
  if (newMembers.length === 0) {
    const members = record.members.map((member) => withAddresses(member, joiningMembers));
    return members.every((member, index) => member === record.members[index])
      ? record
      : withMembers(record, members);
  }
  for (const { id } of newMembers) {
    const region = record.regions?.others.find(({ nodes }) => nodes.some((node) => node.id === id));
    if (region !== undefined)
      throw new StoreError('ID_IN_USE', `${id} is a node of the region ${region.name}: choose another id`);
    // A machine that has booted without its volume joins by itself, and must not end the wait for that volume.
    const awaited = record.removed?.find((member) => member.id === id);
    if (awaited !== undefined) {
      throw new StoreError(
        'ID_IN_USE',
        `${id} was removed, and the cluster waits for its data. Start it on its former disk. If that disk is lost, ` +
          `run "mini-dynamo remove ${awaited.node ?? id}" to end the wait, and join again`,
      );
    }
  }
  throwIfRebalancing(record);
  if (record.members.length + newMembers.length > limits.membersMax) {
    throw new StoreError('LIMIT_EXCEEDED', `a cluster can have at most ${limits.membersMax} members`);
  }
  return withMembers(record, [...record.members, ...newMembers]);
}

/**
 * Stages membership changes. Each is merged into the member's earlier staged change, if any. If an already removed member is removed again,
 * the cluster stops waiting for it to return. Throws `UNKNOWN_NODE` or `BAD_REQUEST`.
 */
export function stageChanges(
  record: ClusterRecord,
  changes: ReadonlyMap<NodeId, StagedChange>,
  quorum: QuorumSettings,
): ClusterRecord {
  throwIfRebalancing(record);
  const isRemovedAgain = (id: NodeId, { go: departure }: StagedChange): boolean =>
    departure === 'remove' && record.removed?.some((member) => member.id === id) === true;
  for (const [id, stagedChange] of changes) {
    const { replacedBy } = stagedChange;
    if (isRemovedAgain(id, stagedChange)) continue;
    requireMember(record, id);
    if (replacedBy === undefined) continue;
    const successor = requireMember(record, replacedBy);
    if (replacedBy === id || countOwnedPartitions(record.owners, replacedBy) > 0 || isLeaving(successor)) {
      throw badRequest(
        `${replacedBy} can't replace ${id}: the replacement must be another member that owns no partitions and is not leaving`,
      );
    }
  }
  const members = record.members.map((member) => {
    const stagedChange = changes.get(member.id);
    return stagedChange === undefined ? member : { ...member, wish: { ...member.wish, ...stagedChange } };
  });
  const remainingCount = members.filter((member) => !isLeaving(member)).length;
  const requiredCount = Math.max(quorum.r, quorum.w);
  if (remainingCount < requiredCount) {
    throw badRequest(
      `too few members would remain: ${remainingCount}, but quorums need ${requiredCount} (r = ${quorum.r}, w = ${quorum.w}): ` +
        'add new members first',
    );
  }
  return withMembers(
    filterRemoved(record, ({ id }) => changes.get(id)?.go !== 'remove'),
    members,
  );
}

/** Computes the partition moves that the staged changes require, without changing the record. */
export function planRebalance(record: ClusterRecord, rules: QuorumRules): RebalancePlan {
  const replicationFactor = rules.quorum.n;
  const { version, members, owners: currentTable } = record;
  const successors = new Map(
    members.flatMap(({ id, wish: stagedChange }) =>
      stagedChange?.replacedBy ? [[id, stagedChange.replacedBy]] : [],
    ),
  );
  const previous = createPlacement({
    epoch: version,
    replicationFactor,
    members,
    replicaIds: currentTable.map((replicaIds) =>
      replicaIds.map((replicaId) => successors.get(replicaId) ?? replicaId),
    ),
  });
  const placement = computePlacement({
    members: members.filter((member) => !isLeaving(member)).map(applyStagedChange),
    partitions: currentTable.length,
    replicationFactor,
    epoch: version + 1,
    previous,
  });
  return buildPlan(
    record,
    currentTable.map((_, partition) => placement.replicaIds(partition)),
    rules,
  );
}

/** Returns the members that gain at least one partition in `next`. */
export function findGainingMembers(
  { owners }: Pick<ClusterRecord, 'owners'>,
  next: Pick<ClusterRecord, 'owners'>,
): readonly NodeId[] {
  const gainingIds = next.owners.flatMap((nextReplicaIds, partition) =>
    nextReplicaIds.filter((id) => owners[partition]?.includes(id) !== true),
  );
  return [...new Set(gainingIds)];
}

/**
 * Returns the partitions that may lose writes because too few of their owners remain to hand over the data. Any request may choose a sloppy
 * quorum, so any W nodes may hold the only copies of a write, and losing W nodes endangers every partition.
 */
function findAtRiskPartitions(
  record: ClusterRecord,
  nextTable: ReplicaTable,
  { quorum }: QuorumRules,
): readonly number[] {
  const membersToRemove = record.members.filter(({ wish: stagedChange }) => stagedChange?.go === 'remove');
  const removedIds = new Set(membersToRemove.map(({ id }) => id));
  // A member with no recorded disk id has never run in this cluster, so it holds no data.
  const lostMembers = membersToRemove.filter(({ disk }) => disk !== '');
  const lostCount = lostMembers.length;
  const absentIds = [...lostMembers, ...(record.removed ?? [])].map(({ id }) => id);
  const absentCount = countCopies(record, absentIds, quorum.n);
  if (lostCount > 0 && absentCount >= quorum.w && hasFallbacks(record)) {
    return [...record.owners.keys()];
  }
  return record.owners.flatMap((replicaIds, partition) => {
    const gainsReplica = nextTable[partition]?.some((replicaId) => !replicaIds.includes(replicaId)) === true;
    const sourceCount = replicaIds.filter((replicaId) => !removedIds.has(replicaId)).length;
    return gainsReplica && sourceCount < requiredSourceCount(replicaIds.length, quorum) ? [partition] : [];
  });
}

/**
 * How many of the W copies of an acknowledged write these members, current or removed, can hold together. The workers of a node hold at
 * most one, unless two replicas of a partition share a machine.
 */
export function countCopies(
  record: ClusterRecord,
  ids: readonly NodeId[],
  replicationFactor: number,
): number {
  const { members, removed = [], owners, next } = record;
  if (mapMachines(members, replicationFactor) === undefined) return ids.length;
  const machines = new Map([...members, ...removed].map(({ id, node = id }) => [id, node]));
  const countMachines = (memberIds: readonly NodeId[]): number =>
    new Set(memberIds.map((id) => machines.get(id) ?? id)).size;
  const replicaSets = [...owners, ...(next?.owners ?? [])];
  const isSpread = replicaSets.every((replicaIds) => countMachines(replicaIds) === replicaIds.length);
  return isSpread ? countMachines(ids) : ids.length;
}

/** Whether any partition has a fallback: a member that does not own the partition, and so can stand in for an owner that is down. */
function hasFallbacks({ members, owners }: ClusterRecord): boolean {
  return owners.some((replicaIds) => replicaIds.length < members.length);
}

/** Formats the first few partition numbers for an error message. */
export function formatPartitions(partitions: readonly number[]): string {
  const listed = partitions.slice(0, listedPartitionsMax).join(', ');
  return partitions.length > listedPartitionsMax
    ? `${listed} and ${partitions.length - listedPartitionsMax} more`
    : listed;
}

/**
 * Returns the number of previous owners from which a new owner must fetch a partition. Together, that many owners are certain to hold every
 * acknowledged write, every value returned by a read, and every value chosen by consensus. The result is based on the replication factor
 * `n` even if there are fewer owners now, since there may have been `n` owners when the data was written.
 */
export function requiredSourceCount(replicaCount: number, { n, r, w }: QuorumSettings): number {
  return Math.min(replicaCount, n - Math.min(r, w, Math.floor(n / 2) + 1) + 1);
}

/** Starts the change that `planRebalance` previewed for `options.version`. Throws if the record has changed since then. */
export function applyPlan(
  record: ClusterRecord,
  rules: QuorumRules,
  options: { readonly version: number; readonly acceptLoss: boolean },
): ClusterRecord {
  throwIfRebalancing(record);
  if (options.version !== record.version) {
    throw new StoreError(
      'CONDITION_FAILED',
      `the cluster has changed since plan ${options.version} was created: review the current plan (${record.version})`,
    );
  }
  const { owners, moving } = planRebalance(record, rules);
  const next = { owners, acceptLoss: options.acceptLoss };
  // If no data has to move, the staged changes take effect immediately.
  return moving === 0
    ? finishRebalance({ ...record, next })
    : { ...withNextVersion(record), followsFile: false, next };
}

/** Restores the owners from before the change, and drops all staged changes. */
export function cancelPlan(record: ClusterRecord): ClusterRecord {
  const { next, ...rest } = record;
  if (next === undefined && record.members.every(({ wish: stagedChange }) => stagedChange === undefined)) {
    throw badRequest('there is nothing to cancel');
  }
  return withMembers(rest, record.members.map(clearStagedChange));
}

/**
 * Forced recovery: removes permanently lost members when the survivors are not a majority. The survivors immediately own all partitions,
 * and writes that only the lost members stored are gone. The new version number is far higher than any that the lost members may have
 * chosen.
 */
export function removeLostMembers(
  record: ClusterRecord,
  lostIds: readonly NodeId[],
  replicationFactor: number,
): ClusterRecord {
  for (const id of lostIds) requireMember(record, id);
  const members = record.members.filter(({ id }) => !lostIds.includes(id)).map(clearStagedChange);
  const version = record.version + recoveryVersionJump;
  const { length: partitions } = record.owners;
  const previous = createPlacement({
    epoch: record.version,
    replicationFactor,
    members,
    replicaIds: record.owners,
  });
  const placement = computePlacement({ members, partitions, replicationFactor, epoch: version, previous });
  const owners = record.owners.map((_, partition) => placement.replicaIds(partition));
  const { next: _, ...rest } = record;
  return { ...rest, version, followsFile: false, members, owners };
}

/** Completes the change, once the future owners have fetched all their data. They become the only owners. */
export function finishRebalance(record: ClusterRecord): ClusterRecord {
  const { next, ...rest } = record;
  if (next === undefined) throw new StoreError('INTERNAL', 'expected a membership change to be in progress');
  const isRemoved = ({ wish: stagedChange }: ClusterMember): boolean => stagedChange?.go === 'remove';
  const members = record.members
    .filter((member) => !isRemoved(member))
    .map((member) => (isLeaving(member) ? member : applyStagedChange(member)));
  // A member with no recorded disk id has never run in this cluster, so it has no data to hand over.
  const awaitedMembers = record.members
    .filter((member) => isRemoved(member) && member.disk !== '')
    .map(clearStagedChange);
  const removed = [...(record.removed ?? []), ...awaitedMembers].slice(-limits.membersMax);
  // A raise of `n` is complete once the new copies exist.
  const raisedN = record.n === undefined ? {} : { n: Math.max(record.n, next.owners[0]?.length ?? 0) };
  return withMembers(
    { ...rest, ...raisedN, owners: next.owners, ...(removed.length === 0 ? {} : { removed }) },
    members,
  );
}

/** Stops waiting for a removed member, because it has handed over its data or its grace period has expired. */
export function forgetRemovedMember(record: ClusterRecord, id: NodeId): ClusterRecord {
  return withMembers(
    filterRemoved(record, (member) => member.id !== id),
    record.members,
  );
}

/** Keeps only those entries of `removed` for which `isAwaited` is true. */
function filterRemoved(record: ClusterRecord, isAwaited: (member: ClusterMember) => boolean): ClusterRecord {
  const { removed = [], ...rest } = record;
  const awaitedMembers = removed.filter(isAwaited);
  return awaitedMembers.length === 0 ? rest : { ...rest, removed: awaitedMembers };
}

/** Removes a leaving member once it owns no partitions and has handed over all its data. */
export function dropDepartedMember(record: ClusterRecord, id: NodeId): ClusterRecord {
  if (!hasLeft(record, requireMember(record, id)))
    throw new StoreError('INTERNAL', `expected ${id} to have finished leaving`);
  return withMembers(
    record,
    record.members.filter((member) => member.id !== id),
  );
}

/** Whether a member that is leaving has given up all of its partitions. */
export function hasLeft({ owners, next }: ClusterRecord, member: ClusterMember): boolean {
  return isLeaving(member) && next === undefined && countOwnedPartitions(owners, member.id) === 0;
}

/**
 * Raises the compatibility level, which all members must support. It also stores the members and `n`, the replication factor with which the
 * data was written, since a record from level 6 or lower may lack both.
 */
export function raiseLevel(
  record: ClusterRecord,
  { level, n }: { readonly level: number; readonly n: number },
): ClusterRecord {
  throwIfRebalancing(record);
  if (level <= record.level) return record;
  return { ...withNextVersion(record), level, followsFile: false, n };
}

/** Updates the cluster-wide settings. Settings that are absent from `settings` keep their values. */
export function withSettings(record: ClusterRecord, settings: SharedSettings): ClusterRecord {
  throwIfRebalancing(record);
  return { ...withNextVersion(record), settings: { ...record.settings, ...settings } };
}

/**
 * Sets the multi-region configuration, or clears it if `regions` is undefined. All regions share `settings`. After this change, the nodes
 * file no longer defines the members.
 */
export function withRegions(
  record: ClusterRecord,
  regions: Regions | undefined,
  settings: SharedSettings | undefined = record.settings,
): ClusterRecord {
  throwIfRebalancing(record);
  const { regions: _, lastRegions: _last, ...rest } = record;
  return {
    ...withNextVersion(rest),
    followsFile: false,
    ...(settings === undefined ? {} : { settings }),
    ...(regions === undefined ? {} : { regions }),
  };
}

/** Turns the cluster back into a standalone cluster. `lastRegions` is kept in case regions are added again later. */
export function withoutRegions(record: ClusterRecord, lastRegions: Regions): ClusterRecord {
  return { ...withRegions(record, undefined), lastRegions };
}

/** The cluster's multi-region configuration, or `lastRegions` if the other regions were removed. */
export function knownRegions({
  regions,
  lastRegions,
}: Pick<ClusterRecord, 'regions' | 'lastRegions'>): Regions | undefined {
  return regions ?? lastRegions;
}

/** Changes the home regions of keys. This is allowed even while partitions are moving. */
export function withHomes(record: ClusterRecord, homes: readonly PrefixHome[]): ClusterRecord {
  const { regions } = record;
  return regions === undefined ? record : { ...withNextVersion(record), regions: { ...regions, homes } };
}

/** Marks this region as removed by another region. This is allowed even while partitions are moving. */
export function markRegionRemoved(record: ClusterRecord, removedBy: string): ClusterRecord {
  const { regions } = record;
  if (regions === undefined) return record;
  return { ...withNextVersion(record), regions: { ...regions, givenUpBy: removedBy } };
}

/**
 * Adds to `formerNodes` the members that are in `previous` but no longer in `record`. Other regions may still send back data that these
 * members wrote, and this region must recognise that data as its own.
 */
export function withFormerNodes(previous: ClusterRecord, record: ClusterRecord): ClusterRecord {
  const { regions } = record;
  if (regions?.homes?.some(({ home }) => home === regions.here) !== true) return record;
  const currentIds = new Set(knownNodeIds(record));
  const departedIds = knownNodeIds(previous).filter((id) => !currentIds.has(id));
  if (departedIds.length === 0) return record;
  const formerNodes = [...new Set([...(regions.formerNodes ?? []), ...departedIds])].slice(-formerNodesMax);
  return { ...record, regions: { ...regions, formerNodes } };
}

/** Returns the ids of all members, including removed members that may still return. */
export function knownNodeIds({ members, removed = [] }: ClusterRecord): readonly NodeId[] {
  return [...members, ...removed].map(({ id }) => id);
}

/** Increments the version and changes nothing else. A new version is needed, for example, to record replaced disks. */
export function withNextVersion(record: ClusterRecord): ClusterRecord {
  return { ...record, version: record.version + 1 };
}

/** Records the members' current disk ids, where known. A record that is still derived from the nodes file has no disk ids. */
export function withDisks(
  record: ClusterRecord,
  getDiskId: (id: NodeId) => string | undefined,
): ClusterRecord {
  if (record.followsFile) return record;
  const members = record.members.map((member) => ({ ...member, disk: getDiskId(member.id) ?? member.disk }));
  return { ...record, members };
}

export function isLeaving({ wish: stagedChange }: Pick<ClusterMember, 'wish'>): boolean {
  return stagedChange?.go !== undefined || stagedChange?.replacedBy !== undefined;
}

export function countOwnedPartitions(replicaTable: ReplicaTable, id: NodeId): number {
  return replicaTable.reduce((sum, replicaIds) => sum + Number(replicaIds.includes(id)), 0);
}

function buildPlan(record: ClusterRecord, owners: ReplicaTable, rules: QuorumRules): RebalancePlan {
  const memberRows = record.members.map(({ id }) => ({
    id,
    owns: countOwnedPartitions(record.owners, id),
    willOwn: countOwnedPartitions(owners, id),
  }));
  const moving = owners.reduce(
    (sum, nextReplicaIds, partition) =>
      sum + nextReplicaIds.filter((replicaId) => !record.owners[partition]?.includes(replicaId)).length,
    0,
  );
  // `moving` can be 0 even though the owners change, since a partition that only loses owners needs no data transfer.
  const copies = owners.reduce((sum, replicaIds) => sum + replicaIds.length, 0);
  const { version } = record;
  return {
    version,
    owners,
    moving,
    copies,
    members: memberRows,
    endangered: findAtRiskPartitions(record, owners, rules),
  };
}

function withMembers(record: ClusterRecord, members: readonly ClusterMember[]): ClusterRecord {
  return { ...record, version: record.version + 1, followsFile: false, members };
}

function withAddresses(member: ClusterMember, joiningMembers: readonly ClusterMember[]): ClusterMember {
  const { address, clients } = joiningMembers.find(({ id }) => id === member.id) ?? member;
  const isUnchanged = address === member.address && clients === member.clients;
  return isUnchanged ? member : { ...member, address, clients };
}

function clearStagedChange(member: ClusterMember): ClusterMember {
  const { wish: stagedChange, ...rest } = member;
  return stagedChange === undefined ? member : rest;
}

function applyStagedChange({ wish: stagedChange, ...member }: ClusterMember): ClusterMember {
  return {
    ...member,
    weight: stagedChange?.weight ?? member.weight,
    zone: stagedChange?.zone ?? member.zone,
  };
}

function requireMember({ members }: ClusterRecord, id: NodeId): ClusterMember {
  const member = members.find((candidate) => candidate.id === id);
  if (member !== undefined) return member;
  throw new StoreError(
    'UNKNOWN_NODE',
    `${id} is not a member (${members.map((candidate) => candidate.id).join(', ')})`,
  );
}

function throwIfRebalancing({ next }: ClusterRecord): void {
  if (next === undefined) return;
  throw new StoreError(
    'CONDITION_FAILED',
    'a membership change is still moving partitions: wait until it is done, or cancel it',
    { retryable: true },
  );
}
