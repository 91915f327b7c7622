/**
 * Keeps this node's lineage (`core/ring/lineage.ts`) in `cluster.json`, and carries out the verdicts on the members that it meets.
 *
 * A change that takes authority away, or gives it back, is made between two incarnations of the node. No request or connection is open
 * then, so the store can't gain a write between its check and the change.
 */

import type { NodeConfig, NodeId } from '../../../core/config.ts';
import { crc32 } from '../../../core/bytes/crc32.ts';
import { errorMessageOf } from '../../../core/errors.ts';
import { firstLevel } from '../../../core/ring/cluster-level.ts';
import { initialVersion, type ClusterRecord } from '../../../core/ring/cluster-record.ts';
import {
  isSameLineage,
  isYounger,
  judgeLineage,
  type Lineage,
  type LineageReport,
} from '../../../core/ring/lineage.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Observer } from '../../../ports/observer.ts';
import type { LineageAdmission, MemberIntroduction } from '../../../ports/transport.ts';
import type { ClusterFile, ClusterState } from '../../../storage/node-files/cluster-file.ts';
import type { UnmergedFounders } from '../../../storage/node-files/unmerged-founders.ts';
import type { Store } from '../../../storage/store.ts';
import { DroppedNodeGuard } from './dropped-node-guard.ts';
import type { IncarnationStore } from './incarnation-check.ts';
import { hasUnmergeableWrite } from './unmergeable-writes.ts';
import { UnmergedScripts } from './unmerged-scripts.ts';

export interface LineageGuardOptions {
  readonly config: Pick<
    NodeConfig,
    'id' | 'members' | 'partitions' | 'groups' | 'quorum' | 'antiEntropy' | 'upgrade' | 'timing'
  >;
  readonly clusterFile: ClusterFile;
  readonly store: Store;
  readonly knownPeers: Pick<IncarnationStore, 'get'>;
  readonly unmergedFounders: Pick<UnmergedFounders, 'has' | 'add'>;
  readonly ownIncarnation: () => number;
  readonly clock: Clock;
  readonly observer: Observer;
  /** Stops the node, runs `change`, and starts the next incarnation. Never rejects: the process exits instead. */
  readonly restart: (change: () => Promise<void>) => Promise<void>;
}

/**
 * Why a member's data is kept apart from this node's: the member's is `older`, stems from a `newer` founding, or from a cluster that has
 * `shrunk` by dropping this side from its nodes file.
 */
export type Divergence = 'older' | 'newer' | 'shrunk';

/** A member's report, with a lineage even if its disk has none. */
type PeerReport = LineageReport & { readonly lineage: Lineage };

const runbook = 'docs/operations/diverged-nodes.md#new-nodes-started-first';
const promisesPerPage = 1_000;

export class LineageGuard implements LineageAdmission {
  /** Decides on the members that the lineage admits. */
  readonly droppedNodes: DroppedNodeGuard;
  readonly scripts: UnmergedScripts;
  readonly #options: LineageGuardOptions;
  #lineage: Lineage | undefined;
  #hasJoined: boolean;
  #peerIds: readonly NodeId[] = [];
  #owners: ClusterRecord['owners'] = [];
  #groupsChecksum = 0;
  /** Undefined until the cluster record has an id. */
  #hasRegions: boolean | undefined;
  /** The latest introduction of each member, whether or not it was admitted. */
  readonly #introductions = new Map<NodeId, MemberIntroduction>();
  /** The admitted members of this lineage, each with a founder that it has named. */
  readonly #admittedPeers = new Map<NodeId, string>();
  readonly #earlierReleaseIds = new Set<NodeId>();
  readonly #loggedPeers = new Set<NodeId>();
  #pendingSave: Promise<void> | undefined;
  #isChanging = false;
  #isRequestingMerge = false;

  constructor(options: LineageGuardOptions) {
    this.#options = options;
    this.#lineage = options.clusterFile.state?.lineage;
    this.#hasJoined = options.clusterFile.state?.hasJoined === true;
    this.scripts = new UnmergedScripts(options);
    this.droppedNodes = new DroppedNodeGuard({
      ...options,
      introductions: this.#introductions,
      peerIds: () => this.#peerIds,
      owners: () => this.#owners,
      groupsChecksum: () => this.#groupsChecksum,
    });
  }

  /** The lineage, as long as a member with older data may still arrive. */
  get provisional(): Lineage | undefined {
    return this.#lineage?.phase === 'established' ? undefined : this.#lineage;
  }

