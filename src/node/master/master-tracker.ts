/**
 * Tracks the master, which is the node reported to Sentinel clients. `next-view.ts` makes the decisions. This file gathers their
 * inputs, and notifies peers and frontends of changes.
 *
 * Each node's choice is piggybacked on heartbeat replies. Once any client has asked for the master, a node also announces each change
 * immediately, by asking all peers for a heartbeat probe. Until then, extra messages are sent only while a disk stalls (`disk-watchdog.ts`).
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { MasterView, NodeStatus } from '../../protocol/messages.ts';
import type { Heartbeat } from '../peers/heartbeat.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';
import type { PeerHealth } from '../peers/liveness/peer-health.ts';
import type { PeerLag } from '../peers/liveness/peer-lag.ts';
import type { RegionPeers } from '../regions/region-peers.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { chooseSuccessor, noChoice, reachesQuorum, type MasterChoice } from './choose-master.ts';
import type { DiskWatchdog } from './disk-watchdog.ts';
import type { IsQuorum, MemberLag } from './limp-vote.ts';
import type { LimpWatchdog } from './limp-watchdog.ts';
import {
  computeNextView,
  describeUnhealthyReason,
  hasStalledDisk,
  type NextView,
  type UnhealthyReason,
  type ViewInputs,
} from './next-view.ts';

/** Why a node sends its clients away. If an operator has `planned` it, the node can still run their requests. */
export type StepDownCause = 'planned' | 'unhealthy';

export interface MasterListener {
  /** Called when the master changes; undefined means that there is none. */
  onMasterChange(master: NodeId | undefined): void;
  /** Called when `MasterApi.healthyNodes` or `MasterApi.hasSteppedDown` has changed. */
  onHealthChange?(): void;
  /**
   * Called when this node's clients should look up the master again. If this node can't serve, the call repeats at each heartbeat while
   * peers may still report it as the master. After a forced failover, it comes once.
   */
  onStepDown?(cause: StepDownCause): void;
  /** Called every `heartbeatMs`. */
  onHeartbeat?(): void;
}

/** The interface through which frontends look up the master. */
export interface MasterApi {
  readonly clusterName: string;
  /** Returns the master, or undefined if no healthy node is known. The first call also turns on immediate announcement of changes. */
  getMaster(): NodeId | undefined;
  /** Calls `onMasterChange` now, and at each change. */
  follow(listener: MasterListener): void;
  /** A number that rises whenever the master changes. It is 0 below the compatibility level at which nodes gossip their choice. */
  readonly term: number;
  /** The ids of the nodes that could be the master now, sorted. */
  readonly healthyNodes: readonly NodeId[];
  /** Whether a member is up, but leaves its clients to other nodes, because it cannot serve them and another node can. */
  hasSteppedDown(member: string): boolean;
  /** Why this member should get no clients; undefined if it is healthy. */
  unhealthyReason(): string | undefined;
  /** Whether this member lacks a quorum, or lacks a link to a home region that its peers have. */
  readonly isPartitioned: boolean;
  /** Whether this member limps or is partitioned. It may then miss messages and changes. */
  readonly isCutOff: boolean;
  /** The peers that are up, but whose replies to this member have been late for seconds. The fault may be on either side. */
  readonly laggingPeers: readonly NodeId[];
  /** The members that have stepped down because they limp, or that a majority has voted out. May include this member. */
  readonly limpingMembers: readonly NodeId[];
  /** Chooses another healthy node as the master, and makes the former one disconnect its clients. */
  failOver(): FailoverOutcome;
  /** Tells the peers the number of this member's Sentinel port. */
  advertiseSentinelPort(sentinelPort: number): void;
  /** The Sentinel port that a peer last advertised. */
  sentinelPortOf(peer: NodeId): number | undefined;
}

export type FailoverOutcome = 'started' | 'in-progress' | 'no-successor';

interface MasterTrackerDependencies {
  readonly services: {
    readonly clock: Clock;
    readonly health: PeerHealth;
    readonly nodeClock: NodeClock;
    readonly regions: Pick<RegionPeers, 'forwarder' | 'unreachableHome' | 'status'>;
  };
  readonly epoch: { readonly config: NodeConfig; readonly placement: PlacementTable };
  readonly heartbeat: Pick<Heartbeat, 'announce'>;
  readonly diskWatchdog: Pick<DiskWatchdog, 'state' | 'onHeartbeat'>;
  readonly limpWatchdog: LimpWatchdog;
  readonly lag: Pick<
    PeerLag,
    'windowMs' | 'isConnected' | 'isLagging' | 'isResponsive' | 'isTimingOut' | 'isDeaf' | 'wasBusy'
  >;
  /** Whether the node has left an epoch, and has yet to store the cluster record of the next. */
  readonly isSwitchingEpoch: boolean;
  readonly record: Pick<ClusterRecord, 'regions'>;
  /** Why the node refuses some or all requests, apart from its health. */
  readonly refusal: string | undefined;
}

