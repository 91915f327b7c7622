/**
 * The cluster record is the ring configuration: the members, and the owners of each partition. Each version is chosen by consensus.
 *
 * Version 1, the founding record, is derived from the nodes file (nodes.json) alone. Every later version is derived from its predecessor by
 * a function in this file. Until the first online membership change, the nodes file still defines the members, and it can be edited while
 * all nodes are stopped.
 *
 * Moving partitions to new owners takes two versions (joint consensus). The first lists both the current owners and the future owners
 * (`next`). While the future owners fetch their data, every request needs a quorum in both sets (`Holders`). The second version keeps only
 * the future owners.
 *
 * Membership changes are first staged without taking effect (`MemberWish`). `planOf` previews the partition moves that they require, and
 * the function `applied` starts exactly those moves.
 *
 * A removed member may merely be unreachable, and may have the only copy of acknowledged writes. So the record lists it under `removed` for
 * a while. If the member returns, it is allowed to connect. It then hands over its data and exits.
 */

import { badRequest, StoreError } from '../errors.ts';
import { limits } from '../limits.ts';
import type { Member, NodeConfig, NodeId, QuorumSettings, SharedSettings } from '../config.ts';
import { firstLevel, levelFor } from './cluster-level.ts';
import { computePlacement, placementFingerprint, createPlacement, type PlacementTable } from './placement.ts';
import type { PrefixHome, Regions } from './regions.ts';

/** A staged change to a member. It takes effect when the staged changes are applied and the partitions have moved. */
export interface MemberWish {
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
  readonly wish?: MemberWish;
}

type Owners = readonly (readonly NodeId[])[];

