/**
 * Decides how a coordinator leaves its doubt about a direct commit (rule D7 in docs/internals/consensus.md).
 *
 * An *attempt* is the transaction, or one of the rewrites by which its recovery has tried to replace it. A version is a *trace* of the attempt
 * whose ballot it carries as `lastDirectCommit`. Only a peer that has accepted a whole attempt can start such a line of versions. So a trace
 * on any replica proves that a quorum has accepted its attempt: that peer, and the coordinator's log.
 */

/** What the coordinator has learnt from its own versions, and from the replicas that have answered so far. */
export interface Evidence {
  /** The latest attempt of which there is a trace. */
  readonly trace: 'none' | 'earlier attempt' | 'last attempt';
  /** Whether every other replica has shown its versions, and can no longer accept an attempt. */
  readonly areAllFenced: boolean;
  /** Whether this node and one peer are a prepare quorum for every changed key, under a ballot above all attempts. */
  readonly hasQuorum: boolean;
  /** Whether a version may have lost its trace, or the replicas may have changed. A client may then have seen an attempt that has none. */
  readonly mayLackTraces: boolean;
}

/**
 * - `adopt`: store the versions of the traced attempt, and release the keys.
 * - `discard`: release the keys. No attempt can take effect.
 * - `rewrite`: make another attempt, which continues the traced one, or else the old values. It supersedes whatever a silent peer holds.
 * - `wait`: ask again later.
 */
export type RecoveryStep = 'adopt' | 'discard' | 'rewrite' | 'wait';

export function planRecovery({ trace, areAllFenced, hasQuorum, mayLackTraces }: Evidence): RecoveryStep {
  if (trace === 'last attempt') return 'adopt';
  if (areAllFenced) return trace === 'none' ? 'discard' : 'adopt';
  return hasQuorum && !mayLackTraces ? 'rewrite' : 'wait';
}
