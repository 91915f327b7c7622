/**
 * Decides whether this node's disk can be merged with the data of members that have run without it.
 *
 * Their tombstone floor would drop a write that they lack. A version that consensus wrote would replace their updates of its key, or be
 * replaced by them. A stale value would resurrect a key whose tombstone they have purged.
 */

import type { MaybePromise } from '../../../core/async/maybe-promise.ts';
import type { NodeConfig, NodeId } from '../../../core/config.ts';
import { merkleRange, merkleRoot } from '../../../core/merkle/merkle-tree.ts';
import type { HashedVersion } from '../../../core/merkle/range-hash.ts';
import { compareDots } from '../../../core/record/dot.ts';
import type { StoredRecord } from '../../../core/record/record.ts';
import {
  includesHash,
  includesPartition,
  type PendingDiscard,
  type PartitionReport,
} from '../../../core/ring/dropped-nodes.ts';
import {
  allTokens,
  compareTokens,
  nextToken,
  partitionOf,
  type Token,
  type TokenRange,
} from '../../../core/ring/token.ts';
import { sleep, type Clock } from '../../../ports/clock.ts';
import type { Store } from '../../../storage/store.ts';
import { replicaLimits } from '../../replica-limits.ts';

interface Dependencies {
  readonly config: Pick<NodeConfig, 'id' | 'partitions' | 'antiEntropy'>;
  readonly store: Store;
  readonly clock: Clock;
}

/** The members that ran on after their nodes file had dropped this side (`core/ring/dropped-nodes.ts`). */
export interface RemainingSide {
  /** True if all of them are up, and have kept their disks. */
  readonly isIntact: boolean;
  /** They have a copy of every write that this side had acknowledged by this time. */
  readonly completeUpToMs: number;
  /**
   * What an earlier check has found them to have, if a crash interrupted its discard. The partition hashes can't show that any more. The
   * discard resumes only after a new check, since they may have lost their copies since.
   */
  readonly interrupted: PendingDiscard | undefined;
  /** Their highest tombstone floor. */
  readonly floorMs: number;
  /** The same at the edit. */
  readonly floorAtDropMs: number;
  /** True if their key groups differ from this node's, and could hide its plain writes. */
  readonly hasOtherGroups: boolean;
  /** This node's floor when it dropped some of them in turn; undefined if it has not. */
  readonly ownFloorAtDropMs: number | undefined;
  readonly reports: readonly (PartitionReport & { readonly id: NodeId })[];
  /** Those that this node has yet to hear from. */
  readonly silentIds: readonly NodeId[];
}

const versionsPerPage = 1_000;

/** Whether the store has a version that consensus wrote, or any write with a timestamp up to `lostUpToMs`, except under `exemptToken`. */
export async function hasUnmergeableWrite(
  dependencies: Dependencies,
  lostUpToMs: number,
  exemptToken?: Token,
): Promise<boolean> {
  const { store } = dependencies;
  const isExempt = (token: Token): boolean =>
    exemptToken !== undefined && compareTokens(token, exemptToken) === 0;
  const hasOldHint = store.oldestHints().some(({ wallMs }) => wallMs <= lostUpToMs);
  if (hasOldHint && (await hasHint(store, ({ token, wallMs }) => wallMs <= lostUpToMs && !isExempt(token))))
    return true;
  const matches = (version: HashedVersion): boolean =>
    isUnmergeable(store, version, lostUpToMs) && !isExempt(version.token);
  return await hasVersion(dependencies, allTokens, matches);
}

/** The partitions that have a version that consensus wrote at `sinceMs` or later. */
export async function findUpdatedPartitions(
  dependencies: Dependencies,
  sinceMs: number,
): Promise<ReadonlySet<number>> {
  const updated = new Set<number>();
  const isUpdate = (version: HashedVersion): boolean =>
    version.wallMs >= sinceMs && isUnmergeable(dependencies.store, version, 0);
  for (const { partition, range } of listFilledPartitions(dependencies)) {
    if (await hasVersion(dependencies, range, isUpdate)) updated.add(partition);
  }
  return updated;
}

/**
 * Resolves to undefined if a merge with the remaining side could lose a write. Otherwise resolves to the partitions whose old versions this
 * node must discard first. Anti-entropy drops its strays (`floor-adoption.ts`) only where it is a replica, and they could spread before
 * that, unless all other replicas are authoritative. `owners` lists the replicas of each partition.
 */
