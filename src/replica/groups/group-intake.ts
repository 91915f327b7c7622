/**
 * Enables key groups, and migrates existing keys into them. The first live member does this for the whole cluster.
 *
 * 1. Once the compatibility level allows it, the groups in the nodes file are copied to the cluster record. A new cluster gets them
 *    together with its level (members/level-rise.ts).
 * 2. Keys that are stored outside of their groups are migrated (outside-keys.ts), while clients are served.
 * 3. Once all writes that were issued before the groups were enabled have reached their replicas, and another scan finds no such key, the
 *    cluster record marks the groups as complete. From then on no node looks for keys outside of their groups.
 *
 * A scan for a group that is defined by a prefix skips other keys by the index. After a failure only the failed part is retried: the scan
 * resumes at its position, and keys that could not be migrated are remembered.
 */

import type { SharedSettings } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { filterForMembers } from '../../core/groups/named-groups.ts';
import { equalBytes } from '../../core/bytes.ts';
import type { KeyFilter } from '../../core/key-branch.ts';
import { copyOf, keyBytes } from '../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import { allTokens } from '../../core/ring/token.ts';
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

/** A key that is stored outside of its group. */
interface OutsideKey {
  readonly group: Uint8Array;
  readonly key: Uint8Array;
}

/** One search for all keys outside of their groups. It may take several iterations. */
interface Pass {
  /** The version of the cluster record at its start. */
  readonly version: number;
  /** Whether all writes from before the groups had reached their replicas at its start. */
  readonly isSettled: boolean;
  /** The remaining scans, by their filters, and the position in the first of them. */
  readonly scans: (KeyFilter | undefined)[];
  from: ScanPlace;
  found: number;
  /** Keys that could not be migrated yet. */
  failed: readonly OutsideKey[];
  hasMetUnreadable: boolean;
}

export class GroupIntake {
  readonly #options: GroupIntakeOptions;
  /** The settings under which the last scan migrated every key that it found. */
  #cleanUnder: string | undefined;
  #pass: Pass | undefined;

  constructor(options: GroupIntakeOptions) {
    this.#options = options;
  }

  /** Runs one iteration. Resolves to the delay before the next. */
  async iterate(): Promise<number> {
    const { members, keys, wanted, isFirst, isSettled, hasUnreadable } = this.#options;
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
    // A further scan is slow, and can't be the final scan while such writes may still arrive, or keys are unreadable.
    const isClean = this.#cleanUnder === settings;
    if (isClean && ((await hasUnreadable()) || !wasSettled)) return replicaLimits.intakeRestMs;
    const pass =
      this.#pass?.version === record.version ? this.#pass : newPass(record, { isSettled: wasSettled });
    this.#pass = pass;
    const isFinished = await this.#advance(pass, { isSettled: pass.isSettled && wasSettled });
    const hasMetUnreadable = pass.hasMetUnreadable || (await hasUnreadable());
    pass.hasMetUnreadable = hasMetUnreadable;
    if (!isFinished) return replicaLimits.intakeRestMs;
    this.#cleanUnder = settings;
    const isFinal = pass.found === 0 && pass.isSettled && wasSettled && !hasMetUnreadable;
    // Mark the groups as complete only if the settings are unchanged: under other settings, other keys may need migration. The final pass
    // is kept, so that a failure to mark them causes no further scan.
    if (isFinal && groups !== undefined) await this.#set({ wholeGroups: groups }, record);
    else this.#pass = undefined;
    return replicaLimits.intakePauseMs;
  }

  async #set(settings: SharedSettings, from?: ClusterRecord): Promise<void> {
    const { members, observer } = this.#options;
    try {
      await members.set(settings, from);
    } catch (error) {
      observer.log('info', 'groups.waiting', `key groups can't be enabled yet: ${errorMessageOf(error)}`);
    }
  }

  /** Continues a pass. Resolves to whether it is finished, with all its keys migrated. */
  async #advance(pass: Pass, { isSettled }: { readonly isSettled: boolean }): Promise<boolean> {
    const { records, outside, observer } = this.#options;
    const limit = replicaLimits.groupsReadAtOnce;
    const migrate = async (keys: readonly OutsideKey[]): Promise<readonly OutsideKey[]> => {
      const problems = await Promise.all(keys.map(({ group, key }) => outside.takeIn(group, key, isSettled)));
      return keys.filter((_, at) => problems[at] !== undefined);
    };
    const migratedBefore = pass.found - pass.failed.length;
    pass.failed = await migrate(pass.failed);
    while (pass.scans.length > 0 && pass.failed.length < limit) {
      const page = await records.scan({ from: pass.from, limit, filter: pass.scans[0] });
      if (page.kind !== 'page') break;
      const found = page.entries.flatMap((entry) => this.#outsideOf(entry));
      pass.failed = [...pass.failed, ...(await migrate(found))];
      pass.found += found.length;
      pass.from = page.next ?? allTokens.first;
      if (page.next === undefined) pass.scans.shift();
    }
    const [migrated, left] = [pass.found - pass.failed.length - migratedBefore, pass.failed.length];
    observer.count('groups.taken-in', migrated);
    if (migrated + left > 0) {
      const message = `${migrated} existing keys were migrated into their key groups${left > 0 ? `, and ${left} are left` : ''}`;
      observer.log('info', 'groups.taken-in', message);
    }
    return pass.scans.length === 0 && left === 0;
  }

  /** The key and its group, if the key is stored outside of that group. */
  #outsideOf({ key, digest }: KeyEntry): readonly OutsideKey[] {
    const { keys, records } = this.#options;
    const group = readsAsDeleted(digest, records.wallNow()) ? undefined : keys.groupOf(keyBytes(key));
    if (group === undefined || equalBytes(group, key)) return [];
    // Copies, so that a remembered key does not keep a whole page of records in memory.
    return [{ group: copyOf(group), key: copyOf(key) }];
  }
}

function newPass({ version, settings }: ClusterRecord, { isSettled }: { readonly isSettled: boolean }): Pass {
  const { groups = [], wholeGroups = [] } = settings ?? {};
  const filters = groups.filter((name) => !wholeGroups.includes(name)).map(filterForMembers);
  const scans = filters.includes(undefined) ? [undefined] : filters;
  return { version, isSettled, scans, from: allTokens.first, found: 0, failed: [], hasMetUnreadable: false };
}
