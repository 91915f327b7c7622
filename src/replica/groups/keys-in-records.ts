/**
 * Maps the keys of a request to the records that store them. All keys of a key group share one record, and each ungrouped key has its own
 * record. Both single-key and multi-key requests use this mapping.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { NodeConfig } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { Dot } from '../../core/record/dot.ts';
import { keyBytes, keyText } from '../../core/record/key-bytes.ts';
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
import { OutsideDoubts, type OutsideKeys } from './outside-keys.ts';

export const notBegun = {
  code: 'NOT_READY',
  message:
    'this cluster is new, and keys in key groups are unavailable until a majority of its members has started; nothing was done',
} as const;

export interface Groups {
  readonly keys: GroupKeys;
  readonly groupOf: (key: Uint8Array) => Uint8Array | undefined;
  readonly config: () => Pick<NodeConfig, 'valueBytesMax'>;
  readonly outside: Pick<OutsideKeys, 'takeInForRequest'>;
  readonly treeOf: (records: UpdateInput, group: Uint8Array) => GroupTree;
}

/**
 * The result of a request. For a grouped key, `dot` is the key's own version id, which may differ from the version id of the group's
 * record.
 */
export interface Told<Result> {
  readonly answer: Result;
  readonly dot?: Dot | undefined;
}

/** A request's state for one group. It is kept across all runs of the request's change function. */
interface GroupOfRequest {
  readonly record: Uint8Array;
  readonly doubts: OutsideDoubts;
  /**
   * Keys that had no value when last read. They are remembered because a slow change function may pause, and does not reread its keys when
   * it resumes.
   */
  readonly absent: Set<Uint8Array>;
}

/** Tracks the records that one request accesses. */
export class RecordsOfRequest {
  readonly groups: Groups;
  /** The first key of the request. `group` and `record` refer to this key. */
  readonly key: Uint8Array;
  readonly group: Uint8Array | undefined;
  readonly record: Uint8Array;
  /** Whether the request has accessed any record other than `record`. */
  hasOthers = false;
  /**
   * Whether the request accessed a key group before groups were enabled. Such an access throws, but the change function may catch the
   * error, so this flag records it too.
   */
  isTooEarly = false;
  readonly mayHaveOthers: boolean;
  #ofGroups: Map<string, GroupOfRequest> | undefined;
  #ofFirst: GroupOfRequest | undefined;

  constructor(groups: Groups, key: Uint8Array, records: 'one' | 'any') {
    this.groups = groups;
    this.key = key;
    this.group = groups.groupOf(key);
    this.record = this.group ?? key;
    this.mayHaveOthers = records === 'any';
  }

  /** Whether the first key has joined a group since the request started. The request must then restart. */
  get isOutdated(): boolean {
    return this.group === undefined && this.groups.groupOf(this.key) !== undefined;
  }

  /** Whether some accessed keys may still be stored outside their groups. If so, the request must call `takeIn` and run again. */
  get isInDoubt(): boolean {
    return this.#ofGroups !== undefined && [...this.#ofGroups.values()].some(({ doubts }) => doubts.isAny);
  }

  /** Migrates the accessed keys that may still be stored outside their groups. Resolves to a refusal if the migration fails. */
  async takeIn(): Promise<Refusal | undefined> {
    const all = [...(this.#ofGroups?.values() ?? [])];
    const problems = await Promise.all(all.map(({ doubts }) => doubts.settle(this.groups.outside)));
    return problems.find((problem) => problem !== undefined);
  }

  /**
   * Returns the state of the key's group, if any. Throws `BAD_REQUEST` if the request is limited to one record and the key is in a
   * different record.
   */
  groupOf(key: Uint8Array): GroupOfRequest | undefined {
    const group = key === this.key ? this.group : this.groups.groupOf(key);
    if (equalBytes(group ?? key, this.record)) return group && (this.#ofFirst ??= this.#groupNamed(group));
    if (!this.mayHaveOthers) throw ofNoGroup(key);
    this.hasOthers = true;
    return group && this.#groupNamed(group);
  }

  #groupNamed(record: Uint8Array): GroupOfRequest {
    const { keys } = this.groups;
    if (keys.areAwaited) {
      this.isTooEarly = true;
      throw new StoreError(notBegun.code, notBegun.message);
    }
    const name = keyText(keyBytes(record));
    this.#ofGroups ??= new Map();
    let group = this.#ofGroups.get(name);
    if (group === undefined) {
      group = { record, doubts: new OutsideDoubts(record, keys.isWhole), absent: new Set() };
      this.#ofGroups.set(name, group);
    }
    return group;
  }
}

/** A snapshot of the keys in the records of a request. */
export class KeysInRecords {
  readonly held: UpdateInput;
  readonly #request: RecordsOfRequest;
  readonly #valueOf: UpdateInput;
  readonly #time: TimeBounds;
  #trees: Map<GroupOfRequest, GroupTree> | undefined;

  /** `valueOf` returns the value of a whole record, given the record's key. */
  constructor(request: RecordsOfRequest, valueOf: UpdateInput, time: TimeBounds) {
    this.#request = request;
    this.#valueOf = valueOf;
    this.#time = time;
    const keysAfter: UpdateInput['keysAfter'] = (after, limit) => {
      const group = request.groupOf(request.key);
      const entries = group === undefined ? [] : this.#treeOf(group).keysAfter(after, limit);
      return entries.map(({ key }) => key);
    };
    this.held = Object.assign((key: Uint8Array) => this.#held(key), {
      keysAfter,
      fingerprint: valueOf.fingerprint,
    });
  }

  #held(key: Uint8Array): CurrentValue | undefined {
    const group = this.#request.groupOf(key);
    if (group === undefined) return this.#unexpired(this.#valueOf(key));
    const tree = this.#treeOf(group);
    group.doubts.onRead(tree, key);
    const value = this.#unexpired(tree.held(key, this.#time.earliestMs));
    if (value === undefined) group.absent.add(key);
    else group.absent.delete(key);
    return value;
  }

