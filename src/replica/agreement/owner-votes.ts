/** How many owners have to agree on a change, and how long a coordinator waits for them. */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { RequestOptions } from '../requests/request-outcomes.ts';

export interface OwnersNeeded {
  /**
   * This many owners include one from every plain write, and one from every majority that granted a claim or
   * holds an agreed version.
   */
  readonly toClaim: number;
  /** This many owners include one from every read. */
  readonly toWrite: number;
}

export function ownersNeeded({ n, r, w }: NodeConfig['quorum']): OwnersNeeded {
  return { toClaim: Math.max(majorityOf(n), n - w + 1), toWrite: Math.max(majorityOf(n), w, n - r + 1) };
}

/** This many replicas include one from every prepare quorum, so no round can miss a plain write that they have taken. */
export function plainWriteQuorum(quorum: NodeConfig['quorum']): number {
  return quorum.n - ownersNeeded(quorum).toClaim + 1;
}

function majorityOf(owners: number): number {
  return Math.floor(owners / 2) + 1;
}

/** Options for reads of agreed keys. A majority of the owners has the newest agreed version. A node with a hint may have an older one. */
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

/** `refused`: all owners refused it. `missed`: some may hold it. */
export type WriteResult = 'held' | 'refused' | 'missed';

/**
 * How long to wait for the other owners after a refusal. Another node wants the key then, and silent owners may be
 * stalled. A further round finds out what became of this one.
 */
const patienceMs = replicaLimits.turnMsMax;

/** How long to wait for these owners after another one has refused. Owners that were silent before get less time. */
export function patienceWith({ silentMs }: Pick<NodeContext, 'silentMs'>, awaited: Iterable<NodeId>): number {
  return Math.max(replicaLimits.silentAnswerMs, patienceMs - Math.min(...Array.from(awaited, silentMs)));
}
