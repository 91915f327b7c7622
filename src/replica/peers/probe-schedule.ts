/**
 * Decides which peers to probe at each heartbeat, and which rumours to spread (after SWIM, Das et al. 2002). A rumour is a node id sent
 * along with a probe; it asks the receiver to probe that node.
 *
 * A node probes its peers in rotation, a fixed number at each heartbeat, so idle traffic per node does not grow with the cluster. A peer
 * that leaves a probe unanswered is probed again at each heartbeat, and a rumour about it is sent to all peers. A node whose own status has
 * changed sends a rumour about itself.
 *
 * A rumour only triggers a direct probe. Nothing relays requests, so "up" has to mean that this node reaches the peer; clock readings,
 * Merkle hashes and status reports also come directly from the peer. If the cluster is so small that each heartbeat probes all peers,
 * rumours add nothing and none is sent.
 */

import type { NodeId } from '../../core/config.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import { replicaLimits } from '../replica-limits.ts';

/** How many heartbeats it takes to probe each peer once. */
export function beatsPerRotation(cluster: { readonly peers: number; readonly level: number }): number {
  // compat(level 4): earlier releases spread no rumours.
  if (cluster.level < levelFor.rumours) return 1;
  return Math.max(1, Math.ceil(cluster.peers / replicaLimits.probesPerHeartbeat));
}

/** What a node knows first-hand at a heartbeat. */
export interface PeerView {
  isUp(peer: NodeId): boolean;
  /** Whether the peer has been silent since the last heartbeat's probe. */
  isOverdue(peer: NodeId): boolean;
  /** Whether this node's status has changed since the last heartbeat. */
  readonly hasNews: boolean;
}

export interface Probes {
  readonly peers: readonly NodeId[];
  /** The nodes that these peers should probe. */
  readonly rumours: readonly NodeId[];
}

export class ProbeSchedule {
  readonly #self: NodeId;
  /** The peers in probing order. The order starts after this node's id, so that all nodes receive equally many probes per heartbeat. */
  #rotation: readonly NodeId[] = [];
  #next = 0;
  #probesAll = true;
  /** Peers whose latest probe has no answer yet, and whether a rumour about them has been sent or heard since. */
  readonly #open = new Map<NodeId, { isRumoured: boolean }>();

  constructor(self: NodeId) {
    this.#self = self;
  }

  get peers(): readonly NodeId[] {
    return this.#rotation;
  }

  get spreadsRumours(): boolean {
    return !this.#probesAll;
  }

  /** `phase`, from 0 to 1, shifts the start of the rotation. It is for peers in another region, among whose ids this node's has no place. */
  setPeers(peers: readonly NodeId[], level: number, phase = 0): void {
    this.#probesAll = beatsPerRotation({ peers: peers.length, level }) === 1;
    const sorted = peers.toSorted();
    const [after, before] = [sorted.filter((id) => id > this.#self), sorted.filter((id) => id < this.#self)];
    const [order, first] = [[...after, ...before], Math.floor(phase * peers.length)];
    this.#rotation = this.#probesAll ? peers : [...order.slice(first), ...order.slice(0, first)];
    for (const peer of this.#open.keys()) if (!peers.includes(peer)) this.#open.delete(peer);
  }

  /** The probes of one heartbeat. */
  beat(view: PeerView): Probes {
    const rotation = this.#rotation;
    if (this.#probesAll) return { peers: rotation, rumours: [] };
    const rumours = view.hasNews ? [this.#self] : [];
    const peers = new Set<NodeId>();
    for (const [peer, probe] of this.#open) {
      // A peer that is down waits for its place in the rotation.
      if (!view.isUp(peer)) continue;
      peers.add(peer);
      if (probe.isRumoured || !view.isOverdue(peer)) continue;
      probe.isRumoured = true;
      rumours.push(peer);
    }
    if (rumours.length > 0) return { peers: rotation, rumours };
    for (let count = 0; count < replicaLimits.probesPerHeartbeat; count++) {
      this.#next %= rotation.length;
      for (const peer of rotation.slice(this.#next, ++this.#next)) peers.add(peer);
    }
    return { peers: [...peers], rumours };
  }

  /** Takes a peer's rumours, and returns the nodes to probe at once. */
  hear(from: NodeId, rumours: readonly NodeId[]): readonly NodeId[] {
    const named = rumours.filter((node) => this.#rotation.includes(node));
    // Probe a sender that names itself even if a probe is outstanding: the reply to that probe may predate its status change.
    const toProbe = named.filter((node) => node === from || !this.#open.has(node));
    for (const node of named) if (node !== from) this.#open.set(node, { isRumoured: true });
    return toProbe;
  }

  probed(peer: NodeId): void {
    if (!this.#open.has(peer)) this.#open.set(peer, { isRumoured: false });
  }

  answered(peer: NodeId): void {
    this.#open.delete(peer);
  }
}