/** One recomputation asks about up to six sets of members. */
const cachedQuorumsMax = 16;

const limpingWorkerReason = 'this node is limping, as another of its workers has found';

export class MasterTracker implements MasterApi {
  readonly #dependencies: () => MasterTrackerDependencies;
  readonly #listeners: MasterListener[] = [];
  #localView: MasterView = { ...noChoice, isHealthy: false, isQueried: false };
  #wasQueried = false;
  /** Whether a load balancer has asked for this member's health. */
  #wasChecked = false;
  /** What the members that are up have last reported. This member's entry is empty. */
  #liveViews: ReadonlyMap<NodeId, MasterView | undefined> = new Map();
  #steppedDownMembers: readonly string[] = [];
  #clusterView: NextView['clusterView'] = { members: [], peerChoices: [], hasQuorum: false };
  #master: NodeId | undefined;
  #healthyNodes: readonly NodeId[] = [];
  #unhealthyReason: UnhealthyReason | undefined;
  #sentinelPort: number | undefined;
  #canReachHomeRegions = false;
  /** The monotonic time since which this member lacks a link to a home region that a healthy peer has. */
  #isolatedSinceMs = Infinity;
  /** Whether this node has lost its role by a forced failover, and has not yet disconnected its clients. */
  #wasDeposed = false;
  /** The recent results of `reachesQuorum`, by the ids of the members. */
  #cachedQuorums: { readonly placement: PlacementTable; readonly results: Map<string, boolean> } | undefined;
  /** After this node has become unable to serve, peers may still send clients to it until this monotonic time. */
  #shedClientsUntilMs = -Infinity;
  #cancelAnnouncement: CancelTimer | undefined;
  #onRecomputed: (() => void) | undefined;
  #stage: 'serving' | 'handing-over' | 'stopped' = 'serving';

  /** `dependencies` is called lazily, only after the node has been constructed. */
  constructor(dependencies: () => MasterTrackerDependencies) {
    this.#dependencies = dependencies;
  }

  get clusterName(): string {
    return this.#dependencies().epoch.config.clusterName;
  }

  getMaster(): NodeId | undefined {
    this.#wasQueried = true;
    this.recompute();
    return this.#master;
  }

