/**
 * Adopts the floors that other nodes report. A floor is valid for all replicas of its partition,
 * including this node, since all of them were in sync up to that timestamp.
 *
 * A node that may have lost acknowledged writes in a partition is not authoritative for it. Such a node still accepts versions older than
 * the floor, so that it can be repaired. Before it becomes authoritative again, it drops its "strays": versions older than the floor that
 * an authoritative replica does not have. A stray arises if a key is deleted and its tombstone is purged while this node's disk is offline.
 * Versions newer than the floor are left to anti-entropy.
 */

import { compareTimes } from '../../core/clock/hybrid-logical-clock.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { noFloorMs } from '../../core/floor/tombstone-floor.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PartitionFloor } from '../../protocol/anti-entropy-messages.ts';
import type { PurgeResult, Store } from '../../storage/store.ts';
import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import { limits } from '../../core/limits.ts';
import { compareTokens, formatToken, type Token, type TokenRange } from '../../core/ring/token.ts';
import { equalHashes, type HashedVersion } from '../../core/merkle/range-hash.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';
import type { AntiEntropyClient } from '../repair/anti-entropy-client.ts';

/** The floors that a peer may adopt from this node. A replica in doubt shares none, since the peer may be rolled back too without knowing it. */
export function listFloorsToShare(
  {
    store,
    authority,
  }: { readonly store: Store; readonly authority: Pick<PartitionAuthority, 'isAuthoritative'> },
  partitions: readonly number[],
): readonly PartitionFloor[] {
  return partitions.map((partition) => ({
    partition,
    floorMs: authority.isAuthoritative(partition) ? store.partitionFloor(partition) : noFloorMs,
  }));
}

/** Raises the local floors to `floors`. If they can't be saved, the error is logged, and the next anti-entropy comparison tries again. */
export async function adoptFloors(
  dependencies: { readonly store: Store; readonly observer: Observer },
  floors: readonly PartitionFloor[],
): Promise<PurgeResult> {
  const { store, observer } = dependencies;
  const raisedFloors = floors.filter(({ partition, floorMs }) => floorMs > store.partitionFloor(partition));
  if (raisedFloors.length === 0) return { dropped: 0, droppedBytes: 0 };
  try {
    const result = await store.raiseFloors(raisedFloors);
    observer.count('floor.raised', raisedFloors.length);
    if (result.dropped > 0) observer.count('floor.forgotten', result.dropped);
    return result;
  } catch (error) {
    observer.count('floor.raise-failed');
    observer.log(
      'warn',
      'floor.raise-failed',
      `failed to raise the stability floors (tombstone GC watermarks): ${errorMessageOf(error)}`,
    );
    return { dropped: 0, droppedBytes: 0 };
  }
}

/**
 * Drops the local versions below the floor that the peer of `client` does not have. The peer must be authoritative for the partition.
 * Returns the number of versions dropped. Throws if a request to the peer fails.
 */
export async function dropStrays(options: {
  readonly store: Store;
  readonly client: AntiEntropyClient;
  readonly partition: number;
  readonly partitionCount: number;
  /** The peer may have lost later versions, so those are dropped only if it has a newer version of their key. */
  readonly trustedUpToMs: number;
}): Promise<number> {
  const { store, client, partition, partitionCount, trustedUpToMs } = options;
  const floorMs = store.partitionFloor(partition);
  if (floorMs === 0) return 0;
  const partitionRange = merkleRange(merkleRoot(partition), partitionCount);
  const [remoteHash] = await client.fetchRangeHashes([partitionRange], floorMs);
  const [localHash] = await store.hashRanges([partitionRange], floorMs);
  if (remoteHash !== undefined && localHash !== undefined && equalHashes(localHash, remoteHash)) return 0;
  let droppedCount = 0;
  let range: TokenRange | undefined = partitionRange;
  while (range !== undefined) {
    const listing = await store.listVersions(range, limits.merkleVersionsPerReply / 2);
    const lastToken: Token = listing.versions.at(-1)?.token ?? partitionRange.last;
    const belowFloor = listing.versions.filter(({ wallMs }) => wallMs <= floorMs);
    if (belowFloor.length > 0) {
      const remoteIds = await fetchVersionIds(client, { first: range.first, last: lastToken });
      const unlisted = belowFloor.filter((version) => !remoteIds.has(versionId(version)));
      droppedCount += await store.dropStrays(partition, await confirmStrays(client, unlisted, trustedUpToMs));
    }
    range = listing.next === undefined ? undefined : { first: listing.next, last: partitionRange.last };
  }
  return droppedCount;
}

/**
 * Returns those of `versions` that the peer really lacks. Its listings leave out unreadable versions, but its token summaries include them.
 * `versions` must be in token order.
 */
async function confirmStrays(
  client: AntiEntropyClient,
  versions: readonly HashedVersion[],
  trustedUpToMs: number,
): Promise<readonly HashedVersion[]> {
  const strays: HashedVersion[] = [];
  for (let start = 0; start < versions.length; start += limits.merkleTokensPerRequest) {
    const batch = versions.slice(start, start + limits.merkleTokensPerRequest);
    const tokens = new Map(batch.map(({ token }) => [formatToken(token), token]));
    const summaries = await client.fetchTokenSummaries([...tokens.values()]);
    const newestByToken = new Map([...tokens.keys()].map((name, index) => [name, summaries[index]?.newest]));
    for (const version of batch) {
      const newest = newestByToken.get(formatToken(version.token));
      const order = newest === undefined ? 0 : compareTimes(newest, version);
      if (order > 0 || (order < 0 && version.wallMs <= trustedUpToMs)) strays.push(version);
    }
  }
  return strays;
}

async function fetchVersionIds(client: AntiEntropyClient, range: TokenRange): Promise<ReadonlySet<string>> {
  const ids = new Set<string>();
  let remainingRange: TokenRange | undefined = range;
  while (remainingRange !== undefined) {
    const { versions, next } = await client.listVersions([remainingRange]);
    for (const version of versions) ids.add(versionId(version));
    remainingRange =
      next === undefined || compareTokens(next, range.last) > 0
        ? undefined
        : { first: next, last: range.last };
  }
  return ids;
}

function versionId({ token, wallMs, counter, checksum }: HashedVersion): string {
  return `${token.high}.${token.low}.${wallMs}.${counter}.${checksum}`;
}
