/**
 * What a replica's index knows about the live keys of a token range, and what a coordinator may conclude from several such counts.
 *
 * Replicas compare the set of live tokens, and not the versions. A key that is live on every replica of a read quorum is live whichever
 * version wins, and a key that is live on none is not. So only a key that is being created or deleted makes replicas differ, and an
 * overwrite does not.
 */

import type { KeyScope } from '../keys/key-scope.ts';
import { compareTokens, type Token } from '../ring/token.ts';
import { equalHashes, type RangeHash } from './range-hash.ts';

export interface CountQuery {
  readonly scope: KeyScope;
  /** The tokens of the key groups that are defined by a prefix. An index cannot tell their records from ordinary keys. */
  readonly groupTokens: readonly Token[];
  /** The wall-clock time at which a key must be unexpired. All replicas use the coordinator's, so that clock skew causes no differences. */
  readonly atMs: number;
}

export interface RangeCount {
  /** The sum of the tokens of the live keys in the scope, and their number. It leaves out `undecidedTokens`. */
  readonly live: RangeHash;
  /** The tokens whose records must be read: key groups, write intents, and keys of which the index knows too little. */
  readonly undecidedTokens: readonly Token[];
  /** False if the range has too many keys or undecided tokens for one reply. The fields above then mean nothing. */
  readonly isComplete: boolean;
  /** About how many records, live or not, a scan of the range would list although the index can decide them. */
  readonly decidedCount: number;
}

export type CountVerdict =
  /** The range has `count` keys, and those that a scan of `undecidedTokens` finds. The tokens are distinct and ascending. */
  | { readonly kind: 'counted'; readonly count: number; readonly undecidedTokens: readonly Token[] }
  /** The parts of the range must be counted separately. */
  | { readonly kind: 'split' }
  | { readonly kind: 'scan' };

/** To count the 16 parts of a range takes about as long as to scan this many records. */
const scannedRecordsMax = 16;

/** Combines the counts of one range, which must come from at least a read quorum of authoritative replicas. */
export function combineCounts(counts: readonly RangeCount[]): CountVerdict {
  const [first] = counts;
  if (
    first === undefined ||
    counts.some(({ isComplete, live }) => !isComplete || !equalHashes(live, first.live))
  )
    return { kind: counts.some(({ decidedCount }) => decidedCount > scannedRecordsMax) ? 'split' : 'scan' };
  // A token that one replica leaves undecided is in none of the equal sums, so it is not counted twice.
  const tokens = counts.flatMap(({ undecidedTokens }) => undecidedTokens).sort(compareTokens);
  const undecidedTokens = tokens.filter(
    (token, index) => index === 0 || compareTokens(token, tokens[index - 1] ?? token) !== 0,
  );
  return { kind: 'counted', count: first.live.count, undecidedTokens };
}
