/**
 * Keeps this node's list of dropped nodes (`core/ring/dropped-nodes.ts`) in `cluster.json`, and checks this node's disk before it joins
 * members that have run without it, or without one of its peers.
 *
 * A node whose disk fails the check (`unmergeable-writes.ts`) stays apart, with its data untouched. A node that passes gives up its
 * authority, because it has missed writes. Like a change of lineage, this happens between two incarnations, so that the store can't gain a
 * write after the check, and no connection to the dropped side outlives it.
 */

import type { NodeConfig, NodeId } from '../../../core/config.ts';
import { errorMessageOf } from '../../../core/errors.ts';
import {
  applyEdit,
  findUnknownDrops,
  formatHashes,
  formatPartitionSet,
  hasMissedReturn,
  isAway,
  mergeDroppedNodes,
  unitePartitionSets,
  type DroppedNode,
} from '../../../core/ring/dropped-nodes.ts';
import { latestLevel } from '../../../core/ring/cluster-level.ts';
import { countCopies, type ClusterRecord } from '../../../core/ring/cluster-record.ts';
import { logEntriesMax } from '../../../core/ring/incarnation.ts';
import type { LineageReport } from '../../../core/ring/lineage.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Observer } from '../../../ports/observer.ts';
import type { MemberIntroduction } from '../../../ports/transport.ts';
import type { ClusterFile, ClusterState } from '../../../storage/node-files/cluster-file.ts';
import type { Store } from '../../../storage/store.ts';
import type { IncarnationStore } from './incarnation-check.ts';
import { LowerWWrites } from './lower-w-writes.ts';
import {
  discardStaleVersions,
  findUpdatedPartitions,
  planRejoin,
  type RemainingSide,
} from './unmergeable-writes.ts';

export interface DroppedNodeGuardOptions {
  readonly config: Pick<NodeConfig, 'id' | 'members' | 'partitions' | 'quorum' | 'antiEntropy' | 'timing'>;
  readonly clusterFile: ClusterFile;
  readonly store: Store;
  readonly knownPeers: Pick<IncarnationStore, 'get'>;
  readonly clock: Clock;
  readonly observer: Observer;
  /** Stops the node, runs `change`, and starts the next incarnation. Never rejects: the process exits instead. */
  readonly restart: (change: () => Promise<void>) => Promise<void>;
  /** The latest introduction of each member, whether or not it was admitted. */
  readonly introductions: ReadonlyMap<NodeId, MemberIntroduction>;
  readonly ownIncarnation: () => number;
  readonly peerIds: () => readonly NodeId[];
  /** The replicas of each partition. */
  readonly owners: () => ClusterRecord['owners'];
  readonly groupsChecksum: () => number;
}

/** What the members that have run without this side have reported, and their lists. */
interface Evidence {
  readonly side: RemainingSide;
  readonly entries: readonly DroppedNode[];
}

/** What the members had reported when this node's disk passed the check. */
interface PassedCheck {
  readonly memberIds: readonly NodeId[];
  readonly floorMs: number;
  /** The union of their `PartitionReport.updated`. */
  readonly updated: string | undefined;
}

const runbook = 'docs/operations/diverged-nodes.md#when-dropped-nodes-return';
/** Members that refuse each other repeat their handshake within this time, even if only a probe gets through. */
const introductionAgeMsMax = 7_000;

/** Saves what an edit of the nodes file means for the list. Must run before the node serves, and rejects with a disk error. */
export async function recordEdit(
  options: Pick<DroppedNodeGuardOptions, 'config' | 'clusterFile' | 'store' | 'clock'>,
  dropped: readonly Pick<DroppedNode, 'id' | 'incarnation'>[],
): Promise<void> {
  const { config, clusterFile, store, clock } = options;
  const { state } = clusterFile;
  if (state === undefined || state.record !== undefined) return;
  if (dropped.length === 0 && state.dropped === undefined) return;
  const { floorMinMs, floorMaxMs } = store.status();
  const hashes = formatHashes(config.partitions, (partition) => store.partitionHash(partition));
  const nowMs = clock.wallNow();
  const entries = applyEdit(state.dropped ?? [], {
    memberIds: config.members.map(({ id }) => id),
    dropped,
    // compat(0.5.0): that release does not save its write quorum.
    formerW: (state.lowerWUpToMs ?? 0) > floorMinMs ? 1 : (state.w ?? 1),
    formerMachines: new Map(state.machines),
    nowMs,
    floorMinMs,
    floorMaxMs,
    data: { hashes, authoritative: formatAuthority(options) ?? '', atMs: nowMs },
  });
  await clusterFile.update((current) => ({ ...current, dropped: entries }));
}

