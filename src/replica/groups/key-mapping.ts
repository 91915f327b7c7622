/**
 * Maps the keys of a request to the records that store them.
 * Both single-key and multi-key requests use this mapping.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { NodeConfig } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { Dot } from '../../core/record/dot.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import { hasPassed, type TimeBounds } from '../../core/clock/time-bounds.ts';
import {
  hasMutation,
  type MultiKeyDecision,
  type CurrentValue,
  type KeyMutation,
  type UpdateInput,
} from '../requests/api/update-request.ts';
import { validateMutation, type Refusal } from '../requests/api/write-validation.ts';
import type { GroupTree } from './group-tree.ts';
import { UnmigratedKeys, type KeyMigration } from './key-migration.ts';

export const groupsNotEnabledRefusal = {
  code: 'NOT_READY',
  message:
    'this cluster is new, and keys in key groups are unavailable until a majority of its members has started; nothing was done',
} as const;

export interface GroupContext {
  readonly keys: GroupKeys;
  readonly groupOf: (key: Uint8Array) => Uint8Array | undefined;
  readonly config: () => Pick<NodeConfig, 'valueBytesMax'>;
  readonly keyMigration: Pick<KeyMigration, 'migrateForRequest'>;
  readonly openTree: (records: UpdateInput, group: Uint8Array) => GroupTree;
}

/**
 * The result of a request. For a grouped key, `dot` is the key's own version id, which may differ from the version id of the group's
 * record.
 */
export interface KeyResult<Result> {
  readonly result: Result;
  readonly dot?: Dot | undefined;
}

/** A request's state for one group. It is kept across all runs of the request's change function. */
interface GroupAccess {
  readonly record: Uint8Array;
  readonly unmigratedKeys: UnmigratedKeys;
  /**
   * Keys that had no value when last read. They are remembered because a slow change function may pause, and does not reread its keys when
   * it resumes.
   */
  readonly absentKeys: Set<Uint8Array>;
}

/** Tracks the records that one request accesses. */
export class RequestRecords {
  readonly groups: GroupContext;
  /** The first key of the request. `group` and `record` refer to this key. */
  readonly key: Uint8Array;
  readonly group: Uint8Array | undefined;
  readonly record: Uint8Array;
  /** Whether the request has accessed any record other than `record`. */
  isMultiRecord = false;
  /**
   * Whether the request accessed a key group before groups were enabled. Such an access throws, but the change function may catch the
   * error, so this flag records it too.
   */
  accessedDisabledGroup = false;
  readonly allowsMultiRecord: boolean;
  #accessByGroup: Map<string, GroupAccess> | undefined;
  #firstAccess: GroupAccess | undefined;

  constructor(groups: GroupContext, key: Uint8Array, recordLimit: 'one' | 'any') {
    this.groups = groups;
    this.key = key;
    this.group = groups.groupOf(key);
    this.record = this.group ?? key;
    this.allowsMultiRecord = recordLimit === 'any';
  }

  /** Whether the first key has joined a group since the request started. The request must then restart. */
  get isOutdated(): boolean {
    return this.group === undefined && this.groups.groupOf(this.key) !== undefined;
  }

