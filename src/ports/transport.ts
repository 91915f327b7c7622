/**
 * Messages between nodes, as a port. Frames are opaque bytes; `protocol/` gives them their meaning.
 *
 * A healthy connection delivers each frame at most once and in order, except that smaller frames may overtake a frame larger than
 * `limits.peerPieceBytes`. Frames may get lost, and the simulator also duplicates and reorders them.
 *
 * The transport keeps one connection per peer and reconnects automatically, with jittered backoff. It reports a peer as connected
 * after the handshake, which compares the cluster's name, id and initial placement table, and checks the incarnations of both ends.
 *
 * A life is one run of a node's process, identified by an incarnation number and a random nonce. The cluster record is the cluster's
 * configuration (members, partition owners and settings), chosen by consensus.
 */

import type { NodeId } from '../core/config.ts';
import type { LoggedLife, NodeLife } from '../core/node-life.ts';
import type { ClusterRecord, RecordHead } from '../core/ring/cluster-record.ts';

/**
 * The peer at the other end, as named in its handshake. Every start has a new incarnation, which
 * invalidates replies to earlier incarnations.
 */
export interface PeerIdentity extends NodeLife {
  readonly id: NodeId;
  /**
   * The fingerprint of the peer's cluster (`ClusterRecord.founding`). Set only if the peer is a new member of another region, and the
   * local cluster record doesn't list it yet.
   */
  readonly founding?: number;
}

/** A node's own part of the handshake. Its log position is from the start of this incarnation. */
export interface Introduction extends PeerIdentity, LoggedLife {}

/** Refuses an incarnation, because another known incarnation of the same node is at least as new, or had a longer log. */
export interface LifeRefusal {
  /** `ID_IN_USE`: the known incarnation is still connected to the refusing node, and was heard from recently. */
  readonly code: 'ROLLED_BACK' | 'ID_IN_USE';
  readonly known: NodeLife;
}

/** The cluster id of a peer, with the facts by which a node without an id decides whether to adopt it. */
export interface ClusterOffer {
  readonly clusterId: string;
  /** The generation of the peer's disk. */
  readonly disk: string;
  /** Whether the peer says that it has seen the receiving node before, with its current disk. */
  readonly hasMet: boolean;
}

/** The cluster id of this node. Both ends compare ids before anything else. */
export interface ClusterAdmission {
  readonly id: string | undefined;
  /** Whether this node has seen the peer before, with the same disk generation. */
  hasMet(peer: Introduction): boolean;
  /**
   * Called when a member presents its cluster id, on a connection that the member dialled (`inbound`) or that this node dialled.
   * Returns true if this node had no id and adopts the offered id. The transport must then close its connections, which were made
   * without an id.
   */
  consider(peer: NodeId, offer: ClusterOffer, direction: 'inbound' | 'outbound'): boolean;
}

/**
 * Decides which incarnations of peers may connect, and learns whether peers accept this node's incarnation. Both
 * ends check before a connection opens; a connection carries frames only if both accept it.
 */
export interface Admission {
  /** Without it, this node has no cluster id and adopts none. */
  readonly cluster?: ClusterAdmission | undefined;
  /**
   * The reason to refuse `peer`, or undefined to admit it. `isPresent` returns whether an incarnation is connected here
   * and was heard recently.
   */
  judge(peer: Introduction, isPresent: (known: NodeLife) => boolean): LifeRefusal | undefined;
  /**
   * Persists the incarnation of an admitted peer. The connection opens when the promise resolves; it
   * never rejects. Undefined if the incarnation is already stored.
   */
  remember(peer: Introduction): Promise<void> | undefined;
  /** A connection to the peer has opened: the peer accepted this node's incarnation as the latest. */
  welcomedBy(peer: NodeId): void;
  /** The peer refused this node's incarnation. This may be called at every attempt to connect. */
  refusedBy(peer: NodeId, refusal: LifeRefusal): void;
}

export interface TransportHandler {
  /** The handler may keep `frame`, which never changes afterwards. Must not throw. */
  onFrame(from: PeerIdentity, frame: Uint8Array): void;
  onConnected(peer: PeerIdentity): void;
  onDisconnected(peer: PeerIdentity, reason: string): void;
  /**
   * A peer refuses this node as unknown. It reports the version of its cluster record, or the version in
   * which it dropped this node's region. This may be called at every attempt to connect.
   */
  onUnknown(by: NodeId, recordVersion: number): void;
  /**
   * For how long a peer has been silent since it was probed; 0 if it was not. In a large cluster a healthy connection may be idle for
   * many seconds, so only such silence shows that it is dead. Without this method, any silence counts.
   */
  unansweredMs?(peer: PeerIdentity): number;
}

/** Another member or a node of another region, and its address for peers. */
export interface PeerPlace {
  readonly id: NodeId;
  /** `host:port` */
  readonly address: string;
  /** The fingerprint of the peer's cluster (`ClusterRecord.founding`), if the peer belongs to another region. */
  readonly founding?: number;
}

/** The parts of the cluster record on which connections depend. */
export type PeersRecord = RecordHead & Partial<Pick<ClusterRecord, 'regions' | 'lastRegions'>>;

export interface Transport {
  /** Starts connecting to every other member and accepting their connections. */
  start(handler: TransportHandler): Promise<void>;
  /**
   * Sets the peers, and closes connections to former peers. Only members, and nodes that have since joined
   * another region, are admitted. `record` is the cluster record that lists the members: unknown nodes are
   * told its version, and all nodes must support its compatibility level.
   */
  setPeers(peers: readonly PeerPlace[], record: PeersRecord): void;
  /**
   * Queues one frame. The frames of one event loop tick are sent in one write, except large frames, which may be overtaken. Never
   * blocks, never throws. Returns false if the frame was dropped, because the peer is not connected or its queue is full.
   *
   * `tail` holds the end of the frame if it is in separate memory, which saves copying a large value. Neither part may change afterwards.
   */
  send(to: NodeId, frame: Uint8Array, tail?: Uint8Array): boolean;
  /**
   * Runs `work`, then sends the queued frames immediately. For the last work of a tick, whose frames
   * would otherwise wait for the end of the next tick.
   */
  flushAfter(work: () => void): void;
  isConnected(peer: NodeId): boolean;
  /**
   * The highest compatibility level (`core/ring/cluster-level.ts`) that both this node and a peer support; undefined without a connection.
   */
  levelWith(peer: NodeId): number | undefined;
  /**
   * Sends the queued frames that can leave quickly, then closes all connections. From now on the handler is
   * not called any more, not even for closed connections.
   */
  stop(): Promise<void>;
}