/** The value of `ClusterState.machines`, which a later edit of the nodes file needs. */
export function listWorkerMachines(
  record: ClusterRecord,
  replicationFactor: number,
): ClusterState['machines'] {
  const ids = record.members.map(({ id }) => id);
  if (
    !record.followsFile ||
    countCopies({ ...record, level: latestLevel }, ids, replicationFactor) === ids.length
  )
    return undefined;
  return record.members.map(({ id, node = id }) => [id, node]);
}

export class DroppedNodeGuard {
  readonly lowerWWrites: LowerWWrites;
  readonly #options: DroppedNodeGuardOptions;
  readonly #floorsHeldUntilMs: number;
  /** The list when this process started. It still has the `atDrop` of the nodes that have come back since. */
  readonly #entriesAtStart: readonly DroppedNode[];
  #entries: readonly DroppedNode[];
  /** The `RemainingSide` against which the last check failed, as JSON. The check is repeated only once that changes. */
  #failedAgainst: string | undefined;
  /** Set until one of its members has connected. Until then, a second edit drops the same incarnations, and looks like the first. */
  #unconfirmedCheck: PassedCheck | undefined;
  /** See `PartitionReport.updated`. */
  #updated: string | undefined;
  /** When each member last introduced itself, in monotonic ms, unless it has connected since. */
  readonly #introducedAtMs = new Map<NodeId, number>();
  #isUp: (id: NodeId) => boolean = () => false;
  #isChecking = false;
  #hasLoggedFailure = false;
  #pendingSave: Promise<void> | undefined;

