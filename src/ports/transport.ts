/**
 * Messages between nodes, as a port. Frames are opaque bytes; `protocol/` gives them their meaning.
 *
 * A healthy connection delivers each frame at most once and in order, except that shorter frames may pass one of more than
 * `limits.peerPieceBytes`. Frames may get lost, and the simulator also doubles and reorders them.
 *
 * The transport keeps one connection per peer and reconnects by itself, with jittered backoff. It reports
 * a peer as connected after the handshake, which compares the name and the id of the cluster, the placement with
 * which it was founded, and the lives of both ends.
 */

import type { NodeId } from '../core/config.ts';
import type { LoggedLife, NodeLife } from '../core/node-life.ts';
import type { ClusterRecord, RecordHead } from '../core/ring/cluster-record.ts';

/**
 * The peer at the other end, as named in its handshake. Every start has a new incarnation, which makes replies to an earlier one
 * void.
 */
export interface PeerIdentity extends NodeLife {
  readonly id: NodeId;
  /**
   * The identity of the peer's cluster, if the peer has joined another region and the record here doesn't
   * name it yet.
   */
  readonly founding?: number;
}

/** A node's own part of the handshake. Its log position dates from the start of this life. */
export interface Introduction extends PeerIdentity, LoggedLife {}

/** Refuses a life, because another known life of the same node is as new, or had written more. */
export interface LifeRefusal {
  /** `ID_IN_USE`: the known life is connected to the refusing node, which has heard it lately. */
  readonly code: 'ROLLED_BACK' | 'ID_IN_USE';
  readonly known: NodeLife;
}

/** The cluster id of a peer, with the facts by which a node without an id decides whether to adopt it. */
export interface ClusterOffer {
  readonly clusterId: string;
  /** The generation of the peer's disk. */
  readonly disk: string;
  /** Whether the peer has said that it remembers the disk of the node that gets the offer. */
  readonly hasMet: boolean;
}

/** The cluster id of this node. Both ends compare ids before anything else. */
export interface ClusterAdmission {
  readonly id: string | undefined;
  /** Whether this node remembers the peer with this disk. */
  hasMet(peer: Introduction): boolean;
  /**
   * A member has shown its id, on a connection that it dialled (`inbound`) or that this node dialled. Returns true if this node
   * had no id and adopts this one. The transport must then close its connections, which were made without an id.
   */
  consider(peer: NodeId, offer: ClusterOffer, direction: 'inbound' | 'outbound'): boolean;
}

/**
 * Decides which lives of peers may connect, and hears how peers receive this node's own life. Both ends ask
 * before a connection opens; a connection carries frames only if both accept it.
 */
export interface Admission {
  /** Without it, this node has no cluster id and adopts none. */
  readonly cluster?: ClusterAdmission | undefined;
  /**
   * The reason to refuse `peer`, or undefined to admit it. `isPresent` tells whether a life is connected here
   * and was heard lately.
   */
  judge(peer: Introduction, isPresent: (known: NodeLife) => boolean): LifeRefusal | undefined;
  /**
   * Stores the life of an admitted peer. The connection opens when the promise resolves; it never rejects.
   * Undefined if the life is stored already.
   */
  remember(peer: Introduction): Promise<void> | undefined;
  /** A connection to the peer has opened: the peer accepted this node's life as the latest. */
  welcomedBy(peer: NodeId): void;
  /** The peer refused this node's life. This may be called at every attempt to connect. */
  refusedBy(peer: NodeId, refusal: LifeRefusal): void;
}

export interface TransportHandler {
  /** The handler may keep `frame`, which never changes afterwards. Must not throw. */
  onFrame(from: PeerIdentity, frame: Uint8Array): void;
  onConnected(peer: PeerIdentity): void;
  onDisconnected(peer: PeerIdentity, reason: string): void;
  /**
   * A peer refuses this node as a stranger. It tells the version of its cluster record, or the version since which it has given
   * up the region of this node. This may be called at every attempt to connect.
   */
  onUnknown(by: NodeId, recordVersion: number): void;
  /**
   * For how long a peer has been silent since it was probed; 0 if it was not. In a large cluster a healthy connection may be idle for
   * many seconds, so only such silence shows that it is dead. Without this method any silence does.
   */
  unansweredMs?(peer: PeerIdentity): number;
}

/** Another member or a node of another region, and its address for peers. */
export interface PeerPlace {
  readonly id: NodeId;
  /** `host:port` */
  readonly address: string;
  /** The identity of the peer's cluster if it differs from this node's, see `ClusterRecord.founding`. */
  readonly founding?: number;
}

/** The parts of the cluster record on which connections depend. */
export type PeersRecord = RecordHead & Partial<Pick<ClusterRecord, 'regions' | 'lastRegions'>>;

export interface Transport {
  /** Starts connecting to every other member and accepting their connections. */
  start(handler: TransportHandler): Promise<void>;
  /**
   * Changes the other members. Connections to former ones are closed. Only members, and nodes that have joined another region
   * since, are let in. `record` is the cluster record that names the members: strangers learn its version, and all nodes must
   * speak its level.
   */
  setPeers(peers: readonly PeerPlace[], record: PeersRecord): void;
  /**
   * Queues one frame. Frames of one turn of the event loop leave in one write, except long ones, which others may pass. Never
   * blocks, never throws. Returns false if the frame was dropped, because the peer is not connected or its queue is full.
   *
   * `tail` holds the end of the frame if it lies in other memory, which saves copying a long value behind its
   * head. Neither part may change afterwards.
   */
  send(to: NodeId, frame: Uint8Array, tail?: Uint8Array): boolean;
  /**
   * Runs `work`, then sends the queued frames immediately. For the last work of a turn, whose frames would otherwise wait for the
   * end of the next one.
   */
  flushAfter(work: () => void): void;
  isConnected(peer: NodeId): boolean;
  /**
   * The latest level of a cluster (`core/ring/cluster-level.ts`) that both this node and a peer speak; undefined without a
   * connection.
   */
  levelWith(peer: NodeId): number | undefined;
  /**
   * Sends the queued frames that can leave quickly, then closes all connections. From now on the handler is
   * not called any more, not even for closed connections.
   */
  stop(): Promise<void>;
}
