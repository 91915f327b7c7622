/**
 * Enables key groups, and migrates existing keys into them. The first live member does this for the whole cluster.
 *
 * 1. Once the compatibility level allows it, the groups in the nodes file are copied to the cluster record. A new cluster gets them
 *    together with its level (members/level-rise.ts).
 * 2. Keys that are stored outside of their groups are migrated (outside-keys.ts), while clients are served.
 * 3. Once all writes that were issued before the groups were enabled have reached their replicas, and another scan finds no such key, the
 *    cluster record marks the groups as complete. From then on no node looks for keys outside of their groups.
 */

import type { SharedSettings } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { equalBytes } from '../../core/bytes.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import type { Observer } from '../../ports/observer.ts';
import type { MembersApi, NodeApi } from '../node-api.ts';
import type { KeyEntry, ScanPlace } from '../requests/request-outcomes.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { OutsideKeys } from './outside-keys.ts';

export interface GroupIntakeOptions {
  readonly records: Pick<NodeApi, 'scan' | 'wallNow'>;
  readonly keys: GroupKeys;
  readonly members: Pick<MembersApi, 'record' | 'set'>;
  /** The groups of the nodes file. */
  readonly wanted: readonly string[];
  readonly outside: Pick<OutsideKeys, 'takeIn'>;
  readonly isFirst: () => boolean;
  /** Whether all writes that were issued before the groups were enabled have reached their replicas. */
  readonly isSettled: () => Promise<boolean>;
  /** Whether this disk has unreadable keys, which no scan lists. */
  readonly hasUnreadable: () => Promise<boolean>;
  readonly observer: Observer;
}

export class GroupIntake {
  readonly #options: GroupIntakeOptions;
  /** The settings under which the last scan migrated every key that it found. */
  #cleanUnder: string | undefined;

  constructor(options: GroupIntakeOptions) {
    this.#options = options;
  }

  /** Runs one iteration. Resolves to the delay before the next. */
  async iterate(): Promise<number> {
    const { members, keys, wanted, isFirst, isSettled } = this.#options;
    const { record } = members;
    const { groups } = record.settings ?? {};
    const isWanted = wanted.length > 0 && groups === undefined;
    const mayBegin = isWanted && record.level >= levelFor.groups;
    const isDone = groups === undefined || keys.isWhole;
    if (record.next !== undefined || !isFirst() || (isDone && !mayBegin)) {
      // Clients of a new cluster wait for its groups.
      return isWanted ? replicaLimits.intakePauseMs : replicaLimits.intakeRestMs;
    }
    if (mayBegin) {
      await this.#set({ groups: wanted });
      return replicaLimits.intakePauseMs;
    }
    // The next scan may find writes that are in flight now, or that a removed member brings when it returns.
    const wasSettled = (record.removed ?? []).length === 0 && (await isSettled());
    const settings = JSON.stringify(record.settings);
    // A full scan is slow, and can't be the final scan while such writes may still arrive.
    if (!wasSettled && this.#cleanUnder === settings) return replicaLimits.intakeRestMs;
    const outside = await this.#takeAllIn({ isSettled: wasSettled });
    this.#cleanUnder = outside === Infinity ? undefined : settings;
    // Mark the groups as complete only if the settings are unchanged: under other settings, other keys may need migration.
    if (outside === 0 && wasSettled && groups !== undefined) await this.#set({ wholeGroups: groups }, record);
    return outside === Infinity ? replicaLimits.intakeRestMs : replicaLimits.intakePauseMs;
  }

  async #set(settings: SharedSettings, from?: ClusterRecord): Promise<void> {
    const { members, observer } = this.#options;
    try {
      await members.set(settings, from);
    } catch (error) {
      observer.log('info', 'groups.waiting', `key groups can't be enabled yet: ${errorMessageOf(error)}`);
    }
  }

  /** Returns how many keys were outside of their groups, or Infinity if some can't be migrated now. */
  async #takeAllIn({ isSettled }: { readonly isSettled: boolean }): Promise<number> {
    const { records, hasUnreadable, observer } = this.#options;
    let [found, failed] = [0, 0];
    let from: ScanPlace | undefined = { high: 0, low: 0 };
    while (from !== undefined) {
      const page = await records.scan({ from, limit: replicaLimits.groupsReadAtOnce });
      if (page.kind !== 'page') return Infinity;
      const outside = page.entries.flatMap((entry) => this.#outsideOf(entry));
      found += outside.length;
      const problems = await Promise.all(
        outside.map(({ group, key }) => this.#options.outside.takeIn(group, key, isSettled)),
      );
      failed += problems.filter((problem) => problem !== undefined).length;
      from = page.next;
    }
    observer.count('groups.taken-in', found - failed);
    if (found > 0) {
      const message = `${found - failed} existing keys were migrated into their key groups${failed > 0 ? `, and ${failed} are left` : ''}`;
      observer.log('info', 'groups.taken-in', message);
    }
    return failed > 0 || (await hasUnreadable()) ? Infinity : found;
  }

  /** The key and its group, if the key is stored outside of that group. */
  #outsideOf({ key, digest }: KeyEntry): readonly { readonly group: Uint8Array; readonly key: Uint8Array }[] {
    const { keys, records } = this.#options;
    const group = readsAsDeleted(digest, records.wallNow()) ? undefined : keys.groupOf(keyBytes(key));
    if (group === undefined || equalBytes(group, key)) return [];
    return [{ group, key }];
  }
}