  constructor(options: DroppedNodeGuardOptions) {
    const { config, clusterFile, store, clock } = options;
    this.#options = options;
    this.lowerWWrites = new LowerWWrites(options);
    this.#entries = this.#entriesAtStart = clusterFile.state?.dropped ?? [];
    const { floorMaxMs } = store.status();
    const isEditRecent = this.#entries.some(
      ({ id, hasOnlyCopies, floorAtDropMs }) =>
        hasOnlyCopies && floorMaxMs <= floorAtDropMs && !config.members.some((member) => member.id === id),
    );
    this.#floorsHeldUntilMs = isEditRecent ? clock.monotonicNow() + config.timing.floorLagMs : 0;
  }

  /** Must be called, and its result awaited, before the node first connects. Rejects with a disk error. */
  async start(): Promise<void> {
    const { config } = this.#options;
    const away = this.#entries.filter(({ status }) => status === 'dropped');
    if (away.length === 0) this.#updated = '';
    if (!config.members.some(({ id }) => isAway(id, away))) return;
    // An earlier update had a quorum of the former node list, so every later update on the dropped side has seen it.
    // compat(0.6.0): that release does not save the time of its own edit, and `droppedAtMs` may be that of a peer's later one.
    const editMs = Math.min(
      ...away.flatMap(({ droppedAtMs, atDrop }) => [droppedAtMs, atDrop ? (atDrop.atMs ?? 0) : Infinity]),
    );
    const updated = await findUpdatedPartitions(this.#options, editMs - config.timing.clockSkewMsMax);
    this.#updated = formatPartitionSet(config.partitions, updated);
  }

  /** Called for each incarnation, before it connects. */
  watchPeers(isUp: (id: NodeId) => boolean): void {
    this.#isUp = isUp;
  }

  onIntroduced(peerId: NodeId): void {
    this.#introducedAtMs.set(peerId, this.#options.clock.monotonicNow());
  }

  /** How much longer this node must not raise a floor. An edit that is undone by then loses no plain write, so the sides can merge. */
  get floorHoldMs(): number {
    return Math.max(0, this.#floorsHeldUntilMs - this.#options.clock.monotonicNow());
  }

  /** Resolves once the list is durable; undefined if it already is. Never rejects. */
  get pendingSave(): Promise<void> | undefined {
    return this.#pendingSave;
  }

  /** The entries that a backup keeps. Those of returned nodes are left out, since their incarnations start again after a restore. */
  get awayNodes(): readonly DroppedNode[] | undefined {
    const away = this.#reportedEntries.filter(({ status }) => status === 'dropped');
    return away.length === 0 ? undefined : away;
  }

  reportTo(peerId: NodeId | undefined): Pick<LineageReport, 'dropped' | 'partitions'> {
    if (this.#entries.length === 0) return {};
    const dropped = this.#reportedEntries;
    const returning = this.#listReturning();
    const entry =
      returning.find(({ id }) => id === peerId) ??
      returning.findLast(({ status }) => status === 'dropped') ??
      returning.at(-1);
    if (entry === undefined) return { dropped };
    const partitions = {
      atDrop: entry.atDrop ?? this.#entriesAtStart.find((initial) => isSameDrop(initial, entry))?.atDrop,
      authoritative: formatAuthority(this.#options),
      updated: this.#updated,
    };
    return { dropped, partitions };
  }

  /** Returns the reason to refuse a member that was just introduced, or undefined to admit it. */
  check(peerId: NodeId): string | undefined {
    const { config, introductions } = this.#options;
    const report = introductions.get(peerId)?.report;
    // compat(0.5.0): that release can't check its disk.
    if (report === undefined) return this.#abandonDiscard();
    const reported = report.dropped ?? [];
    if (this.#isChecking || this.#mustCheckFor(peerId)) {
      if (!this.#isChecking) this.#startCheck();
      return this.#explain({ dropped: config.id, remaining: peerId });
    }
    // The peer would refuse this node anyway, but must not start to rebuild its disk before it has seen this node's report.
    if (
      isAway(peerId, findUnknownDrops({ known: reported, reported: this.#entries })) ||
      hasMissedReturn(peerId, { dropped: reported, remaining: this.#reportedEntries }, config.timing)
    )
      return this.#explain({ dropped: peerId, remaining: config.id });
    this.#update(mergeDroppedNodes({ known: this.#entries, reported }));
    if (this.#hasReplacedDisk(peerId, this.#entries)) this.#recordLostCopies();
    if (this.#hasReplacedDisk(peerId, [])) this.#recordMissingCopies();
    // This node will get the peer's updates, and may pass them on. A peer that is still away has none from the remaining side.
    const relayed = reported.filter(({ id, status }) => id !== peerId || status === 'back');
    if (this.#listReturning().some((entry) => relayed.some((other) => isSameDrop(entry, other))))
      this.#updated = unitePartitionSets(this.#updated, report.partitions?.updated);
    return this.#abandonDiscard();
  }

  /** Records that a dropped node is back, which may be this one. A connection between two nodes of the dropped side does not bring either back. */
  onConnected(peerId: NodeId): void {
    const { config, introductions, knownPeers, ownIncarnation } = this.#options;
    const reported = introductions.get(peerId)?.report?.dropped ?? [];
    this.#introducedAtMs.delete(peerId);
    const hasRunWithoutPeer = this.#findOwnEdit(peerId) !== undefined;
    if (isAway(config.id, this.#entries) && isAway(peerId, reported) && !hasRunWithoutPeer) return;
    if (this.#unconfirmedCheck?.memberIds.includes(peerId) === true) this.#unconfirmedCheck = undefined;
    this.#update(
      this.#entries.map((entry): DroppedNode => {
        if (entry.status !== 'dropped' || (entry.id !== peerId && entry.id !== config.id)) return entry;
        const backAs = entry.id === peerId ? (knownPeers.get(peerId)?.incarnation ?? 0) : ownIncarnation();
        // Its disk has passed the check. So neither it nor a node that got data from it holds the sole copy of an earlier write.
        return { ...entry, status: 'back', backAs, hasOnlyCopies: false, atDrop: undefined };
      }),
    );
  }

  /** The nodes whose drop the peer reports, and whose data this node may have. */
  listDroppedBy(peerId: NodeId): readonly NodeId[] {
    return this.#findOwnDrops(peerId).map(({ id }) => id);
  }

  /** True if the peer has run without this side, and this node's disk has failed the check. */
  isApartFrom(peerId: NodeId): boolean {
    return this.#failedAgainst !== undefined && this.#mustCheckFor(peerId);
  }

  /**
   * The check before an interrupted discard does not cover data that arrives later. So this node connects to no peer while a member may
   * still call for a new check, and then forgets the discard. Returns the reason to refuse a peer until then.
   */
  #abandonDiscard(): string | undefined {
    const { config, clusterFile, introductions, peerIds } = this.#options;
    if (clusterFile.state?.discarding === undefined) return undefined;
    const silentIds = peerIds().filter((id) => !introductions.has(id));
    if (silentIds.length > 0)
      return `${config.id} was stopped while it discarded its old data, and waits for ${silentIds.join(', ')}. See ${runbook}`;
    this.#save((state) => ({ ...state, discarding: undefined }));
    return undefined;
  }

  /**
   * The entries of the members that are away, or have come back since this process started. Other nodes of the dropped side may still have
   * to check their disks then.
   */
  #listReturning(): readonly DroppedNode[] {
    const { config, peerIds } = this.#options;
    const settled = this.#entriesAtStart.filter(({ status }) => status === 'back');
    return this.#entries.filter((entry) => {
      const isPeer = peerIds().includes(entry.id);
      if (entry.status !== 'back') return entry.status === 'dropped' && isPeer;
      return (isPeer || entry.id === config.id) && !settled.some((other) => isSameDrop(entry, other));
    });
  }

  /** The list as the peers get it, with this node's present floor. */
  get #reportedEntries(): readonly DroppedNode[] {
    const { store } = this.#options;
    return this.#entries
      .filter(({ status }) => status !== 'undone')
      .map((entry) => ({
        ...entry,
        floorMs: Math.max(entry.floorMs, store.status().floorMaxMs),
        atDrop: undefined,
      }));
  }

  /** The entry of a peer that this node's own nodes file has dropped, and that is not back. */
  #findOwnEdit(peerId: NodeId): DroppedNode | undefined {
    return this.#entries.find(
      ({ id, status, atDrop }) => id === peerId && status === 'dropped' && atDrop !== undefined,
    );
  }

  #mustCheckFor(peerId: NodeId): boolean {
    return this.#findOwnDrops(peerId).length > 0;
  }

  /** The drops that the peer reports and that are new to this node: of this node itself, or of a node that it may have got data from. */
  #findOwnDrops(peerId: NodeId): readonly DroppedNode[] {
    const { config, introductions, knownPeers } = this.#options;
    // compat(0.5.0): that release passes on the data of the remaining members without their list, so a check would blame this disk for it.
    if ([...introductions.values()].some(({ report }) => report === undefined)) return [];
    const reported = introductions.get(peerId)?.report?.dropped ?? [];
    const lists = { dropped: this.#reportedEntries, remaining: reported };
    const hasMovedOn = this.#hasMovedOn(peerId) || hasMissedReturn(config.id, lists, config.timing);
    const drops = hasMovedOn ? reported : findUnknownDrops({ known: this.#entries, reported });
    return drops.filter(({ id, status, backAs }) => {
      if (id === config.id) return status === 'dropped';
      const known = knownPeers.get(id);
      const isMarkedRemoved = known?.log.entries === logEntriesMax;
      return known !== undefined && !isMarkedRemoved && (status === 'dropped' || known.incarnation < backAs);
    });
  }

  /** True if a member has another disk than this node last saw, unless it has been away since then. */
  #hasReplacedDisk(id: NodeId, entries: readonly DroppedNode[]): boolean {
    const [member, known] = [this.#options.introductions.get(id), this.#options.knownPeers.get(id)];
    if (member === undefined || known === undefined) return false;
    // The entry of an undone edit stays in the list for good, so it must not exempt its member.
    const wasAway =
      isAway(id, entries) || entries.some((entry) => entry.id === id && known.incarnation < entry.backAs);
    return !wasAway && member.log.generation !== known.log.generation;
  }

  /** A lost disk may have had the only other copy of a dropped node's write, unless the floor has passed the edit. */
  #recordLostCopies(): void {
    const { floorMinMs } = this.#options.store.status();
    this.#update(
      this.#entries.map((entry) =>
        entry.status === 'dropped' && entry.droppedAtMs >= floorMinMs
          ? { ...entry, hasOnlyCopies: true }
          : entry,
      ),
    );
  }

  /** A lost disk leaves the earlier writes with fewer than W copies until the floor has passed them, which matters to a later edit. */
  #recordMissingCopies(): void {
    const { config, clock } = this.#options;
    const boundMs = clock.wallNow() + config.timing.clockSkewMsMax;
    this.#save((state) => ({ ...state, lowerWUpToMs: Math.max(state.lowerWUpToMs ?? 0, boundMs) }));
  }

  /** True if the peer reports a floor or atomic updates that the unconfirmed check has not seen. */
  #hasMovedOn(peerId: NodeId): boolean {
    const passed = this.#unconfirmedCheck;
    if (passed === undefined) return false;
    const { dropped = [], partitions } = this.#options.introductions.get(peerId)?.report ?? {};
    return (
      dropped.some(({ floorMs }) => floorMs > passed.floorMs) ||
      unitePartitionSets(passed.updated, partitions?.updated ?? '') !== passed.updated
    );
  }

  /** Adds to an earlier unconfirmed check, so that no report calls for more than one check. */
  #recordPassedCheck({ side, entries }: Evidence): void {
    const { config, store } = this.#options;
    const earlier = this.#unconfirmedCheck;
    const floorsMs = entries.map(({ floorMs }) => floorMs);
    this.#unconfirmedCheck = {
      memberIds: [...(earlier?.memberIds ?? []), ...side.reports.map(({ id }) => id)],
      floorMs: Math.max(earlier?.floorMs ?? 0, store.status().floorMaxMs, ...floorsMs),
      updated: side.reports.reduce<string | undefined>(
        (union, { updated = '' }) => unitePartitionSets(union, updated),
        earlier?.updated ?? formatPartitionSet(config.partitions, new Set()),
      ),
    };
  }

  /** True if every member is up, and none has lost the disk on which it may have had the other copies. */
  #areMembersIntact(entries: readonly DroppedNode[]): boolean {
    const { introductions, peerIds } = this.#options;
    return peerIds().every((id) => {
      if (isAway(id, entries)) return true;
      const member = introductions.get(id);
      if (member === undefined || !this.#isInReach(id)) return false;
      return !this.#hasReplacedDisk(id, entries) || member.report?.partitions?.authoritative !== undefined;
    });
  }

  /** A member that is out of reach may have run with an edited file since its introduction, and have made updates that no report shows. */
  #isInReach(id: NodeId): boolean {
    const ageMs = this.#options.clock.monotonicNow() - (this.#introducedAtMs.get(id) ?? -Infinity);
    return this.#isUp(id) || ageMs <= introductionAgeMsMax;
  }

  #collectEvidence(): Evidence {
    const { clusterFile, introductions, knownPeers, peerIds, groupsChecksum } = this.#options;
    const members = [...introductions.values()].filter(({ id }) => this.#mustCheckFor(id));
    const reports = members.flatMap(({ report }) => report ?? []);
    const drops = members.flatMap(({ id }) => this.#findOwnDrops(id));
    const entries = reports.flatMap(({ dropped = [] }) => dropped);
    const ownEdits = members.flatMap(({ id }) => this.#findOwnEdit(id) ?? []);
    const hasLowerW = this.lowerWWrites.boundMs !== undefined;
    const hasLostDisk = peerIds().some((id) => this.#hasReplacedDisk(id, entries));
    const side = {
      isIntact: this.#areMembersIntact(entries),
      completeUpToMs: Math.min(
        ...drops.map((drop) => (hasLostDisk || drop.hasOnlyCopies || hasLowerW ? 0 : drop.droppedAtMs)),
      ),
      interrupted: clusterFile.state?.discarding,
      floorMs: Math.max(...drops.map(({ floorMs }) => floorMs)),
      floorAtDropMs: Math.min(...drops.map(({ floorAtDropMs }) => floorAtDropMs)),
      hasOtherGroups: reports.some((report) => ![0, groupsChecksum()].includes(report.groupsChecksum)),
      ownFloorAtDropMs:
        ownEdits.length === 0 ? undefined : Math.min(...ownEdits.map((edit) => edit.floorAtDropMs)),
      reports: members.map(({ id, report }) => ({ ...report?.partitions, id })),
      silentIds: peerIds().filter(
        (id) => !introductions.has(id) && knownPeers.get(id) !== undefined && !isAway(id, entries),
      ),
    };
    return { side, entries };
  }

  #startCheck(): void {
    const evidence = this.#collectEvidence();
    if (JSON.stringify(evidence.side) === this.#failedAgainst) return this.#logFailure(evidence);
    this.#isChecking = true;
    void this.#rejoin(evidence)
      .catch((error: unknown) =>
        this.#options.observer.log('warn', 'dropped-node.check-failed', errorMessageOf(error)),
      )
      .finally(() => (this.#isChecking = false));
  }

  async #rejoin({ side, entries }: Evidence): Promise<void> {
    const { config, clusterFile, restart, observer } = this.#options;
    // The first check spares the clients a restart. Only the second is sure to see every write.
    if ((await this.#checkDisk(side)) === undefined) return;
    await restart(async () => {
      const stalePartitions = await this.#checkDisk(side);
      if (stalePartitions === undefined) return;
      const discarding = { partitions: stalePartitions, upToMs: side.floorMs };
      await clusterFile.update((state) => ({ ...state, vouched: new Set(), discarding }));
      await discardStaleVersions(this.#options, discarding);
      await clusterFile.update((state) => ({ ...state, discarding: undefined }));
      // Another node whose return the members have missed must pass a check of its own, so it counts as dropped again.
      const lists = { dropped: this.#reportedEntries, remaining: entries };
      const known = this.#entries.filter(
        ({ id }) => id === config.id || !hasMissedReturn(id, lists, config.timing),
      );
      this.#update(
        mergeDroppedNodes({ known, reported: entries }).map((entry) =>
          entry.id === config.id ? { ...entry, floorMs: Math.max(entry.floorMs, side.floorMs) } : entry,
        ),
      );
      this.#recordPassedCheck({ side, entries });
      // Another node may pass its check on this node's report alone.
      for (const { updated = '' } of side.reports) this.#updated = unitePartitionSets(this.#updated, updated);
      const message = `the disk has passed the check for a dropped node. It has discarded its old data in ${stalePartitions.length} partitions, and will resync`;
      observer.log('info', 'dropped-node.rejoining', message);
    });
  }

  async #checkDisk(side: RemainingSide): Promise<readonly number[] | undefined> {
    const stalePartitions = await planRejoin(this.#options, side, this.#options.owners());
    this.#failedAgainst = stalePartitions === undefined ? JSON.stringify(side) : undefined;
    return stalePartitions;
  }

  /** Waits for all members, since the report of any of them may let the check pass. */
  #logFailure({ entries }: Evidence): void {
    const { config, introductions, peerIds, observer } = this.#options;
    if (this.#hasLoggedFailure) return;
    if (!peerIds().every((id) => this.#isInReach(id) || isAway(id, entries))) return;
    const remaining = peerIds().filter((id) => this.#mustCheckFor(id));
    // A member that still runs with the edited file has yet to report its partitions.
    const isStillEdited = (id: NodeId): boolean => {
      const { partitions, dropped = [] } = introductions.get(id)?.report ?? {};
      return (
        partitions === undefined &&
        dropped.some(
          (entry) => entry.status === 'dropped' && config.members.some((member) => member.id === entry.id),
        )
      );
    };
    if (remaining.some(isStillEdited)) return;
    this.#hasLoggedFailure = true;
    const message = `the nodes file of ${remaining.join(', ')} has dropped nodes, and ${config.id} has data from that side. A merge could lose writes, so the two sides stay apart and keep their data. See ${runbook}`;
    observer.log('error', 'dropped-node.diverged', message);
  }

  #explain({ dropped, remaining }: { readonly dropped: NodeId; readonly remaining: NodeId }): string {
    return `${remaining} has run with a nodes file that dropped ${dropped} or its peers. The two connect once ${dropped} has found that a merge loses no write, which may need all members to be up. See ${runbook}`;
  }

  /** Changes the list now, and saves it in the background. As with known peers, a full disk must not isolate the node. */
  #update(entries: readonly DroppedNode[]): void {
    const { config } = this.#options;
    const isUnchanged = JSON.stringify(entries) === JSON.stringify(this.#entries);
    this.#entries = entries;
    // Until a remaining member has seen this node again, it may run on without it. So a restart must repeat the check.
    if (isUnchanged || isAway(config.id, entries)) return;
    this.#save((state) => ({ ...state, dropped: entries }));
  }

  #save(transform: (state: ClusterState) => ClusterState): void {
    const { clusterFile, observer } = this.#options;
    const save: Promise<void> = clusterFile
      .update(transform)
      .catch((error: unknown) =>
        observer.log('warn', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`),
      )
      .finally(() => {
        if (this.#pendingSave === save) this.#pendingSave = undefined;
      });
    this.#pendingSave = save;
  }
}

function isSameDrop(left: DroppedNode, right: DroppedNode): boolean {
  return left.id === right.id && left.incarnation === right.incarnation;
}

/** The partitions for which this node is authoritative, as far as it has saved that; undefined while it rebuilds its disk. */
function formatAuthority({
  config,
  clusterFile,
  store,
}: Pick<DroppedNodeGuardOptions, 'config' | 'clusterFile' | 'store'>): string | undefined {
  const vouched = store.status().lossReason === false ? clusterFile.state?.vouched : undefined;
  return vouched && formatPartitionSet(config.partitions, vouched);
}
