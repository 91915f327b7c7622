/**
 * The tally of one timestamp query: decides whether the replicas that have answered must know every version that was acknowledged or read
 * before the query began (rules Q1 and Q3 in docs/internals/consensus.md). It sends no messages and reads no clock. timestamp-query.ts is
 * the flow around it.
 *
 * An acknowledged version is on W replicas, and a version that was read is on R. A replica is *intact* if it has lost none of them.
 */

import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import type { Fingerprints } from '../../core/record/fingerprint.ts';
import type { QuorumFailure } from '../requests/api/request-outcomes.ts';
import type { Refusal } from '../requests/api/write-validation.ts';

export class TimestampTally {
  readonly #quorum: QuorumSettings;
  readonly #replicaIds: readonly NodeId[];
  readonly #answers: { readonly from: NodeId; readonly fingerprints: Fingerprints }[] = [];

  /** During a rebalance, `replicaIds` are the former owners. */
  constructor(quorum: QuorumSettings, replicaIds: readonly NodeId[]) {
    this.#quorum = quorum;
    this.#replicaIds = replicaIds;
  }

  add(from: NodeId, fingerprints: Fingerprints): void {
    this.#answers.push({ from, fingerprints });
  }

  /** How many more replicas must answer, at the least, for the key at `index`. `w` is the write's own quorum, which the query never exceeds. */
  countMissing(index: number, w: number): number {
    const answerCount = this.#answers.length;
    // Once all have answered, no version is left to find.
    if (answerCount === this.#replicaIds.length) return 0;
    let intactCount = 0;
    for (const { fingerprints } of this.#answers) if (fingerprints.isAuthoritative(index)) intactCount++;
    // As for a read, R answers prove that the placement is current.
    const missingAnswers = Math.min(w, this.#quorum.r) - answerCount;
    const missingIntact = countRequiredIntact(this.#quorum, w) - intactCount;
    return Math.max(0, missingAnswers, missingIntact);
  }

  /** Explains why the write of the key at `index` cannot start. `timeoutMs` is set if the write has timed out. */
  describeFailure(
    index: number,
    timeoutMs: number | undefined,
  ): Refusal & { readonly silence: QuorumFailure } {
    const silentIds = this.#replicaIds
      .filter((id) => !this.#answers.some(({ from }) => from === id))
      .toSorted();
    const damagedIds = this.#answers.flatMap(({ from, fingerprints }) =>
      fingerprints.isAuthoritative(index) ? [] : from,
    );
    const timeoutText = timeoutMs === undefined ? '' : `timed out: within ${formatDuration(timeoutMs)}, `;
    const rebuildText =
      damagedIds.length === 0
        ? ''
        : `; ${damagedIds.toSorted().join(', ')} may have lost the key, and must be rebuilt first`;
    return {
      code: 'QUORUM_NOT_MET',
      silence: { isTimeout: timeoutMs !== undefined, replicas: silentIds },
      message:
        `${timeoutText}too few replicas reported the key's latest version (no answer from ${silentIds.join(', ')}${rebuildText}); ` +
        'nothing was changed. Try again when more nodes are up.',
    };
  }
}

/** How many intact replicas must answer the query of a write with the quorum `w`, unless all replicas do. */
export function countRequiredIntact(quorum: QuorumSettings, w = quorum.w): number {
  return Math.min(w, quorum.n - Math.min(quorum.r, quorum.w) + 1);
}
