/**
 * Migrates keys into their key group. A key that was written before its group was configured is still
 * stored "outside", in a record of its own. A key is migrated when a client uses it, or by `group-migration.ts`.
 *
 * A key may be outside if its group has no entry for it, or if that entry has the `mayHaveUngroupedCopy` flag. The migration has these steps:
 *
 * 1. If the key is neither in the group nor outside, it has no value, and there is nothing to migrate.
 * 2. Otherwise the group stores a marker to show that the key is being migrated.
 * 3. The outside value is rewritten under a new Paxos ballot, so that no earlier atomic update can still take effect.
 * 4. The value replaces the marker. A slower, concurrent migration of the key then finds the marker gone, and stops.
 * 5. The outside record is deleted.
 *
 * A migration does not count as a write: the entry in the group and the tombstone outside both keep the value's write times. A late write
 * (a hint that is delivered after the migration) is compared with the key's entry; see `replay`. The group therefore keeps entries even for
 * deleted and expired keys, until all keys have been migrated (group-tree.ts).
 */

import { countFitting, equalBytes } from '../../core/bytes/bytes.ts';
import { assert } from '../../core/errors.ts';
import type { BTree } from '../../core/btree/btree.ts';
import type { Entry } from '../../core/btree/page.ts';
import type { PageLimits } from '../../core/btree/page-split.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { originalWriteTime } from '../../core/record/imported-dot.ts';
import { getWriteTimes } from '../../core/record/history.ts';
import { copyKey, keyBytes, keyView, keyToString } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { pagesUnavailableRefusal, withPages } from '../pages/tree-pages.ts';
import {
  toMultiKeyRequest,
  type Mutation,
  type UpdateOutcome,
  type UpdateRequest,
  type CurrentValue,
  type KeyMutation,
  type UpdateInput,
} from '../requests/api/update-request.ts';
import type { KeyRequest } from '../requests/api/client-request.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import type { MutationContext, GroupTree, MigrationState } from './group-tree.ts';
import { type RecordRequests, extractValue } from '../transactions/record-requests.ts';

export interface KeyMigrationOptions {
  readonly records: RecordRequests;
  readonly limits: () => PageLimits;
  readonly valueBytesMax: () => number;
  /** Reads from a majority of the replicas. */
  readonly read: (request: KeyRequest) => Promise<ReadOutcome>;
  readonly openTree: (records: UpdateInput, groupKey: Uint8Array) => GroupTree;
}

/** The write times of a key's entry after its migration, or why the migration failed. */
type MigrationResult = Pick<MigrationState, 'times'> | Refusal;

/** The write times of a key that has never been written. */
export const zeroWriteTimes = { written: { wallMs: 0, counter: 0 } };

export class KeyMigration {
  readonly #options: KeyMigrationOptions;

  constructor(options: KeyMigrationOptions) {
    this.#options = options;
  }

  /**
   * Migrates a key. Resolves to undefined on success, or to a refusal. If the outside record holds a late write that has not reached the
   * group, the outside record is kept until `replay` applies the write. If `forceDelete` is true, it is deleted all the same.
   */
  async migrate(groupKey: Uint8Array, key: Uint8Array, forceDelete = false): Promise<Refusal | undefined> {
    const readOutcome = await this.#options.read({ key });
    if (readOutcome.kind !== 'found') return findFailure(readOutcome);
    const copyResult = await this.#copyIntoGroup(groupKey, key);
    if ('code' in copyResult) return copyResult;
    return await this.#deleteUngrouped(key, forceDelete ? 'now' : copyResult.times?.written);
  }

