/**
 * The `Transport` of one incarnation of a simulated node. It keeps at most one connection to each peer, and redials
 * automatically.
 */

import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import { isExpectedCluster } from '../../core/ring/cluster-id.ts';
import { firstLevel, latestLevel } from '../../core/ring/cluster-level.ts';
import { initialVersion, knownRegions, type ClusterRecord } from '../../core/ring/cluster-record.ts';
import { classifyUnknownPeer, type UnknownPeerInfo } from '../../core/ring/regions.ts';
import { isSameIncarnation } from '../../core/ring/incarnation.ts';
import type {
  PeerAdmission,
  ClusterOffer,
  LineageAdmission,
  MemberIntroduction,
  PeerInfo,
  IncarnationRefusal,
  PeerIdentity,
  PeerEndpoint,
  TransportConfig,
  Transport,
  TransportHandler,
} from '../../ports/transport.ts';
import { IncarnationCheck } from '../../replica/peers/identity/incarnation-check.ts';
import type { ProcessScope } from '../kernel/process-scope.ts';
import { canEarlierReleaseRead } from './earlier-release.ts';
import type { Endpoint, ConnectionEnd, SimConnection } from './sim-connection.ts';
import type { Scheduler } from '../kernel/scheduler.ts';
import type { SimRandom } from '../kernel/sim-random.ts';

/** The parts of the network that a transport needs. */
export interface TransportNetwork {
  readonly scheduler: Scheduler;
  readonly random: SimRandom;
  /** Called before each frame is sent. It may crash the sender, and the frame is then lost. */
  beforeSend: ((from: NodeId, frame: Uint8Array) => void) | undefined;
  /** Starts connecting to a peer. Returns false if the attempt fails immediately. */
  dial(from: SimTransport, to: NodeId): boolean;
  /** Called when the transport has stopped cleanly. */
  onTransportClosed(transport: SimTransport): void;
}

interface OpenPeer {
  readonly connection: SimConnection;
  readonly end: ConnectionEnd;
  readonly identity: PeerIdentity;
  readonly maxLevel: number;
  /** When the last frame arrived or, if none has arrived yet, when the connection opened. */
  lastFrameMicros: number;
}

/** Backoff before redialling after a failed or lost connection. It doubles from `min` up to `max`. */
const redialRangeMicros = { min: 20_000, max: 1_000_000 };

export class SimTransport implements Transport, Endpoint {
  readonly self: PeerInfo;
  readonly scope: ProcessScope;
  readonly #network: TransportNetwork;
  readonly #admission: PeerAdmission;
  #peerIds: readonly NodeId[];
  /** The version of the cluster record that lists the current peers. */
  record: TransportConfig & Partial<Pick<ClusterRecord, 'founding'>>;
  /** The highest compatibility level that this node supports. */
  readonly maxLevel: number;
  readonly #openPeers = new Map<NodeId, OpenPeer>();
  readonly #backoffMicros = new Map<NodeId, number>();
  readonly #diallingPeers = new Set<NodeId>();
  #handler: TransportHandler | undefined;

  constructor(options: {
    readonly self: PeerInfo;
    readonly scope: ProcessScope;
    /** Decides which incarnations of peers may connect. The default knows only the incarnations seen since this transport started. */
    readonly admission?: PeerAdmission;
    readonly network: TransportNetwork;
    readonly peers: readonly NodeId[];
    readonly record?: SimTransport['record'];
    readonly maxLevel?: number | undefined;
  }) {
    this.self = options.self;
    this.scope = options.scope;
    this.#admission = options.admission ?? new IncarnationCheck();
    this.#network = options.network;
    this.#peerIds = options.peers;
    this.record = options.record ?? { version: initialVersion, level: firstLevel };
    this.maxLevel = options.maxLevel ?? latestLevel;
  }

  get id(): NodeId {
    return this.self.id;
  }

  /** True if this transport has started and has not been stopped, and its process is alive. */
  get isListening(): boolean {
    return this.#handler !== undefined && this.scope.isAlive;
  }

  isDialling(peer: NodeId): boolean {
    return this.#diallingPeers.has(peer);
  }