  reportTo(peerId: NodeId | undefined): LineageReport {
    // A large cluster's list may have no room for a new founder, who must still recognise the lineage as its own.
    const [own, shared] = [this.#lineage, peerId && this.#admittedPeers.get(peerId)];
    const isOmitted = own !== undefined && shared !== undefined && !own.founders.includes(shared);
    const lineage = isOmitted ? { ...own, founders: [...own.founders, shared] } : own;
    // A node that has joined represents the older side even before it has that side's cluster record.
    const hasRegions =
      this.#hasRegions ?? (this.#hasJoined && [...this.#introductions.values()].some(mayHaveRegions));
    return {
      lineage,
      floorMs: hasRegions ? Number.MAX_SAFE_INTEGER : this.#options.store.status().floorMaxMs,
      hasRegions,
      groupsChecksum: this.#groupsChecksum,
      mergeRequestMs: this.#isRequestingMerge ? this.#options.clock.wallNow() : undefined,
      hasRecordedMerge: peerId !== undefined && this.#options.unmergedFounders.has(peerId),
      ...this.droppedNodes.reportTo(peerId),
    };
  }

  get isFenced(): boolean {
    return this.#lineage?.phase === 'fenced';
  }

  /** True if this node has taken its lineage from a peer. It then knows that the cluster is not new. */
  get hasJoined(): boolean {
    return this.#hasJoined;
  }

  /** A live view of the members whose latest handshake had no report, which means that they run a release before 0.6.0. */
  get earlierReleaseIds(): ReadonlySet<NodeId> {
    return this.#earlierReleaseIds;
  }

  get pendingSave(): Promise<void> | undefined {
    const listSave = this.droppedNodes.pendingSave;
    return listSave?.then(() => this.#pendingSave) ?? this.#pendingSave;
  }

  applyRecord({ id, version, members, owners, settings, regions }: ClusterRecord): void {
    const { config } = this.#options;
    this.#owners = owners;
    this.#hasRegions = id === undefined ? undefined : (regions?.others.length ?? 0) > 0;
    this.#peerIds = members.map((member) => member.id).filter((peer) => peer !== config.id);
    // Until a new cluster has enabled the groups of its nodes file, it accepts no write to them.
    const groups =
      version === initialVersion && config.upgrade !== 'manual' ? config.groups : settings?.groups;
    this.#groupsChecksum = crc32(new TextEncoder().encode(groups?.toSorted().join('\n') ?? ''));
    const haveAllMet = id !== undefined || this.#peerIds.length === 0;
    if (this.#lineage !== undefined && haveAllMet) this.#update({ ...this.#lineage, phase: 'established' });
  }

  /** Must be called, and its result awaited, before the node becomes authoritative for a partition. */
  markFounded(): Promise<void> | undefined {
    if (this.#lineage !== undefined) this.#update(this.#asFounded(this.#lineage));
    return this.#pendingSave;
  }

  /** True if this node is founding the cluster with the peer, which must then have started on an empty disk too. */
  isCofounder(peerId: NodeId): boolean {
    return !this.#hasJoined && this.#lineage?.phase !== 'established' && this.#admittedPeers.has(peerId);
  }

  introduce(member: MemberIntroduction): void {
    const { unmergedFounders, observer } = this.#options;
    this.#introductions.set(member.id, member);
    this.droppedNodes.onIntroduced(member.id);
    if (member.report === undefined) this.#earlierReleaseIds.add(member.id);
    else this.#earlierReleaseIds.delete(member.id);
    const requestMs = member.report?.mergeRequestMs;
    // If the save fails, the founder's next handshake repeats the request.
    if (requestMs !== undefined)
      void unmergedFounders
        .add(member.id, requestMs)
        .catch((error: unknown) =>
          observer.log('warn', 'unmerged-founders.not-saved', errorMessageOf(error)),
        );
    if (this.#compareFoundings(member.id) === undefined || this.#loggedPeers.has(member.id)) return;
    this.#loggedPeers.add(member.id);
    observer.log('error', 'lineage.diverged', this.#explain(member.id), { peer: member.id });
  }

  check(peerId: NodeId, direction: 'inbound' | 'outbound'): string | undefined {
    return this.#admit(peerId, direction) ? this.droppedNodes.check(peerId) : this.#explain(peerId);
  }

  onConnected(peerId: NodeId): void {
    this.droppedNodes.onConnected(peerId);
  }

  /** Whether this node may adopt a member's cluster id. The same rules apply as to a connection. */
  mayAdoptFrom(peerId: NodeId): boolean {
    if (this.provisional === undefined) return true;
    return this.#introductions.get(peerId)?.clusterId !== undefined && this.#admit(peerId, 'outbound');
  }

  isForeign(peerId: NodeId): boolean {
    const hasMet = this.#admittedPeers.has(peerId) || this.#options.knownPeers.get(peerId) !== undefined;
    return !hasMet && this.provisional !== undefined && this.provisional.phase !== 'empty';
  }

  /** Undefined unless one side has decided against a merge with the other. */
  divergenceOf(peerId: NodeId): Divergence | undefined {
    return this.#compareFoundings(peerId) ?? (this.droppedNodes.isApartFrom(peerId) ? 'shrunk' : undefined);
  }

  /** Undefined unless the founders on one side have decided against a merge with the other. */
  #compareFoundings(peerId: NodeId): Divergence | undefined {
    const [own, peer] = [this.#lineage, this.#reportOf(peerId)?.lineage];
    if (peer === undefined || own?.phase === 'empty' || (own !== undefined && isSameLineage(own, peer)))
      return undefined;
    if (peer.phase === 'diverged') return 'newer';
    return own?.phase === 'diverged' && peer.phase !== 'empty' ? 'older' : undefined;
  }

  #admit(peerId: NodeId, direction: 'inbound' | 'outbound'): boolean {
    const [own, peer] = [this.#lineage, this.#reportOf(peerId)];
    if (this.#isChanging) return false;
    if (own?.phase === 'fenced' && this.#isOlderDataGone(own)) {
      // The former cofounders may have joined the older lineage since, so they must be met again.
      this.#admittedPeers.clear();
      this.#change(() => this.#options.restart(() => this.#commit({ ...own, phase: 'founded' })));
      return false;
    }
    if (own === undefined || peer === undefined) return !this.isFenced;
    const verdict = judgeLineage({ own, peer: peer.lineage }, direction);
    switch (verdict.kind) {
      case 'admit': {
        const [founder] = peer.lineage.founders;
        if (founder !== undefined && (own.phase === 'empty' || isSameLineage(own, peer.lineage)))
          this.#admittedPeers.set(peerId, founder);
        this.#update(this.#advancePhase(verdict.lineage));
        return true;
      }
      case 'yield':
        return this.#yield(own, peerId, peer);
      case 'resume':
        this.#change(() => this.#options.restart(() => this.#commit(verdict.lineage)));
        return false;
      case 'refuse':
        return false;
    }
  }

  /** Moves on by the number of members that this node has met. It counts as a founder as soon as any of them may become authoritative. */
  #advancePhase(lineage: Lineage): Lineage {
    const { w } = this.#options.config.quorum;
    const absentCount = this.#peerIds.filter((id) => !this.#admittedPeers.has(id)).length;
    if (absentCount === 0) return { ...lineage, phase: 'established' };
    return absentCount < w && this.#admittedPeers.size + 1 >= w ? this.#asFounded(lineage) : lineage;
  }

  #asFounded(lineage: Lineage): Lineage {
    if (lineage.phase !== 'empty') return lineage;
    return { ...lineage, phase: 'founded', foundedAtMs: this.#options.clock.wallNow() };
  }

  /** Takes the next step towards the lineage of `older`. Returns true if this node has joined it. */
  #yield(own: Lineage, peerId: NodeId, older: PeerReport): boolean {
    const { config, restart } = this.#options;
    // A node that has met no peer has no authority to give up. Without anti-entropy, though, it is authoritative from its start, which is
    // right only for a late founder.
    const hasAuthority = config.antiEntropy === false && older.lineage.phase === 'established';
    if (isAlone(own) && !hasAuthority && !this.#hasWrites) {
      this.#hasJoined = true;
      this.#update(older.lineage);
      return true;
    }
    if (own.phase === 'empty' || own.phase === 'founded') this.#change(() => this.#vote(peerId, older));
    // The peer may be a founder that has joined already, so a fenced node waits for all members.
    else if (own.phase === 'fenced' && this.#areAllFenced(own) && this.#requestMerge(own, this.#peerIds))
      this.#change(() => restart(() => this.#joinIfStillMergeable(peerId, older)));
    return false;
  }

  async #vote(peerId: NodeId, older: PeerReport): Promise<void> {
    const { restart, observer } = this.#options;
    // The first check spares the clients a restart. Only the second is sure to see every write.
    if (await this.#divergeIfUnmergeable(older)) return;
    if (this.#lineage?.phase === 'empty' && !this.#requestMerge(this.#lineage, [peerId])) return;
    await restart(async () => {
      if (await this.#divergeIfUnmergeable(older)) return;
      const own = this.#lineage;
      if (own?.phase === 'empty' && this.#requestMerge(own, [peerId])) await this.#join(peerId, older);
      else if (own?.phase === 'founded') {
        await this.#commit({ ...own, phase: 'fenced' });
        observer.log('warn', 'lineage.fenced', this.#explain(peerId), { peer: peerId });
      }
    });
  }

  async #divergeIfUnmergeable(older: PeerReport): Promise<boolean> {
    const { clusterFile } = this.#options;
    const hasOtherGroups = ![0, this.#groupsChecksum].includes(older.groupsChecksum);
    // Nor can two histories of the membership be merged.
    const hasOwnMembership = this.#lineage?.phase === 'founded' && clusterFile.state?.record !== undefined;
    if (
      !hasOwnMembership &&
      !(await hasUnmergeableWrite(
        this.#options,
        hasOtherGroups ? Infinity : older.floorMs,
        await this.scripts.findExemptToken(),
      ))
    )
      return false;
    const own = this.provisional;
    if (own !== undefined) await this.#commit({ ...this.#asFounded(own), phase: 'diverged' });
    return true;
  }

  /** True once every member has been heard, and none has older data or the outcome of the founders' vote. */
  #isOlderDataGone(own: Lineage): boolean {
    return this.#peerIds.every((id) => {
      const [member, peer] = [this.#introductions.get(id), this.#reportOf(id)?.lineage];
      if (member === undefined || member.clusterId !== undefined) return false;
      if (peer === undefined || peer.phase === 'empty') return true;
      return isSameLineage(own, peer)
        ? peer.phase === 'fenced' || peer.phase === 'founded'
        : !isYounger(own, peer);
    });
  }

  /** True once every member is known to be fenced, or not to belong to this lineage. */
  #areAllFenced(own: Lineage): boolean {
    return this.#peerIds.every((id) => {
      const peer = this.#reportOf(id)?.lineage;
      if (peer === undefined) return this.#introductions.has(id);
      return peer.phase === 'fenced' || !isSameLineage(own, peer);
    });
  }

  /** Asks the other members to record that this node has writes to merge. Returns true if it has none, or once `awaitedIds` have. */
  #requestMerge(own: Lineage, awaitedIds: readonly NodeId[]): boolean {
    if (!this.#hasWrites) return true;
    this.#isRequestingMerge = true;
    return awaitedIds.every((id) => {
      const report = this.#introductions.get(id)?.report;
      // compat(0.5.0): that release records nothing.
      if (report === undefined || report.hasRecordedMerge === true) return true;
      return report.lineage !== undefined && isSameLineage(own, report.lineage);
    });
  }

  get #hasWrites(): boolean {
    const { store } = this.#options;
    return store.status().operations > 0 || store.status().keys > 0 || store.hints().length > 0;
  }

  /** The older side may have run on since this node voted. It then keeps its writes, even if other founders have joined. */
  async #joinIfStillMergeable(peerId: NodeId, older: PeerReport): Promise<void> {
    for (const id of this.#peerIds.filter((each) => this.isForeign(each))) {
      const report = this.#reportOf(id);
      if (report !== undefined && (await this.#divergeIfUnmergeable(report))) return;
    }
    await this.#join(peerId, older);
  }

  /** Gives up all authority in one write, along with the founders' cluster record, which must not replace the older side's settings. */
  async #join(peerId: NodeId, { lineage }: PeerReport): Promise<void> {
    const { config, store, observer } = this.#options;
    // A promise would refuse the older value of its key, and no founder may vote in a round that clears it. It protects nothing any more:
    // every proposer has stopped, and no founder keeps a version that it has accepted.
    await removePromises(store);
    await this.scripts.setAside();
    const head = config.upgrade === 'manual' ? undefined : { version: initialVersion, level: firstLevel };
    await this.#commit(lineage, ({ record, w, lowerWUpToMs, scripts }) => ({
      ...(record === undefined ? { head } : { record }),
      w,
      lowerWUpToMs,
      scripts,
      vouched: new Set(),
      hasJoined: true,
    }));
    this.#hasJoined = true;
    this.#admittedPeers.clear();
    const message = `${peerId} has older data, so the cluster is not new. This node is authoritative for no partition until it has fetched that data`;
    observer.log('info', 'lineage.joined', message, { peer: peerId });
  }

  /** Undefined if the member has no lineage, and can't have older data: this node has admitted it before, or its log is empty. */
  #reportOf(peerId: NodeId): PeerReport | undefined {
    const member = this.#introductions.get(peerId);
    if (member === undefined) return undefined;
    // compat(0.5.0): that release sends no report, so its floor or groups may drop any write of the founders. A node that has met
    // no peer, such as one with a replaced disk, must still be able to join it, unless it has a write that a floor can have reached.
    const { clock, config } = this.#options;
    const floorMs = isAlone(this.#lineage) ? clock.wallNow() - config.timing.floorLagMs : Infinity;
    const { clusterId, log } = member;
    const sent = member.report ?? { floorMs, groupsChecksum: 0 };
    // compat(0.6.0): that release does not report its regions, so it gets the same treatment.
    const report = mayHaveRegions(member) ? { ...sent, floorMs: Math.max(sent.floorMs, floorMs) } : sent;
    if (report.lineage !== undefined) return { ...report, lineage: report.lineage };
    const isEmpty = clusterId === undefined && log.entries === 0;
    // A founder that has lost its lineage may have adopted the id of the other side.
    const mayHaveDefected = clusterId !== undefined && this.#lineage?.phase === 'diverged';
    if (isEmpty || (this.#options.knownPeers.get(peerId) !== undefined && !mayHaveDefected)) return undefined;
    return { ...report, lineage: { phase: 'established', founders: [log.generation], foundedAtMs: 0 } };
  }

  #explain(peerId: NodeId): string {
    const { id } = this.#options.config;
    const divergence = this.#compareFoundings(peerId);
    if (divergence === undefined)
      return `${id} and ${peerId} can't connect yet: nodes with empty disks started before a member with older data, and are deciding whether to merge. This needs all members to be up. See ${runbook}`;
    const [founder, older] = divergence === 'older' ? [id, peerId] : [peerId, id];
    return `${founder} founded a new cluster on an empty disk, but ${older} has older data. A merge would lose writes, so the two stay apart and keep their data. See ${runbook}`;
  }

  /** Refuses all peers while `work` runs. If it fails, the next handshake starts it again. */
  #change(work: () => Promise<void>): void {
    this.#isChanging = true;
    void work()
      .catch((error: unknown) => this.#logFailure(error))
      .finally(() => (this.#isChanging = false));
  }

  /** Changes the lineage once it is durable. */
  async #commit(lineage: Lineage, transform = (state: ClusterState): ClusterState => state): Promise<void> {
    await this.#options.clusterFile.update((state) => ({ ...transform(state), lineage }));
    this.#lineage = lineage;
    this.#isRequestingMerge = false;
  }

  /** Changes the lineage now, and saves it in the background. As with known peers, a full disk must not isolate the node. */
  #update(lineage: Lineage): void {
    const own = this.#lineage;
    if (lineage.phase === own?.phase && lineage.founders.join() === own.founders.join()) return;
    this.#lineage = lineage;
    const save: Promise<void> = this.#options.clusterFile
      .update((state) => ({ ...state, lineage, hasJoined: this.#hasJoined }))
      .catch((error: unknown) => this.#logFailure(error))
      .finally(() => {
        if (this.#pendingSave === save) this.#pendingSave = undefined;
      });
    this.#pendingSave = save;
  }

  #logFailure(error: unknown): void {
    this.#options.observer.log('warn', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`);
  }
}

/** True for a node that started on an empty disk, and has met no peer. */
function isAlone(lineage: Lineage | undefined): boolean {
  return lineage?.phase === 'empty' && lineage.founders.length === 1;
}

/** Only a cluster with an id can have regions. */
function mayHaveRegions({ report, clusterId }: MemberIntroduction): boolean {
  return report?.hasRegions ?? clusterId !== undefined;
}

async function removePromises(store: Store): Promise<void> {
  for (;;) {
    const promises = await store.storedPromises(promisesPerPage);
    if (promises.length === 0) return;
    await Promise.all(promises.map((promise) => store.removePromise(promise)));
  }
}