  /** Returns the value unless it has expired. Throws `NOT_READY` if clock uncertainty makes that impossible to decide. */
  #unexpired(value: CurrentValue | undefined): CurrentValue | undefined {
    if (value === undefined || value.isUnreadable === true || value.expiresAtMs === 0) return value;
    return hasPassed(value.expiresAtMs, this.#time) ? undefined : value;
  }

  /** Translates changes to keys into changes to their records. Throws if a value is not allowed in a group. */
  translate<Result>(
    { mutations, result }: MultiKeyDecision<Result>,
    dot: Dot,
  ): MultiKeyDecision<Told<Result>> {
    const { key, group } = this.#request;
    const told = group && { answer: result, dot: hasMutation(mutations) ? dot : this.#held(key)?.dot };
    return { mutations: this.#changesOf(mutations, dot), result: told ?? { answer: result } };
  }

  #changesOf(changes: readonly KeyMutation[], dot: Dot): readonly KeyMutation[] {
    const request = this.#request;
    // Looking up a key's group also sets `hasOthers`.
    for (const { key } of changes) request.groupOf(key);
    return request.group === undefined && !request.hasOthers ? changes : this.#changesOfRecords(changes, dot);
  }

  #changesOfRecords(changes: readonly KeyMutation[], dot: Dot): readonly KeyMutation[] {
    const request = this.#request;
    const ofRecords: KeyMutation[] = [];
    const ofGroups = new Map<GroupOfRequest, KeyMutation[]>();
    for (const moved of changes) {
      const group = request.groupOf(moved.key);
      const each = request.hasOthers ? this.#atHome(moved, group?.record ?? moved.key) : moved;
      if (group === undefined) ofRecords.push(each);
      else if (ofGroups.get(group)?.push(each) === undefined) ofGroups.set(group, [each]);
      const problem = validateMutation(request.groups.config(), each.mutation);
      if (problem !== undefined) throw new StoreError(problem.code, problem.message);
    }
    for (const [group, own] of ofGroups) {
      const tree = this.#treeOf(group);
      const mayBeOutside = group.doubts.onChange(tree, own);
      const change = tree.changed(own, {
        dot,
        nowMs: this.#time.earliestMs,
        mayBeOutside,
        absent: group.absent,
      });
      ofRecords.push({ key: group.record, mutation: change });
    }
    return ofRecords;
  }

  /**
   * Prepares a change to be stored in `record`. The B+tree pages of a large collection belong to one record, so a collection that moves to
   * another record has all its pages copied.
   */
  #atHome({ key, mutation }: KeyMutation, record: Uint8Array): KeyMutation {
    if (mutation.kind !== 'put-trees') return { key, mutation };
    const [home] = this.#valueOf(record)?.trees ?? [];
    return { key, mutation: { ...mutation, trees: mutation.trees.map((tree) => tree.within(home)) } };
  }

  #treeOf(group: GroupOfRequest): GroupTree {
    this.#trees ??= new Map();
    let tree = this.#trees.get(group);
    if (tree === undefined) {
      tree = this.#request.groups.treeOf(this.#valueOf, group.record);
      this.#trees.set(group, tree);
    }
    return tree;
  }
}

function ofNoGroup(key: Uint8Array): StoreError {
  const name = new TextDecoder().decode(key.subarray(0, 128));
  return new StoreError(
    'BAD_REQUEST',
    `"${name}" is not in the same key group as the other keys of the request`,
  );
}
