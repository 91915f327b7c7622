/**
 * The interface for messaging between nodes. The transport treats frames as opaque bytes; `protocol/` defines their format.
 *
 * A healthy connection delivers each frame at most once and in order, except that smaller frames may overtake a frame larger than
 * `limits.peerFragmentBytes`. Frames may be lost, and the simulator also duplicates and reorders them.
 *
 * The transport keeps one connection per peer and reconnects automatically, with jittered backoff. It reports a peer as connected after the
 * handshake, which compares the cluster's name, id and initial placement table, and checks the incarnations of both ends.
 */

import type { NodeId } from '../core/config.ts';
import type { IncarnationWithLog, IncarnationId } from '../core/cluster/incarnation.ts';
import type { ClusterRecord, ClusterRecordHeader } from '../core/cluster/cluster-record.ts';

/**
 * The identity that a peer presented in its handshake. A node gets a new incarnation at every start, and replies addressed to its earlier
 * incarnations are then invalid.
 */
export interface PeerIdentity extends IncarnationId {
  readonly id: NodeId;
  /**
   * The fingerprint of the peer's cluster (`ClusterRecord.founding`). Set only if the peer is a new member of another region, and the
   * local cluster record doesn't list it yet.
   */
  readonly founding?: number;
}

/** The identity that a node sends in the handshake, with its log position at the start of this incarnation. */
export interface PeerInfo extends PeerIdentity, IncarnationWithLog {}

/** The reason for rejecting a peer's incarnation: another known incarnation of the same node is at least as new, or had a longer log. */
export interface IncarnationRefusal {
  /** `ID_IN_USE`: the known incarnation is still connected to the refusing node, and was heard from recently. */
  readonly code: 'ROLLED_BACK' | 'ID_IN_USE';
  readonly known: IncarnationId;
}

/** A peer's cluster id, with the information that a node without a cluster id needs to decide whether to adopt it. */
export interface ClusterOffer {
  readonly clusterId: string;
  /** The generation id of the peer's data directory. */
  readonly disk: string;
  /** Whether the peer has seen the receiving node before, with the disk generation that the receiver has now. */
  readonly knowsPeer: boolean;
}

/** Manages this node's cluster id. The handshake compares cluster ids before it checks membership and incarnations. */
export interface ClusterAdmission {
  readonly id: string | undefined;
  /** Whether this node has seen the peer before, with the same disk generation. */
  knowsPeer(peer: PeerInfo): boolean;
  /**
   * Called when a member presents its cluster id. `direction` is `inbound` if that member opened the connection. Returns true if this node
   * had no cluster id and has adopted the offered id. The transport must then close its existing connections, because they were established
   * without an id.
   */
  offerClusterId(peer: NodeId, offer: ClusterOffer, direction: 'inbound' | 'outbound'): boolean;
}

/** What a member of this region has said about itself in a handshake. */
export interface MemberIntroduction {
  readonly id: NodeId;
  readonly log: Pick<PeerInfo['log'], 'generation' | 'entries'>;
  readonly clusterId?: string | undefined;
}

/**
 * Decides which incarnations of peers may connect, and is notified of whether peers accept this node's incarnation. Both ends run the check
 * during the handshake, and a connection carries frames only if both accept it.
 */
export interface PeerAdmission {
  /** If this is undefined, the node has no cluster id and never adopts one. */
  readonly cluster?: ClusterAdmission | undefined;
  /** Called when a listed node belongs to a cluster that has an id, and of which this node is no member. */
  onNotMember?(peer: NodeId): void;
  /** Returns the reason to refuse a member whose data is from another side, or whose empty or outdated disk would replace an awaited one. */
  readonly checkSide?: ((member: MemberIntroduction & PeerInfo) => string | undefined) | undefined;
  /**
   * Returns the reason to refuse `peer`, or undefined to admit it. `isAlive` returns whether an incarnation is connected to this node and
   * was heard from recently.
   */
  check(peer: PeerInfo, isAlive: (known: IncarnationId) => boolean): IncarnationRefusal | undefined;
  /**
   * Persists the incarnation of an admitted peer. The connection opens when the promise resolves. The promise never rejects. Returns
   * undefined if the incarnation is already stored.
   */
  persist(peer: PeerInfo): Promise<void> | undefined;
  /** Called when a connection opens, which means that the peer accepted this node's incarnation as the latest. */
  onAcceptedBy(peer: NodeId): void;
  /** Called when the peer refuses this node's incarnation, possibly on every connection attempt. */
  onRefusedBy(peer: NodeId, refusal: IncarnationRefusal): void;
}

export interface TransportHandler {
  /** The handler may keep `frame`, which never changes afterwards. Must not throw. */
  onFrame(from: PeerIdentity, frame: Uint8Array): void;
  onConnected(peer: PeerIdentity): void;
  onDisconnected(peer: PeerIdentity, reason: string): void;
  /**
   * Called when a peer refuses this node as unknown, possibly on every connection attempt. `recordVersion` is the version of the peer's
   * cluster record. If the peer has removed this node's region, it is instead the version in which the region was removed.
   */
  onRefusedAsUnknown(peerId: NodeId, recordVersion: number): void;
  /**
   * How long the peer has left a probe unanswered; 0 if no probe is outstanding. In a large cluster a healthy connection may be idle for
   * many seconds, so only an unanswered probe shows that the connection is dead. If this method is absent, any long silence counts as a
   * failure.
   */
  unansweredMs?(peer: PeerIdentity): number;
}

/** A peer's id and its internode address. The peer may belong to this region or another. */
export interface PeerEndpoint {
  readonly id: NodeId;
  /** `host:port` */
  readonly address: string;
  /** The fingerprint of the peer's cluster (`ClusterRecord.founding`), if the peer belongs to another region. */
  readonly founding?: number;
}

/** The parts of the cluster record on which connections depend. */
export type TransportConfig = ClusterRecordHeader & Partial<Pick<ClusterRecord, 'regions' | 'lastRegions'>>;

export interface Transport {
  /** Starts connecting to every other member and accepting their connections. */
  start(handler: TransportHandler): Promise<void>;
  /**
   * Replaces the set of peers, and closes connections to former peers. Only members, and nodes that have newly joined another region, may
   * connect. `record` is the cluster record that lists the members. A refusal of an unknown node includes that record's version. All nodes
   * must support the record's compatibility level.
   */
  setPeers(peers: readonly PeerEndpoint[], record: TransportConfig): void;
  /**
   * Queues one frame. All frames queued in one event loop tick are sent in a single write, except large frames, which may be overtaken.
   * Never blocks or throws. Returns false if the frame was dropped because the peer is not connected or its queue is full.
   *
   * If `tail` is given, it is sent as the rest of the frame, which avoids copying a large value. The caller must not modify either buffer
   * afterwards.
   */
  send(to: NodeId, frame: Uint8Array, tail?: Uint8Array): boolean;
  /**
   * Runs `work`, then sends the queued frames immediately. Use it for work that runs at the end of a tick, whose frames would otherwise
   * wait until the end of the next tick.
   */
  flushAfter(work: () => void): void;
  isConnected(peer: NodeId): boolean;
  /** The nodes that keep dialling this node, although its cluster record does not list them. */
  listUnknownNodes?(): readonly NodeId[];
  /**
   * The highest compatibility level (`core/cluster/cluster-level.ts`) that both this node and a peer support; undefined without a connection.
   */
  levelWith(peer: NodeId): number | undefined;
  /**
   * Flushes the queued frames that can be sent quickly, then closes all connections. The handler receives no further calls, not even
   * `onDisconnected`.
   */
  stop(): Promise<void>;
}
