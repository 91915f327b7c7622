/**
 * Decides what `follow` and `follow --check` report when they end.
 *
 * Neither succeeds on a replica. A replica does not know how far it lags, and reports its link as up for a minute after its master has become
 * unreachable. Its master is not asked: from this machine, the address may lead to another server, which would get the password.
 */

import type { Comparison } from './compare-stores.ts';
import type { FollowResult } from './follower.ts';

export interface FollowVerdict {
  /** Whether the cluster has every write of the server. */
  readonly isCaughtUp: boolean;
  /** Whether the exit code is 0. */
  readonly isSuccess: boolean;
  readonly problems: readonly string[];
}

/**
 * `skips` is the user's consent to leave the reported keys as they are. It never covers changes that nobody can name. Extra keys are no
 * missing writes unless the server has flushed them, which only the user can tell.
 */
export function judgeFollow(
  {
    isSynced,
    isConfirmed,
    replicaOf,
    hasFailedCheck,
    refused,
    lost,
    extraCount,
  }: Omit<FollowResult, 'copiedCount' | 'deletedCount' | 'shard'>,
  { skips }: { readonly skips: boolean },
): FollowVerdict {
  const problems = listProblems([
    [!isSynced, 'Interrupted before all keys were copied. Run the same command to resume or start over.'],
    [
      isSynced && !isConfirmed,
      'The server has not confirmed its last write, so writes may be missing. Run the same command once the server responds, and, if it is a replica, hears from its master.',
    ],
    [replicaOf !== undefined, describeReplica(replicaOf)],
    [
      hasFailedCheck,
      'The last --check has found differing keys. Run the same command to copy all keys again.',
    ],
    [
      lost.length > 0,
      `Some copied keys, such as ${lost[0]}, are now missing from the cluster. Run the same command to copy all keys again.`,
    ],
    [refused.size > 0, `${refused.size} keys could not be written.`],
    [extraCount > 0, `${extraCount} keys exist in the cluster but not on the server.`],
  ]);
  const isSuccess = isSynced && isConfirmed && replicaOf === undefined && (skips || problems.length === 0);
  return {
    isCaughtUp: isSuccess && !hasFailedCheck && lost.length + refused.size === 0,
    isSuccess,
    problems,
  };
}

/** `skips` covers the keys that differ or could not be compared, but not a replica. */
export function judgeCheck(
  { different, inconclusive, replicaOf }: Omit<Comparison, 'equal'>,
  { skips }: { readonly skips: boolean },
): Omit<FollowVerdict, 'isCaughtUp'> {
  const problems = listProblems([
    [
      different > 0,
      `The data in the cluster differs from the data on the server.${skips ? '' : ' The next run of follow copies all keys again.'}`,
    ],
    [inconclusive > 0, 'Keys that kept changing could not be compared. Check again when the server is idle.'],
    [replicaOf !== undefined, describeReplica(replicaOf)],
  ]);
  return { isSuccess: replicaOf === undefined && (skips || problems.length === 0), problems };
}

function listProblems(
  checks: readonly (readonly [hasFailed: boolean, problem: string])[],
): readonly string[] {
  return checks.filter(([hasFailed]) => hasFailed).map(([, problem]) => problem);
}

function describeReplica(master = ''): string {
  return `The server is a replica of ${master}, and may lack its last writes. Cut over only after --check has passed against that master.`;
}
