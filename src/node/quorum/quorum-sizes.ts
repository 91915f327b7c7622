/** The Paxos quorum sizes (see the table in docs/internals/consensus.md), and how long a proposer waits for replies. */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { RefusedRecord } from '../../protocol/messages.ts';
import type { NodeContext } from './node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { RequestOptions } from '../requests/api/request-outcomes.ts';

export interface QuorumSizes {
  /**
   * The size of a prepare quorum. A prepare quorum intersects every plain-write quorum (W), every accept quorum and every other prepare
   * quorum.
   */
  readonly prepare: number;
  /** The size of an accept quorum. An accept quorum intersects every prepare quorum and every read quorum (R). */
  readonly accept: number;
}

export function quorumSizes({ n, r, w }: NodeConfig['quorum']): QuorumSizes {
  return { prepare: Math.max(majorityOf(n), n - w + 1), accept: Math.max(majorityOf(n), w, n - r + 1) };
}

/**
 * The number of replicas that must store a plain write so that no Paxos round can miss it. Any set of this size intersects every prepare
 * quorum.
 */
export function plainWriteQuorum(quorum: NodeConfig['quorum']): number {
  return quorum.n - quorumSizes(quorum).prepare + 1;
}

function majorityOf(replicaCount: number): number {
  return Math.floor(replicaCount / 2) + 1;
}

/**
 * Returns the read options for keys that are written through Paxos. The read needs a majority of the replicas, so that it sees the latest
 * chosen version. The quorum is strict, not sloppy, because a hint may hold an older version.
 */
export function majorityRead({
  quorum: { n, r },
  members,
  quorumMode,
}: Pick<NodeConfig, 'quorum' | 'members' | 'quorumMode'>): {
  readonly replicaCount: number;
  readonly options: Pick<RequestOptions, 'r' | 'quorumMode' | 'isRawRecord'>;
} {
  const replicaCount = Math.max(r, majorityOf(n));
  return {
    replicaCount,
    options: {
      isRawRecord: true,
      ...(replicaCount === r ? {} : { r: replicaCount }),
      ...(quorumMode === 'sloppy' && members.length > n ? { quorumMode: 'strict' as const } : {}),
    },
  };
}

/**
 * The result of an accept phase.
 *
 * - `chosen`: an accept quorum stored the proposal.
 * - `refused`: all replicas refused the proposal.
 * - `missed`: there was no quorum, but some replicas may have stored the proposal.
 */
export type AcceptResult = 'chosen' | 'refused' | 'missed';

/** Why a replica refused: for a rival's ballot or version (`nack`), or for a reason that may last, such as a full disk. */
export type Refusal = 'nack' | 'error';

export function classifyRefusal({ code }: Pick<RefusedRecord, 'code'>): Refusal {
  return code === 'CLAIMED' ? 'nack' : 'error';
}

/**
 * How long to wait for the remaining replicas after one replica has refused. The wait is short because the key is contended and those
 * replicas may be stalled. The next round finds out whether this round's proposal was accepted.
 */
const refusalGraceMsMax = replicaLimits.keyLeaseMsMax;

/**
 * Returns how long to wait for the `pendingReplicas` replicas after another replica has refused: `refusalGraceMsMax`, minus the time for which they have all
 * been silent already. A replica with a hung disk counts as silent. After a nack, so does a suspect: the next round can succeed without it.
 */
export function computeRefusalGraceMs(
  { silentMs, suspicion }: Pick<NodeContext, 'silentMs' | 'suspicion'>,
  pendingReplicas: Iterable<NodeId>,
  refusal: Refusal,
): number {
  const countsAsSilent = (id: NodeId): boolean =>
    suspicion.hasHungDisk(id) || (refusal === 'nack' && suspicion.isSuspect(id));
  return Math.max(
    replicaLimits.silentPeerTimeoutMs,
    refusalGraceMsMax -
      Math.min(...Array.from(pendingReplicas, (id) => (countsAsSilent(id) ? Infinity : silentMs(id)))),
  );
}

/** How much longer a round on this many records may take than a round on one. It never extends the life of a promise. */
export function extraRoundMs(recordCount: number): number {
  return Math.floor(recordCount * replicaLimits.roundMsPerRecord);
}
