/**
 * Admits peers, and detects that this node's own disk was lost, rolled back or copied.
 *
 * - A connecting peer is checked against its latest known incarnation, and against the greatest log length reported by that incarnation.
 * - If a peer rejects this node's incarnation without ever having accepted it, the peer has seen an incarnation unknown to this disk. This
 *   means that the disk was rolled back. The node must restart with a new incarnation and actor id, and
 *   assume that every partition may have lost writes (`onRolledBack`).
 * - If a peer rejects this node's incarnation after accepting it, a second process is using this node's id. The same holds if, for longer
 *   than `idInUseGraceMs`, the peer reports that another incarnation is alive. Two such processes would reject each other for ever, so the
 *   rejected process exits (`onIdInUse`).
 *
 * The restarts can't loop. The new incarnation number exceeds both the previous number and the number that the peer knows. The node also
 * gets a new disk generation, so peers discard the log length that they remember. If peers remember different incarnations,
 * the node restarts at most once for each remembered incarnation.
 */

import type { NodeId } from '../../../core/config.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import {
  describeKnownIncarnation,
  describeIncarnation,
  checkIncarnation,
  type IncarnationWithLog,
  type IncarnationId,
} from '../../../core/cluster/incarnation.ts';
import type {
  PeerAdmission,
  ClusterAdmission,
  PeerInfo,
  IncarnationRefusal,
  PeerIdentity,
} from '../../../ports/transport.ts';

/** Remembers the latest incarnation of each peer; `storage/node-files/known-peers.ts` persists them across restarts. */
export interface IncarnationStore {
  get(peer: NodeId): IncarnationWithLog | undefined;
  /** Stores a peer's incarnation, and resolves once it is durable. Returns undefined if no write is needed. Never rejects. */
  persist(peer: NodeId, incarnation: IncarnationWithLog): Promise<void> | undefined;
  /** Records that a peer's log now has `entryCount` durable entries. `nowMs` is monotonic time. */
  recordLogLength(peer: PeerIdentity, entryCount: number, nowMs: number): void;
}

/** At most one of the first two callbacks is called, and only once. */
interface IncarnationEvents {
  /**
   * Called when a peer reveals that this node's disk was rolled back. `knownIncarnation` is the incarnation of this node that the peer remembers. The
   * next incarnation number must be higher.
   */
  onRolledBack(reporterId: NodeId, knownIncarnation: IncarnationId): void;
  onIdInUse(reason: string): void;
  /** See `PeerAdmission.onNotMember`. */
  onNotMember(peer: NodeId): void;
}

export interface IncarnationCheckOptions {
  readonly self: PeerInfo;
  readonly store: IncarnationStore;
  readonly cluster?: ClusterAdmission;
  readonly checkSide?: PeerAdmission['checkSide'];
  readonly events: IncarnationEvents;
  readonly monotonicNow: () => number;
}

export class IncarnationCheck implements PeerAdmission {
  readonly cluster: ClusterAdmission | undefined;
  readonly checkSide: PeerAdmission['checkSide'];
  readonly #options: IncarnationCheckOptions | undefined;
  readonly #store: IncarnationStore;
  readonly #acceptingPeers = new Set<NodeId>();
  /** When each peer first reported that this node's id is in use. */
  readonly #inUseSinceMs = new Map<NodeId, number>();
  #hasEmittedEvent = false;

  /** If `options` is omitted, peers' incarnations are kept only in memory, and `onRolledBack` and `onIdInUse` are never reported. */
  constructor(options?: IncarnationCheckOptions) {
    this.#options = options;
    this.cluster = options?.cluster;
    this.checkSide = options?.checkSide;
    this.#store = options?.store ?? new InMemoryIncarnationStore();
  }

  check(
    peer: PeerInfo,
    isAlive: (knownIncarnation: IncarnationId) => boolean,
  ): IncarnationRefusal | undefined {
    const knownIncarnation = this.#store.get(peer.id);
    if (knownIncarnation === undefined) return undefined;
    const verdict = checkIncarnation(peer, knownIncarnation, isAlive(knownIncarnation));
    if (verdict === 'welcome') return undefined;
    return { code: verdict === 'rolled-back' ? 'ROLLED_BACK' : 'ID_IN_USE', known: knownIncarnation };
  }

  persist(peer: PeerInfo): Promise<void> | undefined {
    return this.#store.persist(peer.id, peer);
  }

  /** Records the number of durable entries in a peer's log, from a heartbeat. */
  recordLogLength(peer: PeerIdentity, entryCount: number): void {
    this.#store.recordLogLength(peer, entryCount, this.#options?.monotonicNow() ?? 0);
  }

  onAcceptedBy(peer: NodeId): void {
    this.#acceptingPeers.add(peer);
    this.#inUseSinceMs.delete(peer);
  }

  onNotMember(peer: NodeId): void {
    this.#options?.events.onNotMember(peer);
  }

  onRefusedBy(peer: NodeId, { code, known: knownIncarnation }: IncarnationRefusal): void {
    if (this.#options === undefined || this.#hasEmittedEvent) return;
    const { events, self } = this.#options;
    // A peer that still sees this node's previous incarnation as alive may report the id as in use, even after accepting the current one.
    const isPreviousIncarnation = code === 'ID_IN_USE' && knownIncarnation.incarnation < self.incarnation;
    const hasSeenOtherProcess = this.#acceptingPeers.has(peer) && !isPreviousIncarnation;
    const isIdInUse = hasSeenOtherProcess || (code === 'ID_IN_USE' && this.#isInUsePastGrace(peer));
    if (isIdInUse) {
      this.#hasEmittedEvent = true;
      const seenText =
        code === 'ID_IN_USE'
          ? describeIncarnation(knownIncarnation)
          : describeKnownIncarnation(knownIncarnation, self);
      events.onIdInUse(
        `another process runs as ${self.id}: this process is ${describeIncarnation(self)}, but ${peer} has seen ` +
          `${seenText}. Each node needs its own id and data directory. Do not run a copy of a data ` +
          'directory at the same time as the original',
      );
    } else if (code === 'ROLLED_BACK') {
      this.#hasEmittedEvent = true;
      events.onRolledBack(peer, knownIncarnation);
    }
  }

  /**
   * Whether a peer has been reporting this node's id as in use for at least `idInUseGraceMs`. Peers notice a dead process within a few
   * seconds, so a longer period means that another process with this id is running.
   */
  #isInUsePastGrace(peer: NodeId): boolean {
    const nowMs = this.#options?.monotonicNow() ?? 0;
    const sinceMs = this.#inUseSinceMs.get(peer) ?? nowMs;
    this.#inUseSinceMs.set(peer, sinceMs);
    return nowMs - sinceMs >= replicaLimits.idInUseGraceMs;
  }
}

class InMemoryIncarnationStore implements IncarnationStore {
  readonly #incarnations = new Map<NodeId, IncarnationWithLog>();

  get(peer: NodeId): IncarnationWithLog | undefined {
    return this.#incarnations.get(peer);
  }

  persist(peer: NodeId, { incarnation, life: nonce, log }: IncarnationWithLog): undefined {
    this.#incarnations.set(peer, { incarnation, life: nonce, log });
  }

  recordLogLength(): void {}
}
