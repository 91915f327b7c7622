/**
 * Compares two replicas' lists of record versions for the same tokens (key hashes), and finds the tokens to fetch from the peer.
 *
 * The lists contain neither keys nor writer ids, so they cannot always show which version wins. The peer's version is therefore fetched
 * unless it is identical to the local version or provably older. The merge then decides the winner.
 *
 * Two keys may share a token; their versions are then compared as a set. If each replica holds only one of the two keys, the replica with
 * the older version fetches first. Its peer finds the remaining difference in its next anti-entropy session.
 */

import { compareTokens, type Token } from '../ring/token.ts';
import type { HashedVersion } from '../merkle/range-hash.ts';

/**
 * Returns the tokens to fetch, in ascending order. Both lists must be sorted by token and cover the same tokens completely. Versions in
 * `theirs` with timestamps later than `upToMs` are ignored, since most of those writes are still in flight.
 */
export function tokensToFetch(lists: {
  readonly own: readonly HashedVersion[];
  readonly theirs: readonly HashedVersion[];
  readonly upToMs: number;
}): Token[] {
  const { own, theirs, upToMs } = lists;
  const tokens: Token[] = [];
  let ownIndex = 0;
  for (let index = 0; index < theirs.length;) {
    const token = theirs[index]?.token ?? noToken;
    const theirEnd = endOfToken(theirs, index, token);
    while (ownIndex < own.length && compareTokens(own[ownIndex]?.token ?? noToken, token) < 0) ownIndex++;
    const ownEnd = endOfToken(own, ownIndex, token);
    const settled = theirs.slice(index, theirEnd).filter((version) => version.wallMs <= upToMs);
    if (lacksAny(own.slice(ownIndex, ownEnd), settled)) tokens.push(token);
    index = theirEnd;
    ownIndex = ownEnd;
  }
  return tokens;
}

const noToken: Token = { high: 0, low: 0 };

/** Skips the consecutive versions with `token`, starting at `index`. Returns the index of the first version that was not skipped. */
function endOfToken(versions: readonly HashedVersion[], index: number, token: Token): number {
  let end = index;
  for (; end < versions.length; end++) {
    const version = versions[end];
    if (version === undefined || compareTokens(version.token, token) !== 0) break;
  }
  return end;
}

function lacksAny(own: readonly HashedVersion[], theirs: readonly HashedVersion[]): boolean {
  const [only] = own;
  // If each side has one version and the peer's is older, there is nothing to fetch. The exception is a key that keeps siblings (concurrent
  // versions).
  if (only !== undefined && own.length === 1 && theirs.length === 1) {
    return theirs.some(
      (version) => !isSame(only, version) && (only.hasSiblings === true || !isOlder(version, only)),
    );
  }
  const rest = [...own];
  return theirs.some((version) => {
    const found = rest.findIndex((held) => isSame(held, version));
    if (found >= 0) rest.splice(found, 1);
    return found < 0;
  });
}

function isSame(left: HashedVersion, right: HashedVersion): boolean {
  return left.wallMs === right.wallMs && left.counter === right.counter && left.checksum === right.checksum;
}

function isOlder(version: HashedVersion, than: HashedVersion): boolean {
  return version.wallMs < than.wallMs || (version.wallMs === than.wallMs && version.counter < than.counter);
}
