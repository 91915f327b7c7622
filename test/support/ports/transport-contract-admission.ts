/** The `PeerAdmission` used by the `Transport` contract tests. It records its calls, and a test can delay `persist`. */

import type { NodeId } from '../../../src/core/config.ts';
import {
  isSameIncarnation,
  checkIncarnation,
  type IncarnationWithLog,
} from '../../../src/core/cluster/incarnation.ts';
import type {
  PeerAdmission,
  ClusterAdmission,
  PeerInfo,
  IncarnationRefusal,
} from '../../../src/ports/transport.ts';

export class RecordingAdmission implements PeerAdmission {
  cluster: ClusterAdmission | undefined;
  checkSide: PeerAdmission['checkSide'];
  /** The distinct refusals of this node's incarnation by peers, such as `n2 knows 7.1: ROLLED_BACK`. */
  readonly refusals: string[] = [];
  /** Called on every refusal, including duplicates. */
  onRefused: () => void = () => {};
  /** Simulates persisting a peer's incarnation: `persist` returns this hook's promise. If unset, `persist` completes immediately. */
  store: ((peer: NodeId) => Promise<void>) | undefined;
  readonly #incarnations = new Map<NodeId, IncarnationWithLog>();

  get(peer: NodeId): IncarnationWithLog | undefined {
    return this.#incarnations.get(peer);
  }

  check(peer: PeerInfo, isPresent: (known: IncarnationWithLog) => boolean): IncarnationRefusal | undefined {
    const known = this.#incarnations.get(peer.id);
    if (known === undefined) return undefined;
    const verdict = checkIncarnation(peer, known, isPresent(known));
    if (verdict === 'welcome') return undefined;
    return { code: verdict === 'rolled-back' ? 'ROLLED_BACK' : 'ID_IN_USE', known };
  }

  persist({ id, incarnation, life, log }: PeerInfo): Promise<void> | undefined {
    const known = this.#incarnations.get(id);
    if (known !== undefined && isSameIncarnation(known, { incarnation, life })) return undefined;
    this.#incarnations.set(id, { incarnation, life, log });
    return this.store?.(id);
  }

  onAcceptedBy(): void {}

  onRefusedBy(peer: NodeId, { code, known }: IncarnationRefusal): void {
    const refusal = `${peer} knows ${known.incarnation}.${known.life}: ${code}`;
    if (!this.refusals.includes(refusal)) this.refusals.push(refusal);
    this.onRefused();
  }
}
