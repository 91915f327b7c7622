/** Decides what `follow` reports when it ends. Its text, its JSON and its exit code all come from this one verdict. */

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
    refused,
    lost,
    extraCount,
  }: Pick<FollowResult, 'isSynced' | 'isConfirmed' | 'refused' | 'lost' | 'extraCount'>,
  { skips }: { readonly skips: boolean },
): FollowVerdict {
  const checks: readonly (readonly [hasFailed: boolean, problem: string])[] = [
    [!isSynced, 'Interrupted before all keys were copied. Run the same command to resume or start over.'],
    [
      isSynced && !isConfirmed,
      'The server has not confirmed its last write, so writes may be missing. Run the same command once the server responds, and, if it is a replica, hears from its master.',
    ],
    [
      lost.length > 0,
      `Some copied keys, such as ${lost[0]}, are now missing from the cluster. Run the same command to copy all keys again.`,
    ],
    [refused.size > 0, `${refused.size} keys could not be written.`],
    [extraCount > 0, `${extraCount} keys exist in the cluster but not on the server.`],
  ];
  const problems = checks.filter(([hasFailed]) => hasFailed).map(([, problem]) => problem);
  const isSuccess = isSynced && isConfirmed && (skips || problems.length === 0);
  return { isCaughtUp: isSuccess && lost.length + refused.size === 0, isSuccess, problems };
}
