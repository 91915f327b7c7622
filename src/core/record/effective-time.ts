/**
 * The time from which a version describes its key, by which `restore --as-of` cuts the history (docs/internals/storage.md). The state of a key
 * at a time is its version with the highest dot among those that were effective by then.
 */

import { compareTimes } from '../clock/hybrid-logical-clock.ts';
import { lastWriteTime, valueTime, type VersionWithHistory } from './history.ts';

/**
 * A transaction's versions count from its ballot, although each has the timestamp of its own update.
 *
 * A rewrite counts from the time of the value that it repeats. It thereby supersedes the versions in between, which were never chosen. That is
 * how the recovery of a direct commit (D8) omits an attempt that only a silent peer had accepted.
 */
export function computeEffectiveMs(version: VersionWithHistory): number {
  const { wallMs, counter, actor, history } = version;
  if (history === undefined) return wallMs;
  const { isRewrite, ancestors, lastTransaction, lastDirectCommit } = history;
  const decoded = { wallMs, counter, actor, history };
  const isOwnAttempt = lastDirectCommit !== undefined && compareTimes(lastDirectCommit, decoded) === 0;
  // The recovery's tombstone for an absent key repeats no version, but names the transaction that it aborts.
  if (isOwnAttempt && ancestors.length === 0 && lastTransaction !== undefined) return lastTransaction.wallMs;
  const transactionMs = lastTransaction?.wallMs ?? 0;
  if (isRewrite) return Math.max(valueTime(decoded).wallMs, lastWriteTime(decoded).wallMs, transactionMs);
  return Math.max(wallMs, transactionMs, lastDirectCommit?.wallMs ?? 0);
}
