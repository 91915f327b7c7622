/**
 * Cleans up key groups after a migration, which moves existing keys into their groups. During a migration, groups retain tombstones and
 * expired entries (group-tree.ts). Later updates of a group remove some of these entries. Without this cleanup, a group that is never
 * updated again would never expire.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { groupContentType } from '../../core/groups/group-record.ts';
import { pageLimits, type BTree } from '../../core/btree/btree.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { KeyFilter } from '../../core/keys/key-branch.ts';
import type { HomeRegions } from '../../core/cluster/home-regions.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { toMultiKeyRequest, type Mutation, type UpdateOutcome } from '../requests/api/update-request.ts';
import type { KeyEntry, ScanPosition } from '../requests/api/request-outcomes.ts';
import { GroupTree } from './group-tree.ts';
import type { RecordRequests } from '../transactions/record-requests.ts';

export interface GroupCleanupOptions {
  readonly records: Pick<RecordRequests, 'scan' | 'updateRecords'>;
  readonly keys: GroupKeys;
  readonly partitioner: Partitioner;
  readonly homes: Pick<HomeRegions, 'isReconciling'>;
  readonly isFirstLiveMember: () => boolean;
  /** Whether all updates that started under the previous group settings have finished. */
  readonly haveOldUpdatesEnded: () => boolean;
}

export class GroupCleanup {
  readonly #options: GroupCleanupOptions;
  /**
   * Whether this node has seen a migration since the last cleanup. Only the first live member runs the cleanup, but every node tracks this
   * flag so that any node can take over.
   */
  #needsCleanup = false;

  constructor(options: GroupCleanupOptions) {
    this.#options = options;
  }

  /** Must be called regularly. Does nothing unless a migration has completed. */
  async iterate(): Promise<void> {
    const { keys, isFirstLiveMember, haveOldUpdatesEnded } = this.#options;
    if (!keys.isMigrated) this.#needsCleanup ||= !keys.isAwaitingGroups;
    else if (this.#needsCleanup && isFirstLiveMember() && haveOldUpdatesEnded())
      this.#needsCleanup = !(await cleanUpAll(this.#options));
  }
}

/** The index filter that selects the records of all groups. */
export function createGroupFilter({ keys, partitioner }: GroupCleanupOptions): KeyFilter {
  const tokens = keys.prefixGroupKeys.map((groupKey) => partitioner.tokenOf(groupKey));
  return { prefixes: [], hasTags: keys.hasTags, tokens };
}

/**
 * Removes some expired entries from a group, in one atomic update. The result has the earliest expiry of the remaining keys, and is undefined
 * if the group is unchanged or gone.
 */
export function removeExpiredKeys(
  { records, keys, homes }: GroupCleanupOptions,
  groupKey: Uint8Array,
): Promise<UpdateOutcome<Pick<BTree, 'expiresAtMs'> | undefined>> {
  return records.updateRecords(
    toMultiKeyRequest({
      key: groupKey,
      decide: (current, { earliestMs }) => {
        // A migration needs the expired entries, and will trigger its own cleanup. After a partial failover, any change of the group would
        // supersede the former home region's unreplicated writes.
        const mayChange = keys.isMigrated && !homes.isReconciling;
        const mutation: Mutation =
          mayChange && current?.contentType === groupContentType
            ? GroupTree.open(current, groupKey, pageLimits).removeExpired(current, earliestMs)
            : { kind: 'keep' };
        return { mutation, result: mutation.kind === 'put-trees' ? mutation.trees[0] : undefined };
      },
      client: undefined,
    }),
  );
}

/** Cleans up all groups. Resolves to false if the cleanup is incomplete and must be retried. */
async function cleanUpAll(options: GroupCleanupOptions): Promise<boolean> {
  const { records, keys } = options;
  // A group that was updated during the migration has no expiry. So only groups without an expiry need cleanup.
  const needsCleanup = ({ key, fingerprint }: KeyEntry): boolean => {
    const groupKey =
      fingerprint.tombstone || fingerprint.expiresAtMs !== 0 ? undefined : keys.groupOf(keyBytes(key));
    return groupKey !== undefined && equalBytes(groupKey, key);
  };
  const filter = createGroupFilter(options);
  let isDone = true;
  for (let position: ScanPosition | undefined = { high: 0, low: 0 }; position !== undefined;) {
    const page = await records.scan({ from: position, limit: replicaLimits.groupsPerBatch, filter });
    if (page.kind !== 'page') return false;
    const results = await Promise.all(
      page.entries.filter(needsCleanup).map(({ key }) => cleanUpGroup(options, key)),
    );
    isDone &&= !results.includes(false);
    position = page.next;
  }
  return isDone;
}

async function cleanUpGroup(options: GroupCleanupOptions, groupKey: Uint8Array): Promise<boolean> {
  for (;;) {
    const outcome = await removeExpiredKeys(options, groupKey);
    // `HOME_AWAY` counts as done: the group belongs to another region, and only that region can update it.
    if (outcome.kind !== 'done') return 'code' in outcome && outcome.code === 'HOME_AWAY';
    if (outcome.result === undefined) return true;
  }
}