  follow(listener: MasterListener): void {
    this.#listeners.push(listener);
    listener.onMasterChange(this.#master);
  }

  get term(): number {
    return this.#localView.term;
  }

  get healthyNodes(): readonly NodeId[] {
    return this.#healthyNodes;
  }

  hasSteppedDown(member: string): boolean {
    return this.#steppedDownMembers.includes(member);
  }

  /** Set while the disk of this node hangs. */
  get hungDiskReason(): string | undefined {
    return this.#isDiskHung ? describeUnhealthyReason({ kind: 'hung-disk' }) : undefined;
  }

  unhealthyReason(): string | undefined {
    this.#wasChecked = true;
    this.recompute();
    const reason = this.#unhealthyReason;
    return this.#dependencies().refusal ?? (reason && describeUnhealthyReason(reason));
  }

  get isPartitioned(): boolean {
    return this.#unhealthyReason?.kind === 'no-quorum' || this.#unhealthyReason?.kind === 'home-unreachable';
  }

  get isCutOff(): boolean {
    return this.#limpingReason !== undefined || this.isPartitioned;
  }

  get laggingPeers(): readonly NodeId[] {
    const { lag } = this.#dependencies();
    return [...this.#liveViews.keys()].filter((id) => lag.isLagging(id));
  }

  get limpingMembers(): readonly NodeId[] {
    const { epoch, limpWatchdog } = this.#dependencies();
    const viewOf = (id: NodeId): MasterView | undefined =>
      id === epoch.config.id ? this.#localView : this.#liveViews.get(id);
    return epoch.config.members.flatMap(({ id, node = id }) =>
      this.#liveViews.has(id) && (node === limpWatchdog.votedOutNode || viewOf(id)?.lag?.isLimping === true)
        ? [id]
        : [],
    );
  }

  failOver(): FailoverOutcome {
    this.getMaster();
    const { term, isForced } = this.#localView;
    if (
      isForced === true &&
      this.#clusterView.peerChoices.some((peerView) => peerView.isHealthy && peerView.term < term)
    )
      return 'in-progress';
    const choice = chooseSuccessor(this.#localView, this.#clusterView);
    if (choice === undefined) return 'no-successor';
    this.recompute(choice);
    return 'started';
  }

  advertiseSentinelPort(sentinelPort: number): void {
    this.#sentinelPort = sentinelPort;
    this.recompute();
    this.#announceSoon();
  }

  sentinelPortOf(peer: NodeId): number | undefined {
    return this.#dependencies().services.health.statusOf(peer)?.masterView?.sentinelPort;
  }

  /** The master view that this node reports to its peers in heartbeats. */
  report(): Pick<NodeStatus, 'masterView'> {
    return { masterView: this.#localView };
  }

  /** Called every `heartbeatMs`. */
  onHeartbeat(): void {
    const nowMs = this.#dependencies().services.clock.monotonicNow();
    this.#dependencies().limpWatchdog.measureCpu(nowMs);
    this.#checkHomeLinks(nowMs);
    this.recompute();
    const { isHealthy, isQueried } = this.#localView;
    // A hung disk also sheds the clients of a load balancer, which usually leaves open connections alone.
    const shouldShed = !isHealthy && (isQueried || this.#isDiskHung) && nowMs <= this.#shedClientsUntilMs;
    // A client that is disconnected too early may ask a peer that still reports this node as the master.
    const shouldStepDown = this.#wasDeposed && !this.#isReportedAsMaster();
    if (shouldStepDown) this.#wasDeposed = false;
    if (shouldShed || shouldStepDown) this.#stepDown(shouldShed ? 'unhealthy' : 'planned');
    for (const listener of this.#listeners) listener.onHeartbeat?.();
    // This comes last, so that the requests that wait for a hung disk get their replies before their connections are closed.
    this.#checkDisk();
  }

  /** Recomputes the choice, starting from `initialChoice`. Called whenever a peer has replied or gone down. */
  recompute(initialChoice: MasterChoice = this.#localView): void {
    if (this.#stage === 'stopped') return;
    const { services, epoch } = this.#dependencies();
    const nowMs = services.clock.monotonicNow();
    const previous = this.#localView;
    const inputs = this.#gatherInputs(initialChoice, nowMs);
    const next = computeNextView(previous, inputs);
    this.#unhealthyReason = next.unhealthyReason;
    this.#clusterView = next.clusterView;
    this.#localView = next.localView;
    const { master, isForced = false, isQueried } = next.localView;
    if (master !== previous.master && previous.master === this.#localNodeId) this.#wasDeposed = isForced;
    if (next.hasFailed) {
      const { peerDownAfterMs } = epoch.config.timing;
      this.#shedClientsUntilMs = nowMs + replicaLimits.sentinelDisconnectFactor * peerDownAfterMs;
      // The peers of a limping node have chosen its successor by now, and the disconnects need time to cross a bad link.
      const isLimping = inputs.health.limpingMessage !== undefined;
      if (isLimping && isQueried) services.clock.setImmediate(() => this.#stepDown('unhealthy'));
    }
    if (next.mustAnnounce) this.#announceSoon();
    this.#setMaster(next.master);
    this.#setHealth(next);
    this.#onRecomputed?.();
  }

  /**
   * Gives up the role of master. Resolves once all nodes report another, or after `successorWaitMsMax`. This node keeps serving in the
   * meantime.
   */
  async handOver(): Promise<void> {
    const { services } = this.#dependencies();
    const isDone = (): boolean => this.#master === undefined || !this.#isReportedAsMaster();
    this.#stage = 'handing-over';
    this.recompute();
    if (!this.#localView.isQueried || isDone()) return;
    await new Promise<void>((resolve) => {
      const cancel = services.clock.startTimer(replicaLimits.successorWaitMsMax, resolve);
      this.#onRecomputed = () => {
        if (!isDone()) return;
        cancel();
        resolve();
      };
    });
  }

  stop(): Promise<void> {
    this.#stage = 'stopped';
    this.#cancelAnnouncement?.();
    return Promise.resolve();
  }

  /** The id of this member's node. It differs from the member's id only for a worker. */
  get #localNodeId(): NodeId {
    const { id: self, members } = this.#dependencies().epoch.config;
    return members.find(({ id }) => id === self)?.node ?? self;
  }

  /** The workers of a node share the disk and the clients, so the first to notice a hung disk speaks for all. */
  get #isDiskHung(): boolean {
    const { diskWatchdog, epoch } = this.#dependencies();
    return (
      diskWatchdog.state === 'hung' ||
      epoch.config.members.some(
        ({ id, node }) => this.#liveViews.get(id)?.disk === 'hung' && node === this.#localNodeId,
      )
    );
  }

  /** Set while this node has stepped down because it limps. As with a hung disk, the first worker to notice speaks for all. */
  get #limpingReason(): string | undefined {
    const { epoch, limpWatchdog } = this.#dependencies();
    const isWorkerLimping = epoch.config.members.some(
      ({ id, node }) => this.#liveViews.get(id)?.lag?.isLimping === true && node === this.#localNodeId,
    );
    return limpWatchdog.reason ?? (isWorkerLimping ? limpingWorkerReason : undefined);
  }

  #gatherInputs(initialChoice: MasterChoice, nowMs: number): ViewInputs {
    const { services, epoch, diskWatchdog, limpWatchdog, isSwitchingEpoch } = this.#dependencies();
    const { id: self, members, timing } = epoch.config;
    const liveViews = this.#collectViews(nowMs);
    return {
      self,
      health: {
        hasQuorum: liveViews.has(self) && this.#reachesQuorum([...liveViews.keys()]),
        // When a whole region fails or returns, the members notice at slightly different times. That must move no client.
        isIsolated: nowMs - this.#isolatedSinceMs >= timing.peerDownAfterMs,
        isDiskHung: this.#isDiskHung,
        clockMessage: services.nodeClock.mintProblem?.message,
        limpingMessage: this.#limpingReason,
        isStopping: this.#stage !== 'serving',
      },
      members: members.map(({ id, node = id }) => ({
        id,
        node,
        isUp: liveViews.has(id),
        isHealthy: id !== self && this.#isPeerHealthy(id),
      })),
      peerViews: [...liveViews.values()].filter((masterView) => masterView !== undefined),
      initialChoice,
      termMin: Math.floor(services.clock.wallNow() / 1_000),
      wasQueried: this.#wasQueried,
      isSwitchingEpoch,
      reachesHome: this.#canReachHomeRegions,
      sentinelPort: this.#sentinelPort,
      disk: diskWatchdog.state,
      lag: limpWatchdog.report,
    };
  }

  /** Updates and returns `#liveViews`, and takes the vote on a limping node. */
  #collectViews(nowMs: number): ReadonlyMap<NodeId, MasterView | undefined> {
    const { services, epoch, limpWatchdog } = this.#dependencies();
    const { id: self, members } = epoch.config;
    const liveViews = new Map<NodeId, MasterView | undefined>();
    this.#liveViews = liveViews;
    for (const { id } of members) {
      // Ignore a peer until it has reported its state. Otherwise a node that has just started could needlessly choose a different master.
      const status = services.health.isUp(id, nowMs) ? services.health.statusOf(id) : undefined;
      if (status !== undefined || id === self) liveViews.set(id, status?.masterView);
    }
    this.#judgeLimping(nowMs);
    // The latest report of a limping node may be from before its sickness.
    for (const { id, node = id } of members) {
      const isStale = node === limpWatchdog.votedOutNode || limpWatchdog.stalePeers.includes(id);
      const view = isStale ? liveViews.get(id) : undefined;
      if (view !== undefined) liveViews.set(id, { ...view, isHealthy: false, seesMaster: false });
    }
    return liveViews;
  }

  #judgeLimping(nowMs: number): void {
    const { services, epoch, lag, limpWatchdog } = this.#dependencies();
    const { id: self, members } = epoch.config;
    const canTakeOver = (view: MasterView | undefined): boolean =>
      view?.isHealthy === true && !hasStalledDisk(view);
    const peers = members
      .filter(({ id }) => id !== self)
      .map(({ id, node = id }): MemberLag => {
        const view = services.health.statusOf(id)?.masterView;
        return {
          id,
          node,
          isUp: this.#liveViews.has(id),
          isConnected: lag.isConnected(id),
          isLagging: lag.isLagging(id),
          isResponsive: lag.isResponsive(id),
          isTimingOut: lag.isTimingOut(id, nowMs),
          isDeaf: lag.isDeaf(id, nowMs),
          wasBusy: lag.wasBusy(id, nowMs),
          canTakeOver: canTakeOver(view),
          report: view?.lag,
        };
      });
    const isQuorum: IsQuorum = (quorum) => this.#reachesQuorum(quorum.map(({ id }) => id));
    const own = { id: self, node: this.#localNodeId, canTakeOver: canTakeOver(this.#localView) };
    limpWatchdog.judge({ self: own, peers, isQuorum, lagWindowMs: lag.windowMs }, nowMs);
  }

  /** Whether this node, or any peer that is up, reports this node as the master. */
  #isReportedAsMaster(): boolean {
    const node = this.#localNodeId;
    return this.#master === node || this.#clusterView.peerChoices.some(({ master }) => master === node);
  }

  /**
   * Whether to treat a peer as able to serve clients. A peer that has not chosen a node yet has just started, and will be able to serve soon.
   * Treating it as healthy makes nodes that start together choose the same node.
   */
  #isPeerHealthy(id: NodeId): boolean {
    if (!this.#liveViews.has(id)) return false;
    const masterView = this.#liveViews.get(id);
    if (masterView === undefined) return true;
    return masterView.isHealthy || (masterView.master === undefined && masterView.disk !== 'hung');
  }

  #checkDisk(): void {
    const { diskWatchdog, epoch, isSwitchingEpoch } = this.#dependencies();
    const { members, quorum } = epoch.config;
    const [localNodeId, previousState] = [this.#localNodeId, diskWatchdog.state];
    const servingPeers = members.flatMap(({ id, node = id }) =>
      node !== localNodeId && this.#isPeerHealthy(id) ? [id] : [],
    );
    const hasWorkingDisk = (id: NodeId): boolean => {
      const view = this.#liveViews.get(id);
      return view !== undefined && view.disk === undefined && servingPeers.includes(id);
    };
    const isWatched = this.#localView.isQueried || this.#wasChecked;
    diskWatchdog.onHeartbeat({
      needState: isWatched || isSwitchingEpoch || this.#clusterView.peerChoices.some(hasStalledDisk),
      canServe: servingPeers.length > 0,
      // Between epochs, this node cannot ask its peers. But a majority of them has just stored the new cluster record.
      canWrite: () => isSwitchingEpoch || reachesQuorum(epoch.placement, quorum, hasWorkingDisk),
    });
    if (diskWatchdog.state !== previousState) this.recompute();
  }

  /** A member that can't forward writes to their home region is unhealthy only if clients would be better off at a peer. */
  #checkHomeLinks(nowMs: number): void {
    const { services, record } = this.#dependencies();
    const { regions } = services;
    const { hasRemoteHomes } = regions.forwarder;
    const isHome = (name: string): boolean =>
      record.regions?.homes?.some(({ home }) => home === name) === true;
    this.#canReachHomeRegions =
      hasRemoteHomes &&
      regions.unreachableHome === undefined &&
      regions.status().every(({ name, up }) => up.length > 0 || !isHome(name));
    const isIsolated =
      hasRemoteHomes &&
      !this.#canReachHomeRegions &&
      this.#clusterView.peerChoices.some(({ isHealthy, reachesHome }) => isHealthy && reachesHome === true);
    this.#isolatedSinceMs = isIsolated ? Math.min(this.#isolatedSinceMs, nowMs) : Infinity;
  }

  /** A cached `reachesQuorum`, which rescans the partitions only when the members or the placement have changed. */
  #reachesQuorum(ids: readonly NodeId[]): boolean {
    const { config, placement } = this.#dependencies().epoch;
    if (this.#cachedQuorums?.placement !== placement || this.#cachedQuorums.results.size > cachedQuorumsMax)
      this.#cachedQuorums = { placement, results: new Map() };
    const [{ results }, key] = [this.#cachedQuorums, ids.join()];
    const isReached = results.get(key) ?? reachesQuorum(placement, config.quorum, (id) => ids.includes(id));
    results.set(key, isReached);
    return isReached;
  }

  #announceSoon(): void {
    const { services, heartbeat } = this.#dependencies();
    this.#cancelAnnouncement ??= services.clock.startTimer(replicaLimits.masterAnnounceMs, () => {
      this.#cancelAnnouncement = undefined;
      heartbeat.announce();
    });
  }

  #stepDown(cause: StepDownCause): void {
    for (const listener of this.#listeners) listener.onStepDown?.(cause);
  }

  #setMaster(master: NodeId | undefined): void {
    if (master === this.#master) return;
    this.#master = master;
    for (const listener of this.#listeners) listener.onMasterChange(master);
  }

  #setHealth({ healthyNodes, steppedDownMembers }: NextView): void {
    if (
      healthyNodes.join() === this.#healthyNodes.join() &&
      steppedDownMembers.join() === this.#steppedDownMembers.join()
    )
      return;
    this.#steppedDownMembers = steppedDownMembers;
    this.#healthyNodes = healthyNodes;
    for (const listener of this.#listeners) listener.onHealthChange?.();
  }
}
