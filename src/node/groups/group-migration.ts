/**
 * Enables key groups, and migrates existing keys into them. The first live member runs these
 * steps for the whole cluster:
 *
 * 1. Once the cluster is founded, it copies the configured groups from the nodes file to the cluster record.
 * In a new cluster, the groups are set by the founding (members/level-upgrade.ts).
 * 2. It scans for keys that are still stored outside their groups, and migrates them (key-migration.ts). Clients are served meanwhile.
 * 3. It waits until all writes from before the groups were enabled have reached their replicas. If a further scan then finds no key to
 *    migrate, it marks the groups as complete in the cluster record. From then on, no node looks for keys outside their groups.
 *
 * If a group is defined by a prefix, its scan uses the index to skip unrelated keys. After a failure, the scan resumes where it stopped,
 * and only the keys that failed to migrate are retried.
 */

import type { SharedSettings } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { unmigratedKeysFilter } from '../../core/groups/named-groups.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import type { KeyFilter } from '../../core/keys/key-branch.ts';
import { copyKey, keyBytes } from '../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { isUnfounded, type ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { allTokens } from '../../core/ring/token.ts';
import type { Observer } from '../../ports/observer.ts';
import type { KeyEntry, ScanPosition } from '../requests/api/request-outcomes.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { KeyMigration } from './key-migration.ts';
import type { RecordRequests } from '../transactions/record-requests.ts';

export interface GroupMigrationOptions {
  readonly records: Pick<RecordRequests, 'scan' | 'wallNow'>;
  readonly keys: GroupKeys;
  /** See `MembersApi`. */
  readonly members: {
    readonly record: ClusterRecord;
    set(settings: SharedSettings, expected?: Pick<ClusterRecord, 'settings'>): Promise<unknown>;
  };
  /** The group names that are configured in the nodes file. */
  readonly configuredGroups: readonly string[];
  readonly keyMigration: Pick<KeyMigration, 'migrate'>;
  readonly isFirstLiveMember: () => boolean;
  /** Whether all writes that were issued before the groups were enabled have reached their replicas. */
  readonly haveOldWritesArrived: () => Promise<boolean>;
  /** Whether this node's disk has corrupt records. Scans miss the keys of such records. */
  readonly hasCorruptRecords: () => Promise<boolean>;
  readonly observer: Observer;
}

/** A key that has its own record and must be migrated into its group. */
interface UnmigratedKey {
  readonly groupKey: Uint8Array;
  readonly key: Uint8Array;
}

/** One complete search for keys to migrate. It may span several calls of `iterate`. */
interface MigrationPass {
  /** The version of the cluster record when the pass started. */
  readonly clusterVersion: number;
  /** True if, when the pass started, all writes from before the groups were enabled had reached their replicas. */
  readonly isSettled: boolean;
  /** The filter of each remaining scan; undefined for a full scan. `position` is the position in the current scan. */
  readonly scanFilters: (KeyFilter | undefined)[];
  position: ScanPosition;
  foundCount: number;
  /** Keys that failed to migrate and will be retried. */
  failedKeys: readonly UnmigratedKey[];
  sawCorruptRecords: boolean;
}

export class GroupMigration {
  readonly #options: GroupMigrationOptions;
  /**
   * The cluster settings, as JSON, at the time of the last successful pass. A pass is successful if it migrates every key that it finds.
   */
  #lastCleanSettingsJson: string | undefined;
  #pass: MigrationPass | undefined;

  constructor(options: GroupMigrationOptions) {
    this.#options = options;
  }

  /** Runs one iteration. Resolves to the delay before the next. */
  async iterate(): Promise<number> {
    const { members, keys, configuredGroups, isFirstLiveMember, haveOldWritesArrived, hasCorruptRecords } =
      this.#options;
    const { record } = members;
    const { groups } = record.settings ?? {};
    const needsEnabling = configuredGroups.length > 0 && groups === undefined;
    // The founding enables a new cluster's groups itself, and spares it the migration.
    const canEnable = needsEnabling && !isUnfounded(record);
    const isDone = groups === undefined || keys.isMigrated;
    if (record.next !== undefined || !isFirstLiveMember() || (isDone && !canEnable)) {
      // Poll more often while the configured groups are not enabled yet, because clients of a new cluster are waiting for them.
      return needsEnabling ? replicaLimits.migrationPauseMs : replicaLimits.migrationIdleMs;
    }
    if (canEnable) {
      await this.#saveSettings({ groups: configuredGroups });
      return replicaLimits.migrationPauseMs;
    }
    // More keys to migrate can appear while writes from before the groups were enabled are in flight. They can also appear if a removed
    // member returns to hand over its data.
    const wasSettled = (record.removed ?? []).length === 0 && (await haveOldWritesArrived());
    const settingsJson = JSON.stringify(record.settings);
    // While old writes may still arrive or a record is corrupt, no pass can be the final one. Scans are slow, so do not repeat a successful
    // pass in that state.
    const hadCleanPass = this.#lastCleanSettingsJson === settingsJson;
    if (hadCleanPass && ((await hasCorruptRecords()) || !wasSettled)) return replicaLimits.migrationIdleMs;
    const pass =
      this.#pass?.clusterVersion === record.version
        ? this.#pass
        : createPass(record, { isSettled: wasSettled });
    this.#pass = pass;
    const isFinished = await this.#advance(pass, { isSettled: pass.isSettled && wasSettled });
    const sawCorruptRecords = pass.sawCorruptRecords || (await hasCorruptRecords());
    pass.sawCorruptRecords = sawCorruptRecords;
    if (!isFinished) return replicaLimits.migrationIdleMs;
    this.#lastCleanSettingsJson = settingsJson;
    const isFinal = pass.foundCount === 0 && pass.isSettled && wasSettled && !sawCorruptRecords;
    // Mark the groups as complete only if the settings are unchanged, since new settings may require more keys to be migrated. Keep the
    // final pass, so that a failed update of the cluster record can be retried without another scan.
    if (isFinal && groups !== undefined) await this.#saveSettings({ wholeGroups: groups }, record);
    else this.#pass = undefined;
    return replicaLimits.migrationPauseMs;
  }

