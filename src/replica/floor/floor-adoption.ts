/**
 * Adopts the stability floors (tombstone GC watermarks) that other nodes report. A floor is valid for all replicas of its partition,
 * including this node, since all of them were in sync up to that timestamp.
 *
 * A node that may have lost acknowledged writes in a partition is not authoritative for it. Such a node still accepts versions older than
 * the floor, so that it can be repaired. Before it becomes authoritative again, it drops its "strays": versions older than the floor that
 * an authoritative replica does not have. A stray arises if a key is deleted and its tombstone is purged while this node's disk is offline.
 * Versions newer than the floor are left to anti-entropy.
 */

import { errorMessageOf } from '../../core/errors.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PartitionFloor } from '../../protocol/anti-entropy-messages.ts';
import type { FloorResult, Store } from '../../storage/store.ts';
import { treeRange, treeRoot } from '../../core/tree/hash-tree.ts';
import { limits } from '../../core/limits.ts';
import { compareTokens, type Token, type TokenRange } from '../../core/ring/token.ts';
import { equalSums, type SummedVersion } from '../../core/tree/version-sum.ts';
import type { OwnerExchange } from '../repair/owner-exchange.ts';

/** Raises the local floors to `floors`. If they can't be saved, the error is logged, and the next anti-entropy comparison tries again. */
export async function adoptFloors(
  parts: { readonly store: Store; readonly observer: Observer },
  floors: readonly PartitionFloor[],
): Promise<FloorResult> {
  const { store, observer } = parts;
  const higher = floors.filter(({ partition, floorMs }) => floorMs > store.floorOf(partition));
  if (higher.length === 0) return { dropped: 0, droppedBytes: 0 };
  try {
    const result = await store.raiseFloors(higher);
    observer.count('floor.raised', higher.length);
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
 * Drops the local versions below the floor that the peer of `exchange` does not have. The peer must be authoritative for the partition.
 * Returns the number of versions dropped. Throws if a request to the peer fails.
 */
export async function dropStrays(options: {
  readonly store: Store;
  readonly exchange: OwnerExchange;
  readonly partition: number;
  readonly partitions: number;
}): Promise<number> {
  const { store, exchange, partition, partitions } = options;
  const floorMs = store.floorOf(partition);
  if (floorMs === 0) return 0;
  const whole = treeRange(treeRoot(partition), partitions);
  const [theirs] = await exchange.rangeSums([whole], floorMs);
  const [own] = await store.sumRanges([whole], floorMs);
  if (theirs !== undefined && own !== undefined && equalSums(own, theirs)) return 0;
  let dropped = 0;
  let range: TokenRange | undefined = whole;
  while (range !== undefined) {
    const held = await store.listVersions(range, limits.treeVersionsPerReply / 2);
    const end: Token = held.versions.at(-1)?.token ?? whole.last;
    const below = held.versions.filter(({ wallMs }) => wallMs <= floorMs);
    if (below.length > 0) {
      const known = await namesHeldBy(exchange, { first: range.first, last: end });
      dropped += await store.dropStrays(
        partition,
        below.filter((version) => !known.has(versionName(version))),
      );
    }
    range = held.next === undefined ? undefined : { first: held.next, last: whole.last };
  }
  return dropped;
}

async function namesHeldBy(exchange: OwnerExchange, range: TokenRange): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  let rest: TokenRange | undefined = range;
  while (rest !== undefined) {
    const { versions, next } = await exchange.versions([rest]);
    for (const version of versions) names.add(versionName(version));
    rest =
      next === undefined || compareTokens(next, range.last) > 0
        ? undefined
        : { first: next, last: range.last };
  }
  return names;
}

function versionName({ token, wallMs, counter, checksum }: SummedVersion): string {
  return `${token.high}.${token.low}.${wallMs}.${counter}.${checksum}`;
}
