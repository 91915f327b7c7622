/**
 * Admits peers, and detects that this node's own disk was lost, rolled back or copied. A life is one incarnation of a node, from a start to
 * its exit (`core/node-life.ts`).
 *
 * - A peer is checked against the latest life that this node remembers of it, and against the maximum log length reported for that life.
 * - If a peer refuses this life and never admitted it, the peer knows a life that this disk does not: the disk was rolled back. The node
 *   must start another life, as a new actor that vouches for nothing (`onRolledBack`).
 * - If a peer refuses this life after admitting it, a second process has taken this node's id. The same holds if the other life stays
 *   present for longer than a dead process could. Two such processes would refuse each other for ever, so the refused process exits
 *   (`onIdInUse`).
 *
 * This can't loop. A new life has a higher incarnation than both the node's previous life and the life that the peer knows, and a new disk
 * generation, so peers no longer compare it with the former log. If peers know different lives, the node skips past each of them once.
 */

import type { NodeId } from '../../core/config.ts';
import { replicaLimits } from '../replica-limits.ts';
import {
  describeKnownLife,
  describeLife,
  judgeLife,
  type LoggedLife,
  type NodeLife,
} from '../../core/node-life.ts';
import type {
  Admission,
  ClusterAdmission,
  Introduction,
  LifeRefusal,
  PeerIdentity,
} from '../../ports/transport.ts';

/** Remembers the lives of peers; `storage/node-files/known-peers.ts` keeps them over restarts. */
export interface LifeMemory {
  known(peer: NodeId): LoggedLife | undefined;
  /** Undefined when there is nothing to wait for. Never rejects. */
  remember(peer: NodeId, life: LoggedLife): Promise<void> | undefined;
  /** A peer's log has `entries` durable entries by now. `nowMs` is monotonic. */
  logReached(peer: PeerIdentity, entries: number, nowMs: number): void;
}

/** At most one of these callbacks is called, and only once. */
interface OwnLifeEvents {
  /** `known` is the life that the peer knows. This node's next life must come after it. */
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
  /** When each peer first said that this node's id is in use. */
  readonly #inUseSinceMs = new Map<NodeId, number>();
  #hasTold = false;

  /** Without options it remembers lives only in memory, and reports nothing about this node. */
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
    // A peer that still sees this node's former life may report the id as in use, even after it has admitted this life.
    const isOfFormerLife = code === 'ID_IN_USE' && known.incarnation < self.incarnation;
    const hasMetAnother = this.#welcomedBy.has(peer) && !isOfFormerLife;
    const isTaken = hasMetAnother || (code === 'ID_IN_USE' && this.#isInUseForLong(peer));
    if (isTaken) {
      this.#hasTold = true;
      const met = code === 'ID_IN_USE' ? describeLife(known) : describeKnownLife(known, self);
      events.onIdInUse(
        `another process runs as ${self.id}: this one is ${describeLife(self)}, and ${peer} has met ` +
          `${met}. Each node needs an id and a data directory of its own, and a copy of a data ` +
          'directory must not run beside the original',
      );
    } else if (code === 'ROLLED_BACK') {
      this.#hasTold = true;
      events.onRolledBack(peer, known);
    }
  }

  /** Peers consider a dead process present for a few seconds. If they refuse a life for longer, another process with this id is running. */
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
