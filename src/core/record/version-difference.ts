/**
 * Compares two replicas' lists of record versions for the same tokens, and finds the tokens to fetch from the peer.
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
 * `remote` with timestamps later than `upToMs` are ignored, since most of those writes are still in flight.
 */
export function findTokensToFetch(lists: {
  readonly local: readonly HashedVersion[];
  readonly remote: readonly HashedVersion[];
  readonly upToMs: number;
}): Token[] {
  const { local, remote, upToMs } = lists;
  const tokens: Token[] = [];
  let localIndex = 0;
  for (let remoteIndex = 0; remoteIndex < remote.length;) {
    const token = remote[remoteIndex]?.token ?? noToken;
    const remoteEnd = skipToken(remote, remoteIndex, token);
    while (localIndex < local.length && compareTokens(local[localIndex]?.token ?? noToken, token) < 0)
      localIndex++;
    const localEnd = skipToken(local, localIndex, token);
    const eligibleVersions = remote
      .slice(remoteIndex, remoteEnd)
      .filter((version) => version.wallMs <= upToMs);
    if (lacksRemoteVersion(local.slice(localIndex, localEnd), eligibleVersions)) tokens.push(token);
    remoteIndex = remoteEnd;
    localIndex = localEnd;
  }
  return tokens;
}

const noToken: Token = { high: 0, low: 0 };

/** Skips the consecutive versions with `token`, starting at `index`. Returns the index of the first version that was not skipped. */
function skipToken(versions: readonly HashedVersion[], index: number, token: Token): number {
  let end = index;
  for (; end < versions.length; end++) {
    const version = versions[end];
    if (version === undefined || compareTokens(version.token, token) !== 0) break;
  }
  return end;
}

function lacksRemoteVersion(local: readonly HashedVersion[], remote: readonly HashedVersion[]): boolean {
  const [localVersion] = local;
  // If each side has one version and the peer's is older, there is nothing to fetch. The exception is a key that keeps siblings.
  if (localVersion !== undefined && local.length === 1 && remote.length === 1) {
    return remote.some(
      (version) =>
        !isSameVersion(localVersion, version) &&
        (localVersion.hasSiblings === true || !isOlder(version, localVersion)),
    );
  }
  const unmatched = [...local];
  return remote.some((version) => {
    const matchIndex = unmatched.findIndex((candidate) => isSameVersion(candidate, version));
    if (matchIndex >= 0) unmatched.splice(matchIndex, 1);
    return matchIndex < 0;
  });
}

function isSameVersion(left: HashedVersion, right: HashedVersion): boolean {
  return left.wallMs === right.wallMs && left.counter === right.counter && left.checksum === right.checksum;
}

function isOlder(version: HashedVersion, other: HashedVersion): boolean {
  return (
    version.wallMs < other.wallMs || (version.wallMs === other.wallMs && version.counter < other.counter)
  );
}
