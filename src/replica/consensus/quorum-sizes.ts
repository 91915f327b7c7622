/** The quorum sizes of consensus (see the table in docs/internals/consensus.md), and how long a proposer waits for replies. */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { RequestOptions } from '../requests/request-outcomes.ts';

export interface QuorumSizes {
  /** The prepare quorum. It intersects every plain-write quorum, every other prepare quorum and every accept quorum. */
  readonly toPrepare: number;
  /** The accept quorum. It also intersects every read quorum. */
  readonly toAccept: number;
}

export function quorumSizes({ n, r, w }: NodeConfig['quorum']): QuorumSizes {
  return { toPrepare: Math.max(majorityOf(n), n - w + 1), toAccept: Math.max(majorityOf(n), w, n - r + 1) };
}

/** A set of this many replicas intersects every prepare quorum, so no round can miss a plain write that they have stored. */
export function plainWriteQuorum(quorum: NodeConfig['quorum']): number {
  return quorum.n - quorumSizes(quorum).toPrepare + 1;
}

function majorityOf(owners: number): number {
  return Math.floor(owners / 2) + 1;
}

/** Read options for keys under consensus: a strict majority, which includes the latest chosen version. A hint may be older. */
export function agreedRead({ quorum: { n, r }, members }: Pick<NodeConfig, 'quorum' | 'members'>): {
  readonly copies: number;
  readonly options: Pick<RequestOptions, 'r' | 'quorumMode' | 'ofRecord'>;
} {
  const copies = Math.max(r, majorityOf(n));
  return {
    copies,
    options: {
      ofRecord: true,
      ...(copies === r ? {} : { r: copies }),
      ...(members.length > n ? { quorumMode: 'strict' as const } : {}),
    },
  };
}

/** The result of an accept. `chosen`: an accept quorum holds it. `refused`: all replicas refused it. `missed`: no quorum, but some replicas may hold it. */
export type AcceptResult = 'chosen' | 'refused' | 'missed';

/**
 * How long to wait for the other replicas after a refusal. The key is contended, and silent replicas may be stalled. The next round finds
 * out whether this round's version was accepted.
 */
const graceMs = replicaLimits.keyLeaseMsMax;

/** How long to wait for these replicas after another has refused. Time for which they have already been silent is deducted. */
export function graceAfterRefusal(
  { silentMs }: Pick<NodeContext, 'silentMs'>,
  awaited: Iterable<NodeId>,
): number {
  return Math.max(replicaLimits.silentAnswerMs, graceMs - Math.min(...Array.from(awaited, silentMs)));
}
