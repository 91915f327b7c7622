/**
 * Maps the keys of a request to the records that store them.
 * Both single-key and multi-key requests use this mapping.
 */

import { pageLimits, type BTree } from '../../core/btree/btree.ts';
import { countUnstored } from '../../core/btree/page.ts';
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
import { validateMutation, validateWrittenBytes, type Refusal } from '../requests/api/write-validation.ts';
import type { KeyMapping } from '../transactions/snapshot-read.ts';
import type { GroupTree } from './group-tree.ts';
import { UnmigratedKeys, type KeyMigration } from './key-migration.ts';

export function refuseDisabledGroups(keys: Pick<GroupKeys, 'describeWait'>): Refusal {
  const reason = keys.describeWait() ?? 'this cluster is new, and its key groups are not enabled yet';
  return { code: 'NOT_READY', message: `${reason}; nothing was done` };
}

/** `absentKeys` only saves lookups. It needs a limit, because it keeps the keys of all runs of a request. */
const absentKeysMax = 16_384;

export interface GroupContext {
  readonly keys: GroupKeys;
  readonly groupOf: (key: Uint8Array) => Uint8Array | undefined;
  readonly config: () => Pick<NodeConfig, 'valueBytesMax'>;
  readonly keyMigration: Pick<KeyMigration, 'migrate'>;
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
  readonly recordKey: Uint8Array;
  readonly unmigratedKeys: UnmigratedKeys;
  /**
   * Keys that had no value when last read. They are remembered because a slow change function may pause, and does not reread its keys when
   * it resumes.
   */
  readonly absentKeys: Set<Uint8Array>;
}

/** Tracks the records that one request accesses. */
export class RequestRecords implements KeyMapping {
  readonly groupContext: GroupContext;
  /** The first key of the request. `groupKey` and `recordKey` refer to this key. */
  readonly key: Uint8Array;
  readonly groupKey: Uint8Array | undefined;
  readonly recordKey: Uint8Array;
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

  constructor(groupContext: GroupContext, key: Uint8Array, recordLimit: 'one' | 'any') {
    this.groupContext = groupContext;
    this.key = key;
    this.groupKey = groupContext.groupOf(key);
    this.recordKey = this.groupKey ?? key;
    this.allowsMultiRecord = recordLimit === 'any';
  }

  /** Whether the first key has joined a group since the request started. The request must then restart. */
  get isOutdated(): boolean {
    return this.groupKey === undefined && this.groupContext.groupOf(this.key) !== undefined;
  }

  openKeys(getRecordValue: UpdateInput, time: TimeBounds): UpdateInput {
    return new KeyView(this, getRecordValue, time).values;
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
      accesses.map(({ unmigratedKeys }) => unmigratedKeys.migrateAll(this.groupContext.keyMigration)),
    );
    return problems.find((problem) => problem !== undefined);
  }

  /**
   * Returns the state of the key's group, if any. Throws `BAD_REQUEST` if the request is limited to one record and the key is in a
   * different record.
   */
  accessOf(key: Uint8Array): GroupAccess | undefined {
    const groupKey = key === this.key ? this.groupKey : this.groupContext.groupOf(key);
    if (equalBytes(groupKey ?? key, this.recordKey))
      return groupKey && (this.#firstAccess ??= this.#accessGroup(groupKey));
    if (!this.allowsMultiRecord) throw createCrossGroupError(key);
    this.isMultiRecord = true;
    return groupKey && this.#accessGroup(groupKey);
  }

  #accessGroup(recordKey: Uint8Array): GroupAccess {
    const { keys } = this.groupContext;
    if (keys.isAwaitingGroups) {
      this.accessedDisabledGroup = true;
      const { code, message } = refuseDisabledGroups(keys);
      throw new StoreError(code, message);
    }
    const name = keyToString(keyBytes(recordKey));
    this.#accessByGroup ??= new Map();
    let groupKey = this.#accessByGroup.get(name);
    if (groupKey === undefined) {
      groupKey = {
        recordKey,
        unmigratedKeys: new UnmigratedKeys(recordKey, keys.isMigrated),
        absentKeys: new Set(),
      };
      this.#accessByGroup.set(name, groupKey);
    }
    return groupKey;
  }
}

/** A snapshot of the keys in the records of a request. */
export class KeyView {
  readonly values: UpdateInput;
  readonly #requestRecords: RequestRecords;
  readonly #getRecordValue: UpdateInput;
  readonly #time: TimeBounds;
  #trees: Map<GroupAccess, GroupTree> | undefined;
  /** The size of the pages that are copied between records, and of the large values that are copied into groups. */
  #copiedBytes = 0;

