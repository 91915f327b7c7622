/**
 * Decides which peers to probe at each heartbeat, and which rumours to spread (after SWIM, Das et al. 2002). A rumour is a node id sent
 * along with a probe; it asks the receiver to probe that node.
 *
 * A node probes its peers in round-robin order (the "rotation"). It probes a fixed number per heartbeat, so its idle traffic does not grow
 * with the cluster. A peer that leaves a probe unanswered is probed again at each heartbeat, and a rumour about it is sent to all peers. A
 * node whose own status has changed sends a rumour about itself.
 *
 * A rumour only triggers a direct probe. Requests are never relayed, so a peer counts as up only if this node can reach it directly. Clock
 * readings, Merkle hashes and status reports also come directly from the peer. If the cluster is so small that each heartbeat probes all
 * peers, rumours are unnecessary and are not sent.
 *
 * Some peer probes a dead node at every heartbeat, so detection time hardly depends on the cluster's size. Rumours are rare, so they are
 * broadcast instead of spreading over several heartbeats. The other region's nodes have a separate rotation. A broken link is noticed only
 * within a rotation, and a peer's clock reading or replication lag may be one rotation old.
 */

import type { NodeId } from '../../../core/config.ts';
import { replicaLimits } from '../../base/replica-limits.ts';

/** How many heartbeats it takes to probe each peer once. */
export function heartbeatsPerRotation(peerCount: number): number {
  return Math.max(1, Math.ceil(peerCount / replicaLimits.probesPerHeartbeat));
}

/** The state that this node has observed directly, as of a heartbeat. */
export interface PeerView {
  isUp(peer: NodeId): boolean;
  /** Whether the peer has failed to reply to the previous heartbeat's probe. */
  isOverdue(peer: NodeId): boolean;
  /** Whether this node's status has changed since the last heartbeat. */
  readonly hasStatusChanged: boolean;
}

export interface Probes {
  readonly peers: readonly NodeId[];
  /** The nodes that the probed peers are asked to probe. */
  readonly rumours: readonly NodeId[];
}

export class ProbeSchedule {
  readonly #selfId: NodeId;
  /** The peers in probing order. The order starts after this node's id, so that all nodes receive equally many probes per heartbeat. */
  #rotation: readonly NodeId[] = [];
  #nextIndex = 0;
  #probesAllPeers = true;
  /** The peers with an outstanding probe. `isRumoured` is true once a rumour about the peer has been sent or received. */
  readonly #pendingProbes = new Map<NodeId, { isRumoured: boolean }>();

  constructor(selfId: NodeId) {
    this.#selfId = selfId;
  }

  get peers(): readonly NodeId[] {
    return this.#rotation;
  }

  get spreadsRumours(): boolean {
    return !this.#probesAllPeers;
  }

  /**
   * Sets the peers to probe. `phase`, from 0 to 1, shifts the start of the rotation. The shift is
   * needed for peers in another region, because there, starting after this node's id would not spread the probes evenly.
   */
  setPeers(peers: readonly NodeId[], phase = 0): void {
    this.#probesAllPeers = heartbeatsPerRotation(peers.length) === 1;
    const sorted = peers.toSorted();
    const [higherIds, lowerIds] = [
      sorted.filter((id) => id > this.#selfId),
      sorted.filter((id) => id < this.#selfId),
    ];
    const [order, startIndex] = [[...higherIds, ...lowerIds], Math.floor(phase * peers.length)];
    this.#rotation = this.#probesAllPeers
      ? peers
      : [...order.slice(startIndex), ...order.slice(0, startIndex)];
    for (const peer of this.#pendingProbes.keys())
      if (!peers.includes(peer)) this.#pendingProbes.delete(peer);
  }

  /** Returns the probes to send at this heartbeat. */
  nextProbes(view: PeerView): Probes {
    const rotation = this.#rotation;
    if (this.#probesAllPeers) return { peers: rotation, rumours: [] };
    const rumours = view.hasStatusChanged ? [this.#selfId] : [];
    const peers = new Set<NodeId>();
    for (const [peer, probe] of this.#pendingProbes) {
      // A peer that is down is probed only when the rotation reaches it.
      if (!view.isUp(peer)) continue;
      peers.add(peer);
      if (probe.isRumoured || !view.isOverdue(peer)) continue;
      probe.isRumoured = true;
      rumours.push(peer);
    }
    if (rumours.length > 0) return { peers: rotation, rumours };
    for (let count = 0; count < replicaLimits.probesPerHeartbeat; count++) {
      this.#nextIndex %= rotation.length;
      for (const peer of rotation.slice(this.#nextIndex, ++this.#nextIndex)) peers.add(peer);
    }
    return { peers: [...peers], rumours };
  }

  /** Handles rumours received from a peer, and returns the nodes to probe immediately. */
  onRumours(from: NodeId, rumours: readonly NodeId[]): readonly NodeId[] {
    const rumouredPeers = rumours.filter((node) => this.#rotation.includes(node));
    // If the rumour is about its sender, probe the sender even if a probe is outstanding. The reply to the earlier probe may predate the
    // sender's status change.
    const toProbe = rumouredPeers.filter((node) => node === from || !this.#pendingProbes.has(node));
    for (const node of rumouredPeers) if (node !== from) this.#pendingProbes.set(node, { isRumoured: true });
    return toProbe;
  }

  onProbeSent(peer: NodeId): void {
    if (!this.#pendingProbes.has(peer)) this.#pendingProbes.set(peer, { isRumoured: false });
  }

  onReply(peer: NodeId): void {
    this.#pendingProbes.delete(peer);
  }
}