  /**
   * Applies a late write to the group, if the write wins over the key's entry. Resolves to false if the write must be retried.
   *
   * The caller must first replay the write on the key's outside record, in a Paxos round. If the group has no entry for the key, the
   * migration later copies the value from the outside record.
   */
  async replay(groupKey: Uint8Array, write: StoredRecord): Promise<boolean> {
    const key = keyView(write);
    for (;;) {
      const replayOutcome = await this.#updateGroup(groupKey, (tree, dot) => ({
        mutation: tree.replayLateWrite(key, write.version, dot),
        result: tree.getMigrationState(key),
      }));
      if (replayOutcome.kind !== 'done') return false;
      const { migrationId, isInGroup } = replayOutcome.result;
      if (migrationId === undefined) {
        // The group's entry now contains or supersedes the write. Delete the outside copy, so that scans do not list it.
        const isCopied = isInGroup && !write.tombstone && !equalBytes(key, groupKey);
        return (
          !isCopied || (await this.#deleteUngrouped(key, originalWriteTime(write.version.dot))) === undefined
        );
      }
      // A migration of the key is in progress, and may have read the value before the late write arrived. Finish the migration, then retry.
      if ('code' in (await this.#replaceMarker(groupKey, key, migrationId))) return false;
    }
  }

  /** Deletes the key's outside record, unless the record was written after the time `writeTime`. */
  async #deleteUngrouped(
    key: Uint8Array,
    writeTime: HlcTime | 'now' | undefined,
  ): Promise<Refusal | undefined> {
    const toMutation = (current: CurrentValue | undefined): Mutation => {
      if (writeTime === 'now') return { kind: 'delete' };
      return current === undefined || writeTime === undefined
        ? { kind: 'keep' }
        : { kind: 'delete', written: writeTime };
    };
    return findFailure(
      await this.#updateRecord({
        key,
        decide: (current) => ({ mutation: toMutation(current), result: undefined }),
        client: undefined,
      }),
    );
  }

  async #copyIntoGroup(groupKey: Uint8Array, key: Uint8Array): Promise<MigrationResult> {
    const markOutcome = await this.#updateGroup(groupKey, (tree, dot) => {
      const state = tree.getMigrationState(key);
      if (state.isInGroup || state.migrationId !== undefined)
        return { mutation: { kind: 'keep' }, result: state };
      return { mutation: tree.markMigrating(key, dot), result: { ...state, migrationId: dot } };
    });
    if (markOutcome.kind !== 'done') return toMigrationRefusal(markOutcome);
    const { migrationId } = markOutcome.result;
    return migrationId === undefined
      ? markOutcome.result
      : await this.#replaceMarker(groupKey, key, migrationId);
  }

  /** Replaces the migration marker with the value that is stored outside. */
  async #replaceMarker(groupKey: Uint8Array, key: Uint8Array, migrationId: Dot): Promise<MigrationResult> {
    const { read, records } = this.#options;
    const rewriteOutcome = await this.#updateRecord({
      key,
      isRewrite: true,
      decide: (current) => ({ mutation: { kind: 'keep' }, result: current?.dot }),
      client: undefined,
    });
    if (rewriteOutcome.kind !== 'done') return toMigrationRefusal(rewriteOutcome);
    const readOutcome = await read({ key });
    if (readOutcome.kind === 'unavailable') return toMigrationRefusal(readOutcome);
    // Migrate the value even if it has expired by this node's clock. The clock may be ahead, and the value may be a lease that is still
    // held.
    const exists = readOutcome.kind === 'found' || rewriteOutcome.result !== undefined;
    const content = exists ? extractValue(readOutcome, 0, records.pagesOf(readOutcome.record)) : undefined;
    const problem =
      content !== undefined
        ? await this.#copyTrees(groupKey, key, migrationId, readOutcome.record)
        : undefined;
    if (problem !== undefined) return problem;
    // Keep the value's version id, since clients use it to identify the value.
    const value = content && { ...content, dot: rewriteOutcome.result ?? content.dot };
    const times = readOutcome.record && getWriteTimes(readOutcome.record);
    const replaceOutcome = await this.#updateGroup<Pick<MigrationState, 'times'>>(groupKey, (tree, dot) => {
      const state = tree.getMigrationState(key);
      const isSameMigration =
        state.migrationId !== undefined && compareDots(state.migrationId, migrationId) === 0;
      if (!isSameMigration) return { mutation: { kind: 'keep' }, result: state };
      if (value === undefined)
        return { mutation: tree.putMigrated(key, undefined, dot, times ?? zeroWriteTimes), result: {} };
      const mutation = tree.putMigrated(key, { ...value, trees: state.copiedTrees }, dot, times);
      return { mutation, result: { times: times ?? { written: originalWriteTime(value.dot) } } };
    });
    return replaceOutcome.kind === 'done' ? replaceOutcome.result : toMigrationRefusal(replaceOutcome);
  }

  /**
   * Copies a large collection into its key's migration marker. The copy is split over several updates, so the collection can have any size.
   */
  async #copyTrees(
    groupKey: Uint8Array,
    key: Uint8Array,
    migrationId: Dot,
    record: StoredRecord | undefined,
  ): Promise<Refusal | undefined> {
    const { records, limits, valueBytesMax } = this.#options;
    const treeLengths = records.pagesOf(record)?.trees.map(({ length }) => length) ?? [];
    for (const [treeIndex, length] of treeLengths.entries()) {
      let start = 0;
      do {
        // Use a fresh page loader for each part, so that the pages of earlier parts can be freed.
        const pages = records.pagesOf(record);
        const tree = pages?.trees[treeIndex];
        const lookup = await withPages(pages, () => tree && readEntryBatch(tree, start, valueBytesMax()));
        if (lookup?.result === undefined) return pagesUnavailableRefusal;
        const batch = { migrationId, treeIndex, start, entries: lookup.result };
        const copyOutcome = await this.#updateGroup(groupKey, (groupTree) => ({
          mutation: groupTree.appendCopiedEntries(key, batch, limits()),
          result: undefined,
        }));
        const problem = findFailure(copyOutcome);
        if (problem !== undefined) return problem;
        start += batch.entries.length;
      } while (start < length);
    }
    return undefined;
  }

  #updateGroup<Result>(
    groupKey: Uint8Array,
    decide: (tree: GroupTree, dot: Dot) => { readonly mutation: Mutation; readonly result: Result },
  ): Promise<UpdateOutcome<Result>> {
    const { openTree, records } = this.#options;
    // `needsLatestTimestamp` ensures that later updates of the group get higher version ids than the migrated key's version id.
    return records.updateRecords({
      key: groupKey,
      needsLatestTimestamp: true,
      decide: (current, _, dot) => {
        const { mutation, result } = decide(openTree(current, groupKey), dot);
        return { mutations: [{ key: groupKey, mutation }], result };
      },
      client: undefined,
    });
  }

  #updateRecord<Result>(request: UpdateRequest<Result>): Promise<UpdateOutcome<Result>> {
    return this.#options.records.updateRecords(toMultiKeyRequest(request));
  }
}