  /** `getRecordValue` returns the value of a whole record, given the record's key. */
  constructor(request: RequestRecords, getRecordValue: UpdateInput, time: TimeBounds) {
    this.#requestRecords = request;
    this.#getRecordValue = getRecordValue;
    this.#time = time;
    const keysAfter: UpdateInput['keysAfter'] = (after, limit) => {
      const access = request.accessOf(request.key);
      const entries = access === undefined ? [] : this.#getTree(access).keysAfter(after, limit);
      return entries.map(({ key }) => key);
    };
    this.values = Object.assign((key: Uint8Array) => this.#getValue(key), {
      keysAfter,
      fingerprint: getRecordValue.fingerprint,
      writeTimesOf: getRecordValue.writeTimesOf,
    });
  }

  #getValue(key: Uint8Array): CurrentValue | undefined {
    const access = this.#requestRecords.accessOf(key);
    if (access === undefined) return this.#unlessExpired(this.#getRecordValue(key));
    const tree = this.#getTree(access);
    access.unmigratedKeys.onRead(tree, key);
    const value = this.#unlessExpired(tree.get(key, this.#time.earliestMs));
    if (value !== undefined) access.absentKeys.delete(key);
    else if (access.absentKeys.size < absentKeysMax) access.absentKeys.add(key);
    return value;
  }

  /** Returns the value unless it has expired. Throws `NOT_READY` if clock uncertainty makes that impossible to decide. */
  #unlessExpired(value: CurrentValue | undefined): CurrentValue | undefined {
    if (value === undefined || value.isUnreadable === true || value.expiresAtMs === 0) return value;
    return hasPassed(value.expiresAtMs, this.#time) ? undefined : value;
  }

  /** Translates changes to keys into changes to their records. Throws if a value is not allowed in a group. */
  toRecordDecision<Result>(
    { mutations, result }: MultiKeyDecision<Result>,
    dot: Dot,
  ): MultiKeyDecision<KeyResult<Result>> {
    const { key, groupKey } = this.#requestRecords;
    const groupResult = groupKey && { result, dot: hasMutation(mutations) ? dot : this.#getValue(key)?.dot };
    return { mutations: this.#toRecordMutations(mutations, dot), result: groupResult ?? { result } };
  }

  #toRecordMutations(mutations: readonly KeyMutation[], dot: Dot): readonly KeyMutation[] {
    const request = this.#requestRecords;
    // Looking up a key's group also sets `isMultiRecord`.
    for (const { key } of mutations) request.accessOf(key);
    return request.groupKey === undefined && !request.isMultiRecord
      ? mutations
      : this.#combineByRecord(mutations, dot);
  }

  #combineByRecord(mutations: readonly KeyMutation[], dot: Dot): readonly KeyMutation[] {
    const request = this.#requestRecords;
    const recordMutations: KeyMutation[] = [];
    const mutationsByGroup = new Map<GroupAccess, KeyMutation[]>();
    for (const original of mutations) {
      const access = request.accessOf(original.key);
      const keyMutation = request.isMultiRecord
        ? this.#relocatePages(original, access?.recordKey ?? original.key)
        : original;
      if (access === undefined) recordMutations.push(keyMutation);
      else if (mutationsByGroup.get(access)?.push(keyMutation) === undefined)
        mutationsByGroup.set(access, [keyMutation]);
      const problem = validateMutation(request.groupContext.config(), keyMutation.mutation);
      if (problem !== undefined) throw new StoreError(problem.code, problem.message);
      const { mutation } = keyMutation;
      if (access !== undefined && mutation.kind === 'put' && mutation.value.length > pageLimits.pageBytesMax)
        this.#countCopy(mutation.value.length);
    }
    for (const [access, groupMutations] of mutationsByGroup) {
      const tree = this.#getTree(access);
      const mayHaveUngroupedCopy = access.unmigratedKeys.onWrite(tree, groupMutations);
      const mutation = tree.applyMutations(groupMutations, {
        dot,
        nowMs: this.#time.earliestMs,
        mayHaveUngroupedCopy,
        absentKeys: access.absentKeys,
      });
      recordMutations.push({ key: access.recordKey, mutation });
    }
    return recordMutations;
  }

  /**
   * Prepares a change to be stored in `recordKey`. The B+tree pages of a large collection belong to one record, so a collection that moves to
   * another record has all its pages copied.
   */
  #relocatePages({ key, mutation }: KeyMutation, recordKey: Uint8Array): KeyMutation {
    if (mutation.kind !== 'put-trees') return { key, mutation };
    const [targetTree] = this.#getRecordValue(recordKey)?.trees ?? [];
    return {
      key,
      mutation: { ...mutation, trees: mutation.trees.map((tree) => this.#relocateTree(tree, targetTree)) },
    };
  }

  #relocateTree(tree: BTree, targetTree: BTree | undefined): BTree {
    const relocated = tree.within(targetTree);
    if (relocated !== tree) this.#countCopy(countUnstored(relocated.root).bytes);
    return relocated;
  }

  /** Refuses an update as soon as it is sure to exceed the write limit. The round checks that only once all copies are in memory. */
  #countCopy(bytes: number): void {
    const { groupContext, isMultiRecord } = this.#requestRecords;
    const { valueBytesMax } = groupContext.config();
    this.#copiedBytes += bytes;
    // The limit does not count a root page, which may be as large as a value.
    const problem = validateWrittenBytes(
      this.#copiedBytes - valueBytesMax,
      isMultiRecord ? 'transaction' : 'update of a collection',
      valueBytesMax,
    );
    if (problem !== undefined) throw new StoreError(problem.code, `${problem.message}; nothing was changed`);
  }

  #getTree(access: GroupAccess): GroupTree {
    this.#trees ??= new Map();
    let tree = this.#trees.get(access);
    if (tree === undefined) {
      tree = this.#requestRecords.groupContext.openTree(this.#getRecordValue, access.recordKey);
      this.#trees.set(access, tree);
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
