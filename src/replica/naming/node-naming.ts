/**
 * Tracks the "named" node, which is the node advertised to clients (`choose-named.ts`). Notifies peers and frontends when a different node
 * is named.
 *
 * Each node's choice is piggybacked on heartbeat replies. Once any client has asked which node is named, a node also announces each change
 * immediately, by asking all peers for a heartbeat probe. Until then, no extra messages are sent.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { Naming, NodeCondition } from '../../protocol/messages.ts';
import type { Heartbeat } from '../peers/liveness/heartbeat.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';
import type { PeerHealth } from '../peers/liveness/peer-health.ts';
import type { RegionPeers } from '../regions/region-peers.ts';
import { replicaLimits } from '../replica-limits.ts';
import {
  chooseFirst,
  chooseNamed,
  chooseSuccessor,
  healthyNodes,
  isConfirmed,
  noChoice,
  reachesQuorum,
  type Choice,
  type NamingView,
} from './choose-named.ts';

export interface NamingListener {
  /** Called when the named node changes; undefined means that there is none. */
  onNamed(named: NodeId | undefined): void;
  /** Called when `NamingApi.healthy` has changed. */
  onHealthy?(): void;
  /**
   * Called when this node's clients should look up the named node again. If this node can't serve, the call repeats at each heartbeat while
   * peers may still advertise this node. After a forced failover, it comes once.
   */
  onUnfit?(): void;
}

/** The interface through which frontends look up the named node. */
export interface NamingApi {
  readonly clusterName: string;
  /** Returns the named node, or undefined if no healthy node is known. The first call also turns on immediate announcement of changes. */
  ask(): NodeId | undefined;
  /** Calls `onNamed` now, and at each change. */
  follow(listener: NamingListener): void;
  /** A number that rises whenever another node is named. It is 0 below the compatibility level at which nodes gossip their choice. */
  readonly term: number;
  /** The ids of the nodes that could be named now, sorted. */
  readonly healthy: readonly NodeId[];
  /** Why this member should get no clients; undefined if it is healthy. */
  problem(): string | undefined;
  /** Names another healthy node, and makes the former one disconnect its clients. */
  failOver(): FailoverOutcome;
  /** Tells the peers the number of this member's Sentinel port. */
  advertise(sentinelPort: number): void;
  /** The Sentinel port that a peer last advertised. */
  sentinelPortOf(peer: NodeId): number | undefined;
}

export type FailoverOutcome = 'started' | 'in-progress' | 'no-successor' | 'level-too-low';

interface NodeParts {
  readonly lasting: {
    readonly clock: Clock;
    readonly health: PeerHealth;
    readonly nodeClock: NodeClock;
    readonly regions: Pick<RegionPeers, 'homeRequests' | 'missingHome' | 'status'>;
  };
  readonly tenure: { readonly config: NodeConfig; readonly placement: PlacementTable };
  readonly heartbeat: Pick<Heartbeat, 'announce'>;
  readonly record: Pick<ClusterRecord, 'regions'>;
  /** Why the node refuses some or all requests, apart from its health. */
  readonly refusal: string | undefined;
}

const newsFields = ['named', 'seesNamed', 'reachesHome', 'isFit', 'isAsked'] as const;

const noQuorum = 'for most keys, this node does not reach a majority of the replicas';
const noLinkHome = 'this node cannot reach the home region, although its peers can';