export async function planRejoin(
  dependencies: Dependencies,
  side: RemainingSide,
  owners: readonly (readonly NodeId[])[],
): Promise<readonly number[] | undefined> {
  const { config, store } = dependencies;
  const { completeUpToMs, interrupted, floorMs, ownFloorAtDropMs = Infinity, reports } = side;
  const { floorMaxMs } = store.status();
  const lostUpToMs = side.hasOtherGroups ? Infinity : Math.max(floorMs, floorMaxMs);
  const isShared = (partition: number): boolean =>
    reports.some(({ atDrop }) =>
      includesHash(atDrop?.hashes ?? '', partition, store.partitionHash(partition)),
    );
  // A member that is not up may have lost the other copy of a write before the edit, which no other member reports.
  const heldUpToMs = side.isIntact ? completeUpToMs : 0;
  const isHintAtRisk = async (hint: StoredRecord): Promise<boolean> =>
    hint.wallMs > Math.min(heldUpToMs, ownFloorAtDropMs) &&
    hint.wallMs <= lostUpToMs &&
    !(isShared(partitionOf(hint.token, config.partitions)) && (await holdsVersion(store, hint)));
  if (await hasHint(store, isHintAtRisk)) return undefined;
  const isMutual = side.ownFloorAtDropMs !== undefined;
  const mayHavePurged = floorMs > Math.max(side.floorAtDropMs, floorMaxMs);
  const mayHaveMovedOn = mayHavePurged || isMutual || side.hasOtherGroups || !side.isIntact;
  // Two sides that dropped each other must not both discard their copies.
  const mayDiscard = mayHavePurged && !isMutual && config.antiEntropy !== false;
  const stalePartitions: number[] = [];
  for (const { partition, range } of listFilledPartitions(dependencies)) {
    const has = (bitmap = ''): boolean => includesPartition(bitmap, partition);
    const replicaIds = owners[partition] ?? [];
    const sourceIds = reports.flatMap(({ id, authoritative }) =>
      replicaIds.includes(id) && has(authoritative) ? [id] : [],
    );
    // All former replicas had the versions up to this node's floor, but none of them may have remained.
    const wasReplicated = reports.some(({ atDrop }) => has(atDrop?.authoritative));
    const checkedUpToMs = interrupted?.partitions.includes(partition) === true ? interrupted.upToMs : 0;
    const sharedUpToMs = Math.min(
      ownFloorAtDropMs,
      Math.max(heldUpToMs, checkedUpToMs, wasReplicated ? store.partitionFloor(partition) : 0),
    );
    const isUpdated = reports.some(({ updated }) => updated === undefined || has(updated));
    const mayConflict = mayHaveMovedOn || isUpdated || (!wasReplicated && sourceIds.length > 0);
    const isAtRisk = (version: HashedVersion): boolean =>
      version.wallMs > sharedUpToMs && isUnmergeable(store, version, lostUpToMs);
    if (mayConflict && !isShared(partition) && (await hasVersion(dependencies, range, isAtRisk)))
      return undefined;

    const rebuildingIds = replicaIds.filter((id) => !sourceIds.includes(id) && !side.silentIds.includes(id));
    const dropsStrays = sourceIds.length > 0 && rebuildingIds.join() === config.id;
    if (!mayDiscard || dropsStrays) continue;
    if (!(await hasVersion(dependencies, range, ({ wallMs }) => wallMs <= floorMs))) continue;
    // Without an authoritative replica, only the former owners have the versions that still count.
    if (sourceIds.length === 0 && !side.isIntact) return undefined;
    stalePartitions.push(partition);
  }
  return stalePartitions;
}

/** Removes the versions of some partitions up to a time. Rejects with a disk error. */
export async function discardStaleVersions(
  { config, store }: Dependencies,
  { partitions, upToMs }: PendingDiscard,
): Promise<void> {
  for (const partition of partitions) {
    const range = merkleRange(merkleRoot(partition), config.partitions);
    for (let first: Token | undefined = range.first; first !== undefined;) {
      const { records, next } = await store.readRange({ ...range, first }, replicaLimits.recordBytesPerReply);
      await Promise.all(
        records.filter(({ wallMs }) => wallMs <= upToMs).map((record) => store.removeRecord(record)),
      );
      first = next;
    }
  }
}

function listFilledPartitions({
  config,
  store,
}: Dependencies): readonly { readonly partition: number; readonly range: TokenRange }[] {
  return Array.from({ length: config.partitions }, (_, partition) => partition)
    .filter((partition) => store.partitionHash(partition).count > 0)
    .map((partition) => ({ partition, range: merkleRange(merkleRoot(partition), config.partitions) }));
}

function isUnmergeable(store: Store, { token, wallMs }: HashedVersion, lostUpToMs: number): boolean {
  return wallMs <= lostUpToMs || store.consensusDot(token) !== undefined;
}

async function holdsVersion(store: Store, { key, token, version }: StoredRecord): Promise<boolean> {
  const stored = await store.fingerprint(key, token);
  return stored !== undefined && compareDots(stored.dot, version.dot) === 0;
}

async function hasHint(
  store: Store,
  matches: (hint: StoredRecord) => MaybePromise<boolean>,
): Promise<boolean> {
  for (const { target } of store.hints()) {
    for (let first: Token | undefined = allTokens.first; first !== undefined;) {
      const hints = await store.readHints(target, versionsPerPage, { ...allTokens, first });
      for (const hint of hints) if (await matches(hint)) return true;
      const last: StoredRecord | undefined = hints.at(-1);
      first = last && nextToken(last.token);
    }
  }
  return false;
}

async function hasVersion(
  { store, clock }: Dependencies,
  range: TokenRange,
  matches: (version: HashedVersion) => boolean,
): Promise<boolean> {
  for (let first: Token | undefined = range.first; first !== undefined;) {
    const { versions, next } = await store.listVersions({ ...range, first }, versionsPerPage);
    if (versions.some(matches)) return true;
    first = next;
    await sleep(clock, 0);
  }
  return false;
}