export interface ClusterRecord {
  readonly version: number;
  /** The cluster id (cluster-id.ts). It is assigned once all members are connected and the compatibility level supports ids. */
  readonly id?: string;
  /** The fingerprint of the cluster's initial placement. Clusters created from identical nodes files have the same fingerprint. */
  readonly founding: number;
  /** The compatibility level; see `cluster-level.ts`. */
  readonly level: number;
  /** Whether the nodes file still determines the members and owners. */
  readonly followsFile: boolean;
  readonly members: readonly ClusterMember[];
  /** The owners of each partition, in preference order. */
  readonly owners: Owners;
  /** The future owners, while partitions are moving. */
  readonly next?: {
    readonly owners: Owners;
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
export const foundingVersion = 1;

/** The part of a record that doesn't come from the nodes file. */
export type RecordHead = Pick<ClusterRecord, 'version' | 'id' | 'level' | 'settings'>;

/**
 * How far a forced recovery advances the version. This is more than the number of versions that the lost members could create while they
 * are unreachable.
 */
const versionsAhead = 1_024;

/** Maximum length of `Regions.formerNodes`: several times the maximum cluster size. */
const formerNodesMax = 1_024;

/** Maximum number of partitions listed in an error message. */
const partitionsNamed = 8;

/** A preview of the membership change that the function `applied` would start. */
export interface Plan {
  /** The version of the cluster record from which the plan was computed. */
  readonly version: number;
  readonly owners: Owners;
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

/** The quorum sizes, and whether non-owners may accept writes in place of owners that are down (sloppy quorum). */
export type WriteRules = Pick<NodeConfig, 'quorum' | 'quorumMode'>;

/** Derives a record from a nodes file. Nodes with identical files derive identical records. */
export function foundingRecord(
  members: readonly (Member & Pick<ClusterMember, 'address' | 'clients'>)[],
  {
    partitions,
    replicas: replicationFactor,
    version = foundingVersion,
    id,
    level = firstLevel,
    settings,
  }: { readonly partitions: number; readonly replicas: number } & Partial<RecordHead>,
): ClusterRecord {
  const table = computePlacement({ members, partitions, replicationFactor, epoch: version });
  return {
    version,
    ...(id === undefined ? {} : { id }),
    founding: placementFingerprint(table),
    level,
    followsFile: true,
    members: members.map((member) => ({ ...member, disk: '' })),
    owners: Array.from({ length: partitions }, (_, partition) => table.replicaIds(partition)),
    ...(settings === undefined ? {} : { settings }),
  };
}

export function placementOfRecord(record: ClusterRecord, replicationFactor: number): PlacementTable {
  const { version, level, members, owners: replicaIds, next } = record;
  const gone = next?.acceptLoss === true ? members.filter(({ wish }) => wish?.go === 'remove') : [];
  const lost = new Set(gone.map(({ id }) => id));
  return createPlacement({
    epoch: version,
    level,
    replicationFactor,
    members,
    replicaIds,
    nextReplicaIds: next?.owners,
    lost,
  });
}

/** Returns the members that vote on the next version: those that own at least one partition. */
export function votersOf({ owners }: Pick<ClusterRecord, 'owners'>): readonly NodeId[] {
  return [...new Set(owners.flat())].toSorted();
}

/** Whether a majority of the voters is up. */
export function canDecide(record: Pick<ClusterRecord, 'owners'>, isUp: (id: NodeId) => boolean): boolean {
  const voters = votersOf(record);
  return voters.filter(isUp).length > voters.length / 2;
}

/** Adds members, which own no partitions yet. Joining is idempotent: for an existing member, only the addresses are updated. */
export function joined(record: ClusterRecord, joining: readonly ClusterMember[]): ClusterRecord {
  const added = joining.filter(({ id }) => !record.members.some((member) => member.id === id));
  if (added.length === 0) {
    const members = record.members.map((member) => withPlaceOf(member, joining));
    return members.every((member, index) => member === record.members[index])
      ? record
      : withMembers(record, members);
  }
  refuseWhileMoving(record);
  if (record.members.length + added.length > limits.membersMax) {
    throw new StoreError('LIMIT_EXCEEDED', `a cluster can have at most ${limits.membersMax} members`);
  }
  const isBack = ({ id }: ClusterMember): boolean => added.some((member) => member.id === id);
  return withMembers(
    withRemoved(record, (member) => !isBack(member)),
    [...record.members, ...added],
  );
}

/**
 * Stages membership changes. Each is merged into the member's earlier staged change, if any. If an already removed member is removed again,
 * the cluster stops waiting for it to return. Throws `UNKNOWN_NODE` or `BAD_REQUEST`.
 */
export function wished(
  record: ClusterRecord,
  wishes: ReadonlyMap<NodeId, MemberWish>,
  quorum: QuorumSettings,
): ClusterRecord {
  refuseWhileMoving(record);
  const isGivenUp = (id: NodeId, { go }: MemberWish): boolean =>
    go === 'remove' && record.removed?.some((member) => member.id === id) === true;
  for (const [id, wish] of wishes) {
    const { replacedBy } = wish;
    if (isGivenUp(id, wish)) continue;
    memberOf(record, id);
    if (replacedBy === undefined) continue;
    const successor = memberOf(record, replacedBy);
    if (replacedBy === id || ownedBy(record.owners, replacedBy) > 0 || isGoing(successor)) {
      throw badRequest(
        `${replacedBy} can't replace ${id}: the replacement must be another member that owns no partitions and is not leaving`,
      );
    }
  }
  const members = record.members.map((member) => {
    const wish = wishes.get(member.id);
    return wish === undefined ? member : { ...member, wish: { ...member.wish, ...wish } };
  });
  const staying = members.filter((member) => !isGoing(member)).length;
  const needed = Math.max(quorum.r, quorum.w);
  if (staying < needed) {
    throw badRequest(
      `too few members would remain: ${staying}, but quorums need ${needed} (r = ${quorum.r}, w = ${quorum.w}): ` +
        'add new members first',
    );
  }
  return withMembers(
    withRemoved(record, ({ id }) => wishes.get(id)?.go !== 'remove'),
    members,
  );
}

/** Computes the partition moves that the staged changes require, without changing the record. */
export function planOf(record: ClusterRecord, rules: WriteRules): Plan {
  const replicationFactor = rules.quorum.n;
  const { version, members, owners: present } = record;
  const successors = new Map(
    members.flatMap(({ id, wish }) => (wish?.replacedBy ? [[id, wish.replacedBy]] : [])),
  );
  const previous = createPlacement({
    epoch: version,
    replicationFactor,
    members,
    replicaIds: present.map((owners) => owners.map((owner) => successors.get(owner) ?? owner)),
  });
  const table = computePlacement({
    members: members.filter((member) => !isGoing(member)).map(withWish),
    partitions: present.length,
    replicationFactor,
    epoch: version + 1,
    previous,
  });
  return planned(
    record,
    present.map((_, partition) => table.replicaIds(partition)),
    rules,
  );
}

/** Returns the members that gain at least one partition in `next`. */
export function gaining(
  { owners }: Pick<ClusterRecord, 'owners'>,
  next: Pick<ClusterRecord, 'owners'>,
): readonly NodeId[] {
  const gains = next.owners.flatMap((after, partition) =>
    after.filter((id) => owners[partition]?.includes(id) !== true),
  );
  return [...new Set(gains)];
}

/**
 * Returns the partitions that may lose writes because too few of their owners remain to hand over the data. With `sloppy` quorums, any W
 * nodes may hold the only copies of a write, so losing W nodes endangers every partition.
 */
function endangered(
  record: ClusterRecord,
  owners: Owners,
  { quorum, quorumMode }: WriteRules,
): readonly number[] {
  const going = record.members.filter(({ wish }) => wish?.go === 'remove');
  const gone = new Set(going.map(({ id }) => id));
  // A member with no recorded disk id has never run in this cluster, so it holds no data.
  const lost = going.filter(({ disk }) => disk !== '').length;
  const away = lost + (record.removed?.length ?? 0);
  if (quorumMode === 'sloppy' && lost > 0 && away >= quorum.w && haveFallbacks(record)) {
    return [...record.owners.keys()];
  }
  return record.owners.flatMap((before, partition) => {
    const isGaining = owners[partition]?.some((owner) => !before.includes(owner)) === true;
    const sources = before.filter((owner) => !gone.has(owner)).length;
    return isGaining && sources < sourcesNeeded(before.length, quorum) ? [partition] : [];
  });
}

/** Whether any partition has a fallback: a member that does not own the partition, and so can stand in for an owner that is down. */
function haveFallbacks({ members, owners }: ClusterRecord): boolean {
  return owners.some((owning) => owning.length < members.length);
}

/** Formats the first few partition numbers for an error message. */
export function namedPartitions(partitions: readonly number[]): string {
  const named = partitions.slice(0, partitionsNamed).join(', ');
  return partitions.length > partitionsNamed
    ? `${named} and ${partitions.length - partitionsNamed} more`
    : named;
}

/**
 * Returns the number of previous owners from which a new owner must fetch a partition. Together, that many owners are certain to hold every
 * acknowledged write, every value returned by a read, and every value chosen by consensus. The result is based on the replication factor
 * `n` even if there are fewer owners now, since there may have been `n` owners when the data was written.
 */
export function sourcesNeeded(owners: number, { n, r, w }: QuorumSettings): number {
  return Math.min(owners, n - Math.min(r, w, Math.floor(n / 2) + 1) + 1);
}

/** Starts the change that `planOf` previewed for `options.version`. Throws if the record has changed since then. */
export function applied(
  record: ClusterRecord,
  rules: WriteRules,
  options: { readonly version: number; readonly acceptLoss: boolean },
): ClusterRecord {
  refuseWhileMoving(record);
  if (options.version !== record.version) {
    throw new StoreError(
      'CONDITION_FAILED',
      `the cluster has changed since plan ${options.version} was created: review the current plan (${record.version})`,
    );
  }
  const { owners, moving } = planOf(record, rules);
  const next = { owners, acceptLoss: options.acceptLoss };
  // If no data has to move, the staged changes take effect immediately.
  return moving === 0
    ? finished({ ...record, next })
    : { ...withNextVersion(record), followsFile: false, next };
}

/** Restores the owners from before the change, and drops all staged changes. */
export function cancelled(record: ClusterRecord): ClusterRecord {
  const { next, ...rest } = record;
  if (next === undefined && record.members.every(({ wish }) => wish === undefined)) {
    throw badRequest('there is nothing to cancel');
  }
  return withMembers(rest, record.members.map(withoutWish));
}

/**
 * Forced recovery: removes permanently lost members when the survivors are not a majority. The survivors immediately own all partitions,
 * and writes that only the lost members stored are gone. The new version number is far higher than any that the lost members may have
 * chosen.
 */
export function withoutLost(
  record: ClusterRecord,
  lost: readonly NodeId[],
  replicationFactor: number,
): ClusterRecord {
  for (const id of lost) memberOf(record, id);
  const members = record.members.filter(({ id }) => !lost.includes(id)).map(withoutWish);
  const version = record.version + versionsAhead;
  const { length: partitions } = record.owners;
  const previous = createPlacement({
    epoch: record.version,
    replicationFactor,
    members,
    replicaIds: record.owners,
  });
  const table = computePlacement({ members, partitions, replicationFactor, epoch: version, previous });
  const owners = record.owners.map((_, partition) => table.replicaIds(partition));
  const { next: _, ...others } = record;
  return { ...others, version, followsFile: false, members, owners };
}

/** Completes the change, once the future owners have fetched all their data. They become the only owners. */
export function finished(record: ClusterRecord): ClusterRecord {
  const { next, ...rest } = record;
  if (next === undefined) throw new StoreError('INTERNAL', 'expected a membership change to be in progress');
  const isRemoved = ({ wish }: ClusterMember): boolean => wish?.go === 'remove';
  const members = record.members
    .filter((member) => !isRemoved(member))
    .map((member) => (isGoing(member) ? member : withWish(member)));
  // A member with no recorded disk id has never run in this cluster, so it has no data to hand over.
  const awaited = record.members
    .filter((member) => isRemoved(member) && member.disk !== '' && record.level >= levelFor.removedMembers)
    .map(withoutWish);
  const removed = [...(record.removed ?? []), ...awaited].slice(-limits.membersMax);
  return withMembers({ ...rest, owners: next.owners, ...(removed.length === 0 ? {} : { removed }) }, members);
}

/** Stops waiting for a removed member, because it has handed over its data or its grace period has expired. */
export function awaitedNoMore(record: ClusterRecord, id: NodeId): ClusterRecord {
  return withMembers(
    withRemoved(record, (member) => member.id !== id),
    record.members,
  );
}

/** Keeps only those entries of `removed` for which `isAwaited` is true. */
function withRemoved(record: ClusterRecord, isAwaited: (member: ClusterMember) => boolean): ClusterRecord {
  const { removed = [], ...rest } = record;
  const awaited = removed.filter(isAwaited);
  return awaited.length === 0 ? rest : { ...rest, removed: awaited };
}

/** Removes a leaving member once it owns no partitions and has handed over all its data. */
export function left(record: ClusterRecord, id: NodeId): ClusterRecord {
  if (!hasLeft(record, memberOf(record, id)))
    throw new StoreError('INTERNAL', `expected ${id} to have finished leaving`);
  return withMembers(
    record,
    record.members.filter((member) => member.id !== id),
  );
}

/** Whether a member that is leaving has given up all of its partitions. */
export function hasLeft({ owners, next }: ClusterRecord, member: ClusterMember): boolean {
  return isGoing(member) && next === undefined && ownedBy(owners, member.id) === 0;
}

/** Raises the compatibility level. All members must support it. */
export function risen(record: ClusterRecord, level: number): ClusterRecord {
  refuseWhileMoving(record);
  return level <= record.level ? record : { ...withNextVersion(record), level };
}

/** Whether the compatibility level supports a cluster id, but the cluster has none yet. */
export function lacksId({ id, level }: ClusterRecord): boolean {
  return id === undefined && level >= levelFor.clusterIds;
}

/** Updates the cluster-wide settings. Settings that are absent from `settings` keep their values. */
export function withSettings(record: ClusterRecord, settings: SharedSettings): ClusterRecord {
  refuseWhileMoving(record);
  if (record.level < levelFor.sharedSettings) {
    const message =
      'settings can be changed once all members run this version and the upgrade has finished: run "mini-dynamo members" ' +
      'to see what the upgrade is waiting for';
    throw new StoreError('BAD_REQUEST', message, { retryable: true });
  }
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
  refuseWhileMoving(record);
  if (record.level < levelFor.regions) {
    const message =
      'adding regions requires a higher compatibility level: run "mini-dynamo members" to see what the upgrade is waiting for';
    throw new StoreError('BAD_REQUEST', message, { retryable: true });
  }
  const { regions: _, lastRegions: _last, ...others } = record;
  return {
    ...withNextVersion(others),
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
export function givenUp(record: ClusterRecord, by: string): ClusterRecord {
  const { regions } = record;
  if (regions === undefined) return record;
  return { ...withNextVersion(record), regions: { ...regions, givenUpBy: by } };
}

/**
 * Adds to `formerNodes` the members that are in `before` but no longer in `record`. Other regions may still send back data that these
 * members wrote, and this region must recognise that data as its own.
 */
export function withFormerNodes(before: ClusterRecord, record: ClusterRecord): ClusterRecord {
  const { regions } = record;
  if (regions?.homes?.some(({ home }) => home === regions.here) !== true) return record;
  const present = new Set(knownIn(record));
  const gone = knownIn(before).filter((id) => !present.has(id));
  if (gone.length === 0) return record;
  const formerNodes = [...new Set([...(regions.formerNodes ?? []), ...gone])].slice(-formerNodesMax);
  return { ...record, regions: { ...regions, formerNodes } };
}

/** Returns the ids of all members, including removed members that may still return. */
export function knownIn({ members, removed = [] }: ClusterRecord): readonly NodeId[] {
  return [...members, ...removed].map(({ id }) => id);
}

/** Increments the version and changes nothing else. A new version is needed, for example, to record replaced disks. */
export function withNextVersion(record: ClusterRecord): ClusterRecord {
  return { ...record, version: record.version + 1 };
}

/** Records the members' current disk ids, where known. A record that is still derived from the nodes file has no disk ids. */
export function withDisks(record: ClusterRecord, diskOf: (id: NodeId) => string | undefined): ClusterRecord {
  if (record.followsFile) return record;
  const members = record.members.map((member) => ({ ...member, disk: diskOf(member.id) ?? member.disk }));
  return { ...record, members };
}

export function isGoing({ wish }: Pick<ClusterMember, 'wish'>): boolean {
  return wish?.go !== undefined || wish?.replacedBy !== undefined;
}

export function ownedBy(owners: Owners, id: NodeId): number {
  return owners.reduce((sum, owning) => sum + Number(owning.includes(id)), 0);
}

function planned(record: ClusterRecord, owners: Owners, rules: WriteRules): Plan {
  const rows = record.members.map(({ id }) => ({
    id,
    owns: ownedBy(record.owners, id),
    willOwn: ownedBy(owners, id),
  }));
  const moving = owners.reduce(
    (sum, after, partition) =>
      sum + after.filter((owner) => !record.owners[partition]?.includes(owner)).length,
    0,
  );
  // `moving` can be 0 even though the owners change, since a partition that only loses owners needs no data transfer.
  const copies = owners.reduce((sum, owning) => sum + owning.length, 0);
  const { version } = record;
  return { version, owners, moving, copies, members: rows, endangered: endangered(record, owners, rules) };
}

function withMembers(record: ClusterRecord, members: readonly ClusterMember[]): ClusterRecord {
  return { ...record, version: record.version + 1, followsFile: false, members };
}

function withPlaceOf(member: ClusterMember, joining: readonly ClusterMember[]): ClusterMember {
  const { address, clients } = joining.find(({ id }) => id === member.id) ?? member;
  const isThere = address === member.address && clients === member.clients;
  return isThere ? member : { ...member, address, clients };
}

function withoutWish(member: ClusterMember): ClusterMember {
  const { wish, ...rest } = member;
  return wish === undefined ? member : rest;
}

function withWish({ wish, ...member }: ClusterMember): ClusterMember {
  return { ...member, weight: wish?.weight ?? member.weight, zone: wish?.zone ?? member.zone };
}

function memberOf({ members }: ClusterRecord, id: NodeId): ClusterMember {
  const member = members.find((each) => each.id === id);
  if (member !== undefined) return member;
  throw new StoreError(
    'UNKNOWN_NODE',
    `${id} is not a member (${members.map((each) => each.id).join(', ')})`,
  );
}

function refuseWhileMoving({ next }: ClusterRecord): void {
  if (next === undefined) return;
  throw new StoreError(
    'CONDITION_FAILED',
    'a membership change is still moving partitions: wait until it is done, or cancel it',
    { retryable: true },
  );
}
