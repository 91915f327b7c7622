/**
 * The rules of docs/internals/consensus.md as the register model uses them. The acceptor, the quorum sizes, histories and new versions
 * (versions.ts) use the production code. A test removes a rule by overriding one member of `rules` (removed-rules.ts).
 */

import * as acceptor from '../../src/core/consensus/acceptor.ts';
import type { Dot } from '../../src/core/record/dot.ts';
import { determineOutcome, isPlainValue, type WriteOutcome } from '../../src/core/record/history.ts';
import { quorumSizes, plainWriteQuorum } from '../../src/node/quorum/quorum-sizes.ts';
import { adopt, rewrite, update, type Round, type Version } from './versions.ts';

export interface Quorums {
  readonly prepare: number;
  readonly accept: number;
  /** The number of replicas that must store a plain (last-write-wins) write so that they overlap every prepare quorum. */
  readonly plain: number;
  readonly read: number;
}

export const rules = {
  judgePrepare: acceptor.checkPrepare,
  judgeAccept: acceptor.checkAccept,
  judgeFastAccept: acceptor.checkFastAccept,
  judgePlainWrite: acceptor.checkPlainWrite,
  judgeRepair: acceptor.checkRepair,
  judgeWriteBack: acceptor.checkWriteBack,
  mayProposeFast: acceptor.canProposeFast,

  /** The quorum sizes for `n` replicas when R and W are majorities, which is the default. */
  quorums(n: number): Quorums {
    const majority = Math.floor(n / 2) + 1;
    const quorum = { n, r: majority, w: majority };
    const { prepare, accept } = quorumSizes(quorum);
    return { prepare, accept, plain: plainWriteQuorum(quorum), read: majority };
  },
  isHigher: (version: Version, other: Version): boolean => version.wallMs > other.wallMs,
  isEvicted: (base: Version, cutoffMs: number): boolean => base.wallMs <= cutoffMs,
  isStale: (write: Version, cutoffMs: number): boolean => write.wallMs <= cutoffMs,
  fateOf: (attempt: Dot, { base, cutoffMs }: Round): WriteOutcome =>
    determineOutcome(attempt, base, cutoffMs),
  fateOfPlainWrite(write: Version, { base, cutoffMs }: Round): WriteOutcome {
    const fate = determineOutcome(write, base, cutoffMs);
    return fate === 'unknown' && base !== undefined && isPlainValue(base) ? 'took-effect' : fate;
  },
  update,
  rewrite,
  adopt,

  /** A round that changes nothing still runs its accept phase. */
  acceptsRewrites: true,
  mayUseFastPath: ({ prepare }: Quorums): boolean => prepare <= 2,
  mayRewriteFast: (own: Version | undefined): boolean => own !== undefined,
  promisesToItself: true,
  storesOwnCopyLast: true,
  promisesOnDisk: (own: Version | undefined): boolean => own?.isConsensus !== true,
  writesBack: true,
  hintsBeforeAcknowledging: true,
  keepsHintUntilAccepted: true,
  keepsHintOverConsensusHint: true,
  /** A hint's holder uses a ballot above the hint's timestamp. */
  observesHint: true,
};

export type Rules = typeof rules;