  async #saveSettings(settings: SharedSettings, expectedRecord?: ClusterRecord): Promise<void> {
    const { members, observer } = this.#options;
    try {
      await members.set(settings, expectedRecord);
    } catch (error) {
      observer.log('info', 'groups.waiting', `key groups can't be enabled yet: ${errorMessageOf(error)}`);
    }
  }

  /** Continues a pass. Resolves to true if all its scans have finished and every key that they found has been migrated. */
  async #advance(pass: MigrationPass, { isSettled }: { readonly isSettled: boolean }): Promise<boolean> {
    const { records, keyMigration, observer } = this.#options;
    const limit = replicaLimits.groupsPerBatch;
    const migrate = async (keys: readonly UnmigratedKey[]): Promise<readonly UnmigratedKey[]> => {
      const problems = await Promise.all(
        keys.map(({ groupKey, key }) => keyMigration.migrate(groupKey, key, isSettled)),
      );
      return keys.filter((_, index) => problems[index] !== undefined);
    };
    const previousMigratedCount = pass.foundCount - pass.failedKeys.length;
    pass.failedKeys = await migrate(pass.failedKeys);
    while (pass.scanFilters.length > 0 && pass.failedKeys.length < limit) {
      const page = await records.scan({ from: pass.position, limit, filter: pass.scanFilters[0] });
      if (page.kind !== 'page') break;
      const unmigratedKeys = page.entries.flatMap((entry) => this.#toUnmigratedKeys(entry));
      pass.failedKeys = [...pass.failedKeys, ...(await migrate(unmigratedKeys))];
      pass.foundCount += unmigratedKeys.length;
      pass.position = page.next ?? allTokens.first;
      if (page.next === undefined) pass.scanFilters.shift();
    }
    const [migratedCount, failedCount] = [
      pass.foundCount - pass.failedKeys.length - previousMigratedCount,
      pass.failedKeys.length,
    ];
    observer.count('groups.taken-in', migratedCount);
    if (migratedCount + failedCount > 0) {
      const message = `migrated ${migratedCount} existing keys into their key groups${failedCount > 0 ? `; ${failedCount} failed and will be retried` : ''}`;
      observer.log('info', 'groups.taken-in', message);
    }
    return pass.scanFilters.length === 0 && failedCount === 0;
  }

  /** Returns the key and its group if the key needs to be migrated; otherwise an empty list. */
  #toUnmigratedKeys({ key, fingerprint }: KeyEntry): readonly UnmigratedKey[] {
    const { keys, records } = this.#options;
    const groupKey = readsAsDeleted(fingerprint, records.wallNow()) ? undefined : keys.groupOf(keyBytes(key));
    if (groupKey === undefined || equalBytes(groupKey, key)) return [];
    // Copy the bytes, so that a key that is kept for a retry does not hold a whole page of records in memory.
    return [{ groupKey: copyKey(groupKey), key: copyKey(key) }];
  }
}

function createPass(
  { version: clusterVersion, settings }: ClusterRecord,
  { isSettled }: { readonly isSettled: boolean },
): MigrationPass {
  const { groups = [], wholeGroups: migratedGroups = [] } = settings ?? {};
  const filters = groups.filter((name) => !migratedGroups.includes(name)).map(unmigratedKeysFilter);
  const scanFilters = filters.includes(undefined) ? [undefined] : filters;
  return {
    clusterVersion,
    isSettled,
    scanFilters,
    position: allTokens.first,
    foundCount: 0,
    failedKeys: [],
    sawCorruptRecords: false,
  };
}
