/**
 * Tracks the "named" node, which is the node advertised to clients (`choose-named.ts`). Notifies peers and frontends when a different node
 * is named.
 *
 * Each node's choice is piggybacked on heartbeat replies. Once any client has asked which node is named, a node also announces each change
 * immediately, by asking all peers for a heartbeat probe. Until then, no extra messages are sent.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { Naming, NodeCondition } from '../../protocol/messages.ts';
import type { Heartbeat } from '../peers/heartbeat.ts';
import type { NodeClock } from '../peers/node-clock.ts';
import type { PeerHealth } from '../peers/peer-health.ts';
import { replicaLimits } from '../replica-limits.ts';
import { chooseFirst, chooseNamed, isConfirmed, noChoice, reachesQuorum } from './choose-named.ts';

export interface NamingListener {
  /** Called when the named node changes; undefined means that there is none. */
  onNamed(named: NodeId | undefined): void;
  /**
   * Called when this node can't serve, so its clients should look up the named node again. Repeats at each heartbeat while peers may still
   * advertise this node.
   */
  onUnfit(): void;
}

/** The interface through which frontends look up the named node. */
export interface NamingApi {
  readonly clusterName: string;
  /** Returns the named node, or undefined if no healthy node is known. The first call also turns on immediate announcement of changes. */
  ask(): NodeId | undefined;
  /** Calls `onNamed` now, and at each change. */
  follow(listener: NamingListener): void;
}

interface NodeParts {
  readonly lasting: { readonly clock: Clock; readonly health: PeerHealth; readonly nodeClock: NodeClock };
  readonly tenure: { readonly config: NodeConfig; readonly placement: PlacementTable };
  readonly heartbeat: Pick<Heartbeat, 'announce'>;
}

const newsFields = ['named', 'seesNamed', 'isFit', 'isAsked'] as const;

export class NodeNaming implements NamingApi {
  readonly #parts: () => NodeParts;
  readonly #listeners: NamingListener[] = [];
  #own: Naming = { ...noChoice, isFit: false, isAsked: false };
  #wasAsked = false;
  #heard: readonly Naming[] = [];
  #named: NodeId | undefined;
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

  /** The naming state that this node reports to its peers in heartbeats. */
  tell(): Pick<NodeCondition, 'naming'> {
    return this.#gossips ? { naming: this.#own } : {};
  }

  /** Called every `heartbeatMs`. */
  beat(): void {
    this.review();
    const { isFit, isAsked } = this.#own;
    if (isFit || !isAsked || this.#parts().lasting.clock.monotonicNow() > this.#shedsUntilMs) return;
    for (const listener of this.#listeners) listener.onUnfit();
  }

  /** Recomputes the choice. Called whenever a peer has replied or gone down. */
  review(): void {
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
    const canServe = hasQuorum && lasting.nodeClock.mintProblem === undefined;
    const isFit = canServe && this.#stage === 'serving';
    const heard = (this.#heard = [...up.values()].filter((naming) => naming !== undefined));
    const view = {
      heard,
      hasQuorum,
      members: members.map(({ id, node = id }) => ({
        node,
        isFit: id === self ? isFit : up.has(id) && countsAsFit(up.get(id)),
      })),
    };
    const before = this.#own;
    const choice = this.#gossips ? chooseNamed(before, view) : chooseFirst(view);
    const isAsked = this.#wasAsked || before.isAsked || heard.some((each) => each.isAsked);
    this.#own = { ...choice, isFit, isAsked };
    if (before.isFit && !canServe) {
      this.#shedsUntilMs = nowMs + replicaLimits.shedClientsFactor * timing.peerDownAfterMs;
    }
    if (isAsked && newsFields.some((field) => before[field] !== this.#own[field])) this.#announceSoon();
    this.#setNamed(isConfirmed(choice, heard) ? choice.named : undefined);
    this.#onReviewed?.();
  }

  /**
   * Gives up the role of named node. Resolves once no node advertises this one, or after `handOverMsMax`. This node keeps serving in the
   * meantime.
   */
  async handOver(): Promise<void> {
    const { lasting, tenure } = this.#parts();
    const { id: self, members } = tenure.config;
    const node = members.find(({ id }) => id === self)?.node ?? self;
    const isDone = (): boolean =>
      this.#named === undefined || (this.#named !== node && this.#heard.every(({ named }) => named !== node));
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
}

/**
 * Whether to treat a peer as able to serve clients. A peer that has not chosen a node yet has just started, and will be able to serve soon.
 * Treating it as healthy makes nodes that start together choose the same node.
 */
function countsAsFit(naming: Naming | undefined): boolean {
  // compat(level 4): earlier releases don't report `isFit`.
  return naming?.named === undefined || naming.isFit;
}