  /** Whether some accessed keys may still be stored outside their groups. If so, the request must call `migrate` and run again. */
  get needsMigration(): boolean {
    return (
      this.#accessByGroup !== undefined &&
      [...this.#accessByGroup.values()].some(({ unmigratedKeys }) => unmigratedKeys.hasPending)
    );
  }

  /** Migrates the accessed keys that may still be stored outside their groups. Resolves to a refusal if the migration fails. */
  async migrate(): Promise<Refusal | undefined> {
    const accesses = [...(this.#accessByGroup?.values() ?? [])];
    const problems = await Promise.all(
      accesses.map(({ unmigratedKeys }) => unmigratedKeys.migrateAll(this.groups.keyMigration)),
    );
    return problems.find((problem) => problem !== undefined);
  }

  /**
   * Returns the state of the key's group, if any. Throws `BAD_REQUEST` if the request is limited to one record and the key is in a
   * different record.
   */
  groupOf(key: Uint8Array): GroupAccess | undefined {
    const group = key === this.key ? this.group : this.groups.groupOf(key);
    if (equalBytes(group ?? key, this.record))
      return group && (this.#firstAccess ??= this.#accessGroup(group));
    if (!this.allowsMultiRecord) throw createCrossGroupError(key);
    this.isMultiRecord = true;
    return group && this.#accessGroup(group);
  }

  #accessGroup(record: Uint8Array): GroupAccess {
    const { keys } = this.groups;
    if (keys.isAwaitingGroups) {
      this.accessedDisabledGroup = true;
      throw new StoreError(groupsNotEnabledRefusal.code, groupsNotEnabledRefusal.message);
    }
    const name = keyToString(keyBytes(record));
    this.#accessByGroup ??= new Map();
    let group = this.#accessByGroup.get(name);
    if (group === undefined) {
      group = { record, unmigratedKeys: new UnmigratedKeys(record, keys.isMigrated), absentKeys: new Set() };
      this.#accessByGroup.set(name, group);
    }
    return group;
  }
}

/** A snapshot of the keys in the records of a request. */
export class KeyView {
  readonly values: UpdateInput;
  readonly #request: RequestRecords;
  readonly #getRecordValue: UpdateInput;
  readonly #time: TimeBounds;
  #trees: Map<GroupAccess, GroupTree> | undefined;

  /** `getRecordValue` returns the value of a whole record, given the record's key. */
  constructor(request: RequestRecords, getRecordValue: UpdateInput, time: TimeBounds) {
    this.#request = request;
    this.#getRecordValue = getRecordValue;
    this.#time = time;
    const keysAfter: UpdateInput['keysAfter'] = (after, limit) => {
      const group = request.groupOf(request.key);
      const entries = group === undefined ? [] : this.#getTree(group).keysAfter(after, limit);
      return entries.map(({ key }) => key);
    };
    this.values = Object.assign((key: Uint8Array) => this.#getValue(key), {
      keysAfter,
      fingerprint: getRecordValue.fingerprint,
    });
  }

  #getValue(key: Uint8Array): CurrentValue | undefined {
    const group = this.#request.groupOf(key);
    if (group === undefined) return this.#filterExpired(this.#getRecordValue(key));
    const tree = this.#getTree(group);
    group.unmigratedKeys.onRead(tree, key);
    const value = this.#filterExpired(tree.get(key, this.#time.earliestMs));
    if (value === undefined) group.absentKeys.add(key);
    else group.absentKeys.delete(key);
    return value;
  }

  /** Returns the value unless it has expired. Throws `NOT_READY` if clock uncertainty makes that impossible to decide. */
  #filterExpired(value: CurrentValue | undefined): CurrentValue | undefined {
    if (value === undefined || value.isUnreadable === true || value.expiresAtMs === 0) return value;
    return hasPassed(value.expiresAtMs, this.#time) ? undefined : value;
  }

  /** Translates changes to keys into changes to their records. Throws if a value is not allowed in a group. */
  toRecordDecision<Result>(
    { mutations, result }: MultiKeyDecision<Result>,
    dot: Dot,
  ): MultiKeyDecision<KeyResult<Result>> {
    const { key, group } = this.#request;
    const groupResult = group && { result, dot: hasMutation(mutations) ? dot : this.#getValue(key)?.dot };
    return { mutations: this.#toRecordMutations(mutations, dot), result: groupResult ?? { result } };
  }

  #toRecordMutations(mutations: readonly KeyMutation[], dot: Dot): readonly KeyMutation[] {
    const request = this.#request;
    // Looking up a key's group also sets `isMultiRecord`.
    for (const { key } of mutations) request.groupOf(key);
    return request.group === undefined && !request.isMultiRecord
      ? mutations
      : this.#combineByRecord(mutations, dot);
  }

  #combineByRecord(mutations: readonly KeyMutation[], dot: Dot): readonly KeyMutation[] {
    const request = this.#request;
    const recordMutations: KeyMutation[] = [];
    const mutationsByGroup = new Map<GroupAccess, KeyMutation[]>();
    for (const original of mutations) {
      const group = request.groupOf(original.key);
      const keyMutation = request.isMultiRecord
        ? this.#relocatePages(original, group?.record ?? original.key)
        : original;
      if (group === undefined) recordMutations.push(keyMutation);
      else if (mutationsByGroup.get(group)?.push(keyMutation) === undefined)
        mutationsByGroup.set(group, [keyMutation]);
      const problem = validateMutation(request.groups.config(), keyMutation.mutation);
      if (problem !== undefined) throw new StoreError(problem.code, problem.message);
    }
    for (const [group, groupMutations] of mutationsByGroup) {
      const tree = this.#getTree(group);
      const mayHaveUngroupedCopy = group.unmigratedKeys.onWrite(tree, groupMutations);
      const mutation = tree.applyMutations(groupMutations, {
        dot,
        nowMs: this.#time.earliestMs,
        mayHaveUngroupedCopy,
        absentKeys: group.absentKeys,
      });
      recordMutations.push({ key: group.record, mutation });
    }
    return recordMutations;
  }

  /**
   * Prepares a change to be stored in `record`. The B+tree pages of a large collection belong to one record, so a collection that moves to
   * another record has all its pages copied.
   */
  #relocatePages({ key, mutation }: KeyMutation, record: Uint8Array): KeyMutation {
    if (mutation.kind !== 'put-trees') return { key, mutation };
    const [targetTree] = this.#getRecordValue(record)?.trees ?? [];
    return { key, mutation: { ...mutation, trees: mutation.trees.map((tree) => tree.within(targetTree)) } };
  }

  #getTree(group: GroupAccess): GroupTree {
    this.#trees ??= new Map();
    let tree = this.#trees.get(group);
    if (tree === undefined) {
      tree = this.#request.groups.openTree(this.#getRecordValue, group.record);
      this.#trees.set(group, tree);
    }
    return tree;
  }
}

function createCrossGroupError(key: Uint8Array): StoreError {
  const name = new TextDecoder().decode(key.subarray(0, 128));
  return new StoreError(
    'BAD_REQUEST',
    `"${name}" is not in the same key group as the other keys of the request`,
  );
}
