/** The `Admission` used by the `Transport` contract tests. It records its calls, and a test can delay `remember`. */

import type { NodeId } from '../../../src/core/config.ts';
import { isSameLife, judgeLife, type LoggedLife } from '../../../src/core/ring/incarnation.ts';
import type { Admission, ClusterAdmission, Introduction, LifeRefusal } from '../../../src/ports/transport.ts';

export class RecordingAdmission implements Admission {
  cluster: ClusterAdmission | undefined;
  /** The distinct refusals of this node's incarnation by peers, such as `n2 knows 7.1: ROLLED_BACK`. */
  readonly refusals: string[] = [];
  /** Called on every refusal, including duplicates. */
  onRefused: () => void = () => {};
  /** Simulates persisting a peer's incarnation: `remember` returns this hook's promise. If unset, `remember` completes immediately. */
  keep: ((peer: NodeId) => Promise<void>) | undefined;
  readonly #lives = new Map<NodeId, LoggedLife>();

  known(peer: NodeId): LoggedLife | undefined {
    return this.#lives.get(peer);
  }

  judge(peer: Introduction, isPresent: (known: LoggedLife) => boolean): LifeRefusal | undefined {
    const known = this.#lives.get(peer.id);
    if (known === undefined) return undefined;
    const verdict = judgeLife(peer, known, isPresent(known));
    if (verdict === 'welcome') return undefined;
    return { code: verdict === 'rolled-back' ? 'ROLLED_BACK' : 'ID_IN_USE', known };
  }

  remember({ id, incarnation, life, log }: Introduction): Promise<void> | undefined {
    const known = this.#lives.get(id);
    if (known !== undefined && isSameLife(known, { incarnation, life })) return undefined;
    this.#lives.set(id, { incarnation, life, log });
    return this.keep?.(id);
  }

  welcomedBy(): void {}

  refusedBy(peer: NodeId, { code, known }: LifeRefusal): void {
    const refusal = `${peer} knows ${known.incarnation}.${known.life}: ${code}`;
    if (!this.refusals.includes(refusal)) this.refusals.push(refusal);
    this.onRefused();
  }
}
