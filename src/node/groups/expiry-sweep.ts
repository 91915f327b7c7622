/**
 * Removes expired keys from key groups that no client updates any more. One lasting key keeps a group's record from expiring, so the
 * tombstone floor would never free the others.
 *
 * The first live replica of a partition reads the roots of its local groups, which hold their earliest expiry. The local copy only selects
 * the groups: keys are removed by an atomic update (group-cleanup.ts), from the newest version and by the time of a majority of the clocks.
 * A group is selected only once the expiry horizon has passed one of its keys, so the sweep rarely competes with the group's writers.
 */

import { earliestExpiry } from '../../core/btree/page-split.ts';
import { decodeTreeValue } from '../../core/btree/tree-value.ts';
import { modeOf } from '../../core/consensus/key-mode.ts';
import { isGroupRecord } from '../../core/groups/group-record.ts';
import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import { isExpiredBy } from '../../core/record/expired-stub.ts';
import { copyKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { allTokens, partitionOf, type Token, type TokenRange } from '../../core/ring/token.ts';
import type { Store } from '../../storage/store.ts';
import { expiryHorizonMs } from '../replica/expiry-horizon.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { createGroupFilter, removeExpiredKeys, type GroupCleanupOptions } from './group-cleanup.ts';

export interface ExpirySweepOptions extends GroupCleanupOptions {
  readonly store: Pick<Store, 'listFiltered' | 'readTokens'>;
  readonly nodeContext: () => NodeContext;
}

export class ExpirySweep {
  readonly #options: ExpirySweepOptions;
  /** Where the current pass continues; undefined once it has read all groups. */
  #next: Token | undefined;
  /** The groups of the current batch that still have long-expired keys. */
  #dueGroupKeys: readonly Uint8Array[] = [];

  constructor(options: ExpirySweepOptions) {
    this.#options = options;
  }

  /** Runs at most one update for each group of one batch. Resolves to the delay before the next iteration. */
  async iterate(): Promise<number> {
    const { keys, haveOldUpdatesEnded, nodeContext } = this.#options;
    const { clock, config } = nodeContext();
    const passIntervalMs = config.timing.floorMs;
    if (!keys.isMigrated || !haveOldUpdatesEnded()) return passIntervalMs;
    const startMs = clock.monotonicNow();
    const horizonMs = expiryHorizonMs(nodeContext());
    const groupKeys = this.#dueGroupKeys.length > 0 ? this.#dueGroupKeys : await this.#readBatch(horizonMs);
    const remainsDue = await Promise.all(groupKeys.map((groupKey) => this.#sweepGroup(groupKey, horizonMs)));
    this.#dueGroupKeys = groupKeys.filter((_, index) => remainsDue[index]);
    const { expirySweepTimeShare, expirySweepPauseMsMax } = replicaLimits;
    const pauseMs = Math.min((clock.monotonicNow() - startMs) / expirySweepTimeShare, expirySweepPauseMsMax);
    const isPassComplete = this.#next === undefined && this.#dueGroupKeys.length === 0;
    return isPassComplete ? Math.max(pauseMs, passIntervalMs) : pauseMs;
  }

  /** Resolves to whether the group needs another update. After a failure, it waits for the next pass. */
  async #sweepGroup(groupKey: Uint8Array, horizonMs: number): Promise<boolean> {
    const outcome = await removeExpiredKeys(this.#options, groupKey);
    if (outcome.kind !== 'done' || outcome.result === undefined) return false;
    this.#options.nodeContext().observer.count('groups.swept');
    return isExpiredBy(outcome.result, horizonMs);
  }

  /** Reads the next local groups, and returns the keys of those that are due. */
  async #readBatch(horizonMs: number): Promise<readonly Uint8Array[]> {
    const { store, nodeContext } = this.#options;
    const ranges = listOwnRanges(nodeContext(), this.#next ?? allTokens.first);
    const filter = createGroupFilter(this.#options);
    const { versions, next } = await store.listFiltered(ranges, filter, replicaLimits.groupsPerSweepBatch);
    const tokens = versions.filter(({ tombstone }) => !tombstone).map(({ token }) => token);
    const { records, rest } = await store.readTokens(tokens, replicaLimits.recordBytesPerReply);
    this.#next = rest[0] ?? next;
    return records.filter((record) => this.#isDue(record, horizonMs)).map(({ key }) => copyKey(key));
  }

  #isDue(record: StoredRecord, horizonMs: number): boolean {
    const nodeContext = this.#options.nodeContext();
    if (record.isIntent || !isGroupRecord(record) || !modeOf(nodeContext, record).usesPaxos) return false;
    // A group whose keys have all expired is freed like any expired record.
    if (isExpiredBy(record, nodeContext.clock.wallNow())) return false;
    const { roots } = decodeTreeValue(record.version.value);
    return roots.some((root) => isExpiredBy({ expiresAtMs: earliestExpiry(root) }, horizonMs));
  }
}

/** The token ranges, starting at `from`, whose first live replica is this node. */
function listOwnRanges({ placement, config, isUp }: NodeContext, from: Token): readonly TokenRange[] {
  const ranges: TokenRange[] = [];
  const firstPartition = partitionOf(from, placement.partitions);
  for (let partition = firstPartition; partition < placement.partitions; partition++) {
    if (placement.replicaIds(partition).find(isUp) !== config.id) continue;
    const { first, last } = merkleRange(merkleRoot(partition), placement.partitions);
    ranges.push({ first: partition === firstPartition ? from : first, last });
  }
  return ranges;
}
