/**
 * Admits peers, and detects that this node's own disk was lost, rolled back or copied. A `NodeLife` identifies one incarnation of a node,
 * from process start to exit (`core/ring/incarnation.ts`).
 *
 * - A connecting peer is checked against its latest known incarnation, and against the greatest log length reported by that incarnation.
 * - If a peer rejects this node's incarnation without ever having accepted it, the peer has seen an incarnation unknown to this disk. This
 *   means that the disk was rolled back. The node must restart with a new incarnation and actor id (the writer id in its versions), and
 *   assume that every partition may have lost writes (`onRolledBack`).
 * - If a peer rejects this node's incarnation after accepting it, a second process is using this node's id. The same holds if, for longer
 *   than `idInUseGraceMs`, the peer reports that another incarnation is alive. Two such processes would reject each other for ever, so the
 *   rejected process exits (`onIdInUse`).
 *
 * The restarts can't loop. The new incarnation number exceeds both the previous number and the number that the peer knows. The node also
 * gets a new disk generation (a random id), so peers discard the log length that they remember. If peers remember different incarnations,
 * the node restarts at most once for each remembered incarnation.
 */

import type { NodeId } from '../../../core/config.ts';
import { replicaLimits } from '../../replica-limits.ts';
import {
  describeKnownLife,
  describeLife,
  judgeLife,
  type LoggedLife,
  type NodeLife,
} from '../../../core/ring/incarnation.ts';
import type {
  Admission,
  ClusterAdmission,
  Introduction,
  LifeRefusal,
  PeerIdentity,
} from '../../../ports/transport.ts';

/** Remembers the latest incarnation of each peer; `storage/node-files/known-peers.ts` persists them across restarts. */
export interface LifeMemory {
  known(peer: NodeId): LoggedLife | undefined;
  /** Stores a peer's incarnation, and resolves once it is durable. Returns undefined if no write is needed. Never rejects. */
  remember(peer: NodeId, life: LoggedLife): Promise<void> | undefined;
  /** Records that a peer's log now has `entries` durable entries. `nowMs` is monotonic time. */
  logReached(peer: PeerIdentity, entries: number, nowMs: number): void;
}

/** At most one of these callbacks is called, and only once. */
interface OwnLifeEvents {
  /**
   * Called when a peer reveals that this node's disk was rolled back. `known` is the incarnation of this node that the peer remembers. The
   * next incarnation number must be higher.
   */
  onRolledBack(by: NodeId, known: NodeLife): void;
  onIdInUse(reason: string): void;
}

export interface LifeAdmissionOptions {
  readonly self: Introduction;
  readonly memory: LifeMemory;
  readonly cluster?: ClusterAdmission;
  readonly events: OwnLifeEvents;
  readonly monotonicNow: () => number;
}

export class LifeAdmission implements Admission {
  readonly cluster: ClusterAdmission | undefined;
  readonly #options: LifeAdmissionOptions | undefined;
  readonly #memory: LifeMemory;
  readonly #welcomedBy = new Set<NodeId>();
  /** When each peer first reported that this node's id is in use. */
  readonly #inUseSinceMs = new Map<NodeId, number>();
  #hasTold = false;

  /** If `options` is omitted, peers' incarnations are kept only in memory, and `onRolledBack` and `onIdInUse` are never reported. */
  constructor(options?: LifeAdmissionOptions) {
    this.#options = options;
    this.cluster = options?.cluster;
    this.#memory = options?.memory ?? new ShortMemory();
  }

  judge(peer: Introduction, isPresent: (known: NodeLife) => boolean): LifeRefusal | undefined {
    const known = this.#memory.known(peer.id);
    if (known === undefined) return undefined;
    const verdict = judgeLife(peer, known, isPresent(known));
    if (verdict === 'welcome') return undefined;
    return { code: verdict === 'rolled-back' ? 'ROLLED_BACK' : 'ID_IN_USE', known };
  }

  remember(peer: Introduction): Promise<void> | undefined {
    return this.#memory.remember(peer.id, peer);
  }

  /** Records the number of durable entries in a peer's log, from a heartbeat. */
  logReached(peer: PeerIdentity, entries: number): void {
    this.#memory.logReached(peer, entries, this.#options?.monotonicNow() ?? 0);
  }

  welcomedBy(peer: NodeId): void {
    this.#welcomedBy.add(peer);
    this.#inUseSinceMs.delete(peer);
  }

  refusedBy(peer: NodeId, { code, known }: LifeRefusal): void {
    if (this.#options === undefined || this.#hasTold) return;
    const { events, self } = this.#options;
    // A peer that still sees this node's previous incarnation as alive may report the id as in use, even after accepting the current one.
    const isOfFormerLife = code === 'ID_IN_USE' && known.incarnation < self.incarnation;
    const hasMetAnother = this.#welcomedBy.has(peer) && !isOfFormerLife;
    const isTaken = hasMetAnother || (code === 'ID_IN_USE' && this.#isInUseForLong(peer));
    if (isTaken) {
      this.#hasTold = true;
      const met = code === 'ID_IN_USE' ? describeLife(known) : describeKnownLife(known, self);
      events.onIdInUse(
        `another process runs as ${self.id}: this process is ${describeLife(self)}, but ${peer} has seen ` +
          `${met}. Each node needs its own id and data directory. Do not run a copy of a data ` +
          'directory at the same time as the original',
      );
    } else if (code === 'ROLLED_BACK') {
      this.#hasTold = true;
      events.onRolledBack(peer, known);
    }
  }

  /**
   * Whether a peer has been reporting this node's id as in use for at least `idInUseGraceMs`. Peers notice a dead process within a few
   * seconds, so a longer period means that another process with this id is running.
   */
  #isInUseForLong(peer: NodeId): boolean {
    const nowMs = this.#options?.monotonicNow() ?? 0;
    const sinceMs = this.#inUseSinceMs.get(peer) ?? nowMs;
    this.#inUseSinceMs.set(peer, sinceMs);
    return nowMs - sinceMs >= replicaLimits.idInUseGraceMs;
  }
}

class ShortMemory implements LifeMemory {
  readonly #lives = new Map<NodeId, LoggedLife>();

  known(peer: NodeId): LoggedLife | undefined {
    return this.#lives.get(peer);
  }

  remember(peer: NodeId, { incarnation, life, log }: LoggedLife): undefined {
    this.#lives.set(peer, { incarnation, life, log });
  }

  logReached(): void {}
}