/** Tracks the keys of one request that may still be outside their group. The request restarts once they are migrated. */
export class UnmigratedKeys {
  readonly #groupKey: Uint8Array;
  readonly #isMigrationComplete: boolean;
  /** The keys that have been migrated. The map's value is true if the migration also prepared the key for a delete or an expiry. */
  readonly #migratedKeys = new Map<string, boolean>();
  readonly #pendingKeys = new Map<string, { readonly key: Uint8Array; readonly deletesOrExpires: boolean }>();

  constructor(groupKey: Uint8Array, isMigrationComplete: boolean) {
    this.#groupKey = groupKey;
    this.#isMigrationComplete = isMigrationComplete;
  }

  get hasPending(): boolean {
    return this.#pendingKeys.size > 0;
  }

  /** Registers a key for migration if the request reads it and it may be outside. */
  onRead(tree: GroupTree, key: Uint8Array): void {
    if (!this.#isMigrationComplete && !tree.isInGroup(key)) this.#enqueue(key, false);
  }

  /** Registers changed keys for migration where necessary. Returns the `mayHaveUngroupedCopy` callback for `GroupTree.applyMutations`. */
  onWrite(tree: GroupTree, mutations: readonly KeyMutation[]): MutationContext['mayHaveUngroupedCopy'] {
    if (this.#isMigrationComplete) return undefined;
    // A read that found no outside value does not clear the `mayHaveUngroupedCopy` flag, since a hint may still write to the outside record.
    const mayHaveUngroupedCopy = (key: Uint8Array): boolean =>
      this.#needsMigration(key, true) && tree.getMigrationState(key).mayHaveUngroupedCopy;
    // An old outside value must not reappear when the key is deleted, or when the key and its whole group expire.
    const deletesOrExpires = (mutation: Mutation): boolean =>
      mutation.kind === 'delete' || (mutation.kind !== 'keep' && (mutation.expiresAtMs ?? 0) > 0);
    for (const { key, mutation } of mutations)
      if (deletesOrExpires(mutation) && tree.getMigrationState(key).mayHaveUngroupedCopy)
        this.#enqueue(key, true);
    return mayHaveUngroupedCopy;
  }

  #needsMigration(key: Uint8Array, deletesOrExpires: boolean): boolean {
    const migratedForDelete = this.#migratedKeys.get(keyToString(keyBytes(key)));
    // A key with the same name as its group has no outside record, because that name belongs to the group's record.
    return (
      !equalBytes(key, this.#groupKey) &&
      (migratedForDelete === undefined || (deletesOrExpires && !migratedForDelete))
    );
  }

  #enqueue(key: Uint8Array, deletesOrExpires: boolean): void {
    if (this.#needsMigration(key, deletesOrExpires))
      this.#pendingKeys.set(keyToString(keyBytes(key)), { key: copyKey(key), deletesOrExpires });
  }

  /** Migrates all registered keys. Resolves to a refusal if that fails. */
  async migrateAll(keyMigration: Pick<KeyMigration, 'migrate'>): Promise<Refusal | undefined> {
    const pending = [...this.#pendingKeys];
    const problems = await Promise.all(
      pending.map(([, { key }]) => keyMigration.migrate(this.#groupKey, key)),
    );
    for (const [name, { deletesOrExpires }] of pending) this.#migratedKeys.set(name, deletesOrExpires);
    this.#pendingKeys.clear();
    return problems.find((problem) => problem !== undefined);
  }
}

/**
 * Reads a batch of entries and their values from position `start`. The batch has at most `bytesMax` bytes, unless its first entry alone is
 * larger.
 */
function readEntryBatch(tree: BTree, start: number, bytesMax: number): readonly Entry[] {
  const entries = tree.slice(start, start + replicaLimits.entriesPerCopyBatch);
  const entryBytes = ({ key, value }: (typeof entries)[number]): number =>
    key.length + ('length' in value ? value.length : 0);
  const batchEntries = entries.slice(0, countFitting(entries, bytesMax, entryBytes));
  const values = tree.readValues(batchEntries);
  return batchEntries.map(({ key, expiresAtMs }, index) => ({
    key,
    value: values[index] ?? emptyValue,
    expiresAtMs,
  }));
}

const emptyValue = new Uint8Array(0);

function findFailure(outcome: ReadOutcome | UpdateOutcome<unknown>): Refusal | undefined {
  const hasFailed =
    outcome.kind === 'unavailable' || outcome.kind === 'refused' || outcome.kind === 'unknown';
  return hasFailed ? toMigrationRefusal(outcome) : undefined;
}

/** A failed migration is reported as a definite refusal, because the client's own request has not started yet. */
function toMigrationRefusal(outcome: Refusal | { readonly kind: 'repeated' }): Refusal {
  assert('code' in outcome, 'a key migration must not be reported as a repeat of an earlier attempt');
  return {
    code: outcome.code,
    message: `the key could not be migrated into its key group: ${outcome.message}`,
  };
}