export class NodeNaming implements NamingApi {
  readonly #parts: () => NodeParts;
  readonly #listeners: NamingListener[] = [];
  #own: Naming = { ...noChoice, isFit: false, isAsked: false };
  #wasAsked = false;
  #view: Omit<NamingView, 'heard'> & { readonly heard: readonly Naming[] } = {
    members: [],
    heard: [],
    hasQuorum: false,
  };
  #named: NodeId | undefined;
  #healthy: readonly NodeId[] = [];
  #problem: string | undefined;
  #sentinelPort: number | undefined;
  #reachesHome = false;
  /** The monotonic time since which this member lacks a link to a home region that a healthy peer has. */
  #aloneSinceMs = Infinity;
  /** Whether this node has lost its role by a forced failover, and has not yet disconnected its clients. */
  #wasDeposed = false;
  #quorum:
    | { readonly placement: PlacementTable; readonly up: string; readonly isReached: boolean }
    | undefined;
  /** After this node has become unable to serve, peers may still send clients to it until this monotonic time. */
  #shedsUntilMs = -Infinity;
  #cancelAnnouncement: CancelTimer | undefined;
  #onReviewed: (() => void) | undefined;
  #stage: 'serving' | 'handing-over' | 'stopped' = 'serving';

  /** `parts` is called lazily, only after the node has been constructed. */
  constructor(parts: () => NodeParts) {
    this.#parts = parts;
  }

  get clusterName(): string {
    return this.#parts().tenure.config.clusterName;
  }

  ask(): NodeId | undefined {
    this.#wasAsked = true;
    this.review();
    return this.#named;
  }

  follow(listener: NamingListener): void {
    this.#listeners.push(listener);
    listener.onNamed(this.#named);
  }

  get term(): number {
    return this.#own.term;
  }

  get healthy(): readonly NodeId[] {
    return this.#healthy;
  }

  problem(): string | undefined {
    this.review();
    return this.#parts().refusal ?? this.#problem;
  }

  failOver(): FailoverOutcome {
    if (!this.#gossips) return 'level-too-low';
    this.ask();
    const { term, isForced } = this.#own;
    if (isForced === true && this.#view.heard.some((each) => each.isFit && each.term < term))
      return 'in-progress';
    const choice = chooseSuccessor(this.#own, this.#view);
    if (choice === undefined) return 'no-successor';
    this.review(choice);
    return 'started';
  }

  advertise(sentinelPort: number): void {
    this.#sentinelPort = sentinelPort;
    this.review();
    this.#announceSoon();
  }

  sentinelPortOf(peer: NodeId): number | undefined {
    return this.#parts().lasting.health.conditionOf(peer)?.naming?.sentinelPort;
  }

  /** The naming state that this node reports to its peers in heartbeats. */
  tell(): Pick<NodeCondition, 'naming'> {
    return this.#gossips ? { naming: this.#own } : {};
  }

  /** Called every `heartbeatMs`. */
  beat(): void {
    const nowMs = this.#parts().lasting.clock.monotonicNow();
    this.#checkHomeLinks(nowMs);
    this.review();
    const { isFit, isAsked } = this.#own;
    const sheds = !isFit && isAsked && nowMs <= this.#shedsUntilMs;
    // A client that is disconnected too early may ask a peer that still advertises this node.
    const yields = this.#wasDeposed && !this.#isAdvertised();
    if (yields) this.#wasDeposed = false;
    if (sheds || yields) for (const listener of this.#listeners) listener.onUnfit?.();
  }

  /** Recomputes the choice, starting from `from`. Called whenever a peer has replied or gone down. */
  review(from: Choice = this.#own): void {
    if (this.#stage === 'stopped') return;
    const { lasting, tenure } = this.#parts();
    const { id: self, members, timing } = tenure.config;
    const nowMs = lasting.clock.monotonicNow();
    const up = new Map<NodeId, Naming | undefined>();
    for (const { id } of members) {
      // Ignore a peer until it has reported its state. Otherwise a node that has just started could needlessly name a different node.
      const condition = lasting.health.isUp(id, nowMs) ? lasting.health.conditionOf(id) : undefined;
      if (condition !== undefined || id === self) up.set(id, condition?.naming);
    }
    const hasQuorum = up.has(self) && this.#reachesQuorum(up);
    const problem = hasQuorum ? this.#localProblem(nowMs) : noQuorum;
    const canServe = problem === undefined;
    const isFit = canServe && this.#stage === 'serving';
    this.#problem = isFit ? undefined : (problem ?? 'this node is stopping');
    const heard = [...up.values()].filter((naming) => naming !== undefined);
    const view = (this.#view = {
      heard,
      hasQuorum,
      termMin: Math.floor(lasting.clock.wallNow() / 1_000),
      members: members.map(({ id, node = id }) => ({
        node,
        isFit: id === self ? isFit : up.has(id) && countsAsFit(up.get(id)),
      })),
    });
    const before = this.#own;
    const choice = this.#gossips ? chooseNamed(from, view) : chooseFirst(view);
    const isAsked = this.#wasAsked || before.isAsked || heard.some((each) => each.isAsked);
    this.#own = {
      ...choice,
      isFit,
      isAsked,
      ...(this.#reachesHome && { reachesHome: true }),
      ...(this.#sentinelPort !== undefined && { sentinelPort: this.#sentinelPort }),
    };
    if (choice.named !== before.named && before.named === this.#ownNode)
      this.#wasDeposed = choice.isForced === true;
    if (before.isFit && !canServe) {
      this.#shedsUntilMs = nowMs + replicaLimits.shedClientsFactor * timing.peerDownAfterMs;
    }
    if (isAsked && newsFields.some((field) => before[field] !== this.#own[field])) this.#announceSoon();
    this.#setNamed(isConfirmed(choice, heard) ? choice.named : undefined);
    this.#setHealthy(healthyNodes(view.members));
    this.#onReviewed?.();
  }

  /**
   * Gives up the role of named node. Resolves once no node advertises this one, or after `handOverMsMax`. This node keeps serving in the
   * meantime.
   */
  async handOver(): Promise<void> {
    const { lasting } = this.#parts();
    const isDone = (): boolean => this.#named === undefined || !this.#isAdvertised();
    this.#stage = 'handing-over';
    this.review();
    if (!this.#own.isAsked || isDone()) return;
    await new Promise<void>((resolve) => {
      const cancel = lasting.clock.startTimer(replicaLimits.handOverMsMax, resolve);
      this.#onReviewed = () => {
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

  get #gossips(): boolean {
    return this.#parts().tenure.placement.level >= levelFor.naming;
  }

  /** The id of this member's node. It differs from the member's id only for a worker. */
  get #ownNode(): NodeId {
    const { id: self, members } = this.#parts().tenure.config;
    return members.find(({ id }) => id === self)?.node ?? self;
  }

  /** Whether this node, or any peer that is up, names this node. */
  #isAdvertised(): boolean {
    const node = this.#ownNode;
    return this.#named === node || this.#view.heard.some(({ named }) => named === node);
  }

  /** Why this member can't serve although it has a quorum. */
  #localProblem(nowMs: number): string | undefined {
    const { lasting, tenure } = this.#parts();
    // When a whole region fails or returns, the members notice at slightly different times. That must move no client.
    const isAlone = nowMs - this.#aloneSinceMs >= tenure.config.timing.peerDownAfterMs;
    return isAlone ? noLinkHome : lasting.nodeClock.mintProblem?.message;
  }

  /** A member that can't forward writes to their home region is unhealthy only if clients would be better off at a peer. */
  #checkHomeLinks(nowMs: number): void {
    const { lasting, record } = this.#parts();
    const { regions } = lasting;
    const { isAway } = regions.homeRequests;
    const isHome = (name: string): boolean =>
      record.regions?.homes?.some(({ home }) => home === name) === true;
    this.#reachesHome =
      isAway &&
      regions.missingHome === undefined &&
      regions.status().every(({ name, up }) => up.length > 0 || !isHome(name));
    const isAlone =
      isAway &&
      !this.#reachesHome &&
      this.#view.heard.some(({ isFit, reachesHome }) => isFit && reachesHome === true);
    this.#aloneSinceMs = isAlone ? Math.min(this.#aloneSinceMs, nowMs) : Infinity;
  }

  /** A cached `reachesQuorum`, which rescans the partitions only when the live peers or the placement have changed. */
  #reachesQuorum(members: ReadonlyMap<NodeId, unknown>): boolean {
    const { config, placement } = this.#parts().tenure;
    const up = [...members.keys()].join();
    if (this.#quorum?.placement !== placement || this.#quorum.up !== up) {
      const isReached = reachesQuorum(placement, config.quorum, (id) => members.has(id));
      this.#quorum = { placement, up, isReached };
    }
    return this.#quorum.isReached;
  }

  #announceSoon(): void {
    if (!this.#gossips) return;
    const { lasting, heartbeat } = this.#parts();
    this.#cancelAnnouncement ??= lasting.clock.startTimer(replicaLimits.namingAnnounceMs, () => {
      this.#cancelAnnouncement = undefined;
      heartbeat.announce();
    });
  }

  #setNamed(named: NodeId | undefined): void {
    if (named === this.#named) return;
    this.#named = named;
    for (const listener of this.#listeners) listener.onNamed(named);
  }

  #setHealthy(healthy: readonly NodeId[]): void {
    if (healthy.join() === this.#healthy.join()) return;
    this.#healthy = healthy;
    for (const listener of this.#listeners) listener.onHealthy?.();
  }
}

/**
 * Whether to treat a peer as able to serve clients. A peer that has not chosen a node yet has just started, and will be able to serve soon.
 * Treating it as healthy makes nodes that start together choose the same node.
 */
function countsAsFit(naming: Naming | undefined): boolean {
  // compat(level 4): earlier releases don't report `isFit`.
  return naming?.named === undefined || naming.isFit;
}