  start(handler: TransportHandler): Promise<void> {
    this.#handler = handler;
    for (const peer of this.#peerIds) this.#dialLater(peer, redialRangeMicros.min);
    return Promise.resolve();
  }

  setPeers(peers: readonly PeerEndpoint[], record: TransportConfig): void {
    const previousIds = this.#peerIds;
    this.record = record;
    this.#peerIds = peers.map(({ id }) => id);
    for (const [id, { connection, end, identity, maxLevel }] of [...this.#openPeers]) {
      if (this.isMember(id) && identity.founding === undefined && maxLevel >= record.level) continue;
      const reason = this.isMember(id)
        ? 'the peer runs an earlier release'
        : 'the peer is no longer a member';
      this.#openPeers.delete(id);
      connection.closeFrom(end, reason);
      this.#handler?.onDisconnected(identity, reason);
      if (this.isMember(id)) this.#dialLater(id, redialRangeMicros.max);
    }
    if (!this.isListening) return;
    for (const id of this.#peerIds) if (!previousIds.includes(id)) this.#dialLater(id, redialRangeMicros.min);
  }

  isMember(id: NodeId): boolean {
    return this.#peerIds.includes(id);
  }

  send(to: NodeId, frame: Uint8Array, tail?: Uint8Array): boolean {
    if (this.isListening) this.#network.beforeSend?.(this.id, frame);
    const peer = this.#openPeers.get(to);
    if (peer === undefined || !this.isListening) return false;
    return peer.connection.send(peer.end, tail === undefined ? frame : concatenate(frame, tail));
  }

  /** The simulation does not batch frames, so there is nothing to flush. */
  flushAfter(work: () => void): void {
    work();
  }

  isConnected(peer: NodeId): boolean {
    return this.#openPeers.has(peer);
  }

  levelWith(peer: NodeId): number | undefined {
    const openPeer = this.#openPeers.get(peer);
    return openPeer && Math.min(this.maxLevel, openPeer.maxLevel);
  }

  stop(): Promise<void> {
    this.#handler = undefined;
    for (const peer of this.#openPeers.values()) peer.end.isOpen = false;
    this.#openPeers.clear();
    this.#network.onTransportClosed(this);
    return Promise.resolve();
  }

  /** Whether a peer supports the compatibility level of the cluster. */
  isCompatibleWith(peer: Endpoint): boolean {
    return peer.maxLevel >= this.record.level;
  }

  /** The cluster id that this node announces to a peer in the handshake; undefined if this node has no cluster id yet. */
  createOffer(peer: Endpoint): ClusterOffer | undefined {
    const { cluster } = this.#admission;
    if (cluster?.id === undefined) return undefined;
    return { clusterId: cluster.id, disk: this.self.log.generation, knowsPeer: cluster.knowsPeer(peer.self) };
  }

  introduceTo(peer: NodeId): MemberIntroduction {
    const { cluster, lineage } = this.#admission;
    return { ...this.self, clusterId: cluster?.id, report: lineage?.reportTo(peer) };
  }

  /** This node's lineage rules, if they apply to the peer: only to a member of this region. */
  lineageFor(peer: Endpoint): LineageAdmission | undefined {
    const isLocalMember = this.isMember(peer.id) && peer.record.founding === this.record.founding;
    return isLocalMember ? this.#admission.lineage : undefined;
  }

  /** If this node has no cluster id yet, considers adopting the id that another member has announced. */
  considerOffer(peer: Endpoint, offer: ClusterOffer | undefined, direction: 'inbound' | 'outbound'): void {
    const { cluster } = this.#admission;
    if (offer === undefined || cluster === undefined || cluster.id !== undefined) return;
    if (!this.isListening || !this.isMember(peer.id) || this.#findRegion(peer) !== undefined) return;
    if (!cluster.offerClusterId(peer.id, offer, direction)) return;
    for (const { connection, end } of [...this.#openPeers.values()]) {
      connection.close(end, 'adopted a cluster id');
      connection.closeFrom(end, 'adopted a cluster id');
    }
  }

  /**
   * Whether a peer announces the expected cluster id. Also returns true for a node from an unrelated cluster, because a later step of the
   * handshake refuses such a node.
   */
  isSameCluster(peer: Endpoint): boolean {
    const region = this.#findRegion(peer);
    if (region === undefined && peer.record.founding !== this.record.founding) return true;
    return isExpectedCluster(peer.createOffer(this)?.clusterId, {
      localId: this.#admission.cluster?.id,
      region,
    });
  }

  #findRegion({ record }: Endpoint): UnknownPeerInfo['region'] {
    return this.record.regions?.others.find(({ founding }) => founding === record.founding);
  }

  /** The reason to refuse a peer's incarnation; undefined if it is accepted. */
  checkIncarnation(peer: PeerInfo): IncarnationRefusal | undefined {
    return this.#admission.check(peer, (knownIncarnation) => {
      const openPeer = this.#openPeers.get(peer.id);
      if (openPeer === undefined || !isSameIncarnation(openPeer.identity, knownIncarnation)) return false;
      const silentMs = (this.#network.scheduler.nowMicros - openPeer.lastFrameMicros) / 1_000;
      return (
        Math.min(silentMs, this.#handler?.unansweredMs?.(openPeer.identity) ?? Infinity) <
        limits.peerSilenceMsMax
      );
    });
  }

  /** Stores a peer's incarnation. Returns a promise if the handshake must wait for a disk write, and otherwise undefined. */
  recordIncarnation(peer: PeerInfo): Promise<void> | undefined {
    return this.#admission.persist(peer);
  }

  /** Called when a peer has refused this incarnation. */
  onRefused(peer: NodeId, refusal: IncarnationRefusal): void {
    this.scope.enter(() => {
      if (this.isListening) this.#admission.onRefusedBy(peer, refusal);
    });
  }

  /** Decides how the handshake treats a non-member, such as a removed node or a node from another region. */
  classifyNonMember({ record: { founding: clusterFingerprint } }: Endpoint): UnknownPeerInfo {
    // Test transports without a cluster record all belong to one cluster.
    if (clusterFingerprint === this.record.founding) return { since: this.record.version };
    return classifyUnknownPeer(knownRegions(this.record), clusterFingerprint ?? 0);
  }

  /** Called when a peer has refused the connection because this node is not in the peer's member list. */
  onUnknownToPeer(peer: NodeId, recordVersion: number): void {
    this.scope.enter(() => {
      if (this.isListening) this.#handler?.onRefusedAsUnknown(peer, recordVersion);
    });
  }

  /**
   * Accepts a connection to a peer, whichever end dialled it, and closes any older connection to that peer. Returns false if this process
   * is dead or paused, or has seen a later incarnation of the peer.
   */
  accept(connection: SimConnection, end: ConnectionEnd, from: Endpoint): boolean {
    this.#diallingPeers.delete(from.id);
    if (!this.isListening || this.scope.isPaused) return false;
    if (this.#admission.check(from.self, () => false) !== undefined || !this.isCompatibleWith(from))
      return false;
    const existing = this.#openPeers.get(from.id);
    if (existing !== undefined) {
      // A peer redials only after abandoning the old connection, so that connection is dead even if this end has not noticed.
      this.#openPeers.delete(from.id);
      existing.connection.closeFrom(existing.end, 'replaced by a new connection');
      this.#handler?.onDisconnected(existing.identity, 'replaced by a new connection');
    }
    const { id, incarnation, life: nonce } = from.self;
    const { founding: clusterFingerprint } = from.record;
    const isLocalRegion = this.isMember(from.id) || clusterFingerprint === undefined;
    const identity: PeerIdentity = {
      id,
      incarnation,
      life: nonce,
      ...(isLocalRegion ? {} : { founding: clusterFingerprint }),
    };
    end.isOpen = true;
    const lastFrameMicros = this.#network.scheduler.nowMicros;
    this.#openPeers.set(from.id, { connection, end, identity, maxLevel: from.maxLevel, lastFrameMicros });
    this.#backoffMicros.delete(from.id);
    this.#admission.onAcceptedBy(from.id);
    this.#handler?.onConnected(identity);
    return true;
  }

  /**
   * Called when a connection has closed. A paused process handles the close only when it resumes. By then it may have a new connection to
   * the peer.
   */
  onConnectionLost(connection: SimConnection, peer: Endpoint, reason: string): void {
    this.scope.enter(() => {
      const openPeer = this.#openPeers.get(peer.id);
      if (openPeer?.connection !== connection) return;
      this.#openPeers.delete(peer.id);
      this.#handler?.onDisconnected(openPeer.identity, reason);
      this.#dialLater(peer.id, redialRangeMicros.min);
    });
  }

  onFrame(from: Endpoint, frame: Uint8Array): void {
    const openPeer = this.#openPeers.get(from.id);
    if (openPeer === undefined || !this.isListening) return;
    if (this.maxLevel < latestLevel && !canEarlierReleaseRead(frame, this.maxLevel)) return;
    openPeer.lastFrameMicros = this.#network.scheduler.nowMicros;
    this.#handler?.onFrame(openPeer.identity, frame);
  }

  onDialFailed(peer: NodeId): void {
    this.#diallingPeers.delete(peer);
    if (!this.isListening || this.#openPeers.has(peer)) return;
    const backoffMicros = this.#backoffMicros.get(peer) ?? redialRangeMicros.min;
    this.#backoffMicros.set(peer, Math.min(2 * backoffMicros, redialRangeMicros.max));
    this.#dialLater(peer, backoffMicros);
  }

  #dialLater(peer: NodeId, meanDelayMicros: number): void {
    const { scheduler, random } = this.#network;
    scheduler.after(meanDelayMicros / 2 + random.below(meanDelayMicros), () => {
      if (
        !this.isListening ||
        this.#openPeers.has(peer) ||
        this.#diallingPeers.has(peer) ||
        !this.isMember(peer)
      )
        return;
      this.#diallingPeers.add(peer);
      if (!this.#network.dial(this, peer)) this.onDialFailed(peer);
    });
  }
}

function concatenate(head: Uint8Array, tail: Uint8Array): Uint8Array {
  const frame = new Uint8Array(head.length + tail.length);
  frame.set(head);
  frame.set(tail, head.length);
  return frame;
}
