/**
 * Migrates keys into their key group (a set of keys stored in one record). A key that was written before its group was configured is still
 * stored "outside", in a record of its own. A key is migrated when a client uses it, or by `group-intake.ts`.
 *
 * A key may be outside if its group has no entry for it, or if that entry has the `mayBeOutside` flag. The migration has these steps:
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
 *
 * compat(level 4): earlier releases let a group expire with its entries. So before a grouped key is deleted or gets an expiry, a tombstone
 * with the current time is written to its outside record, even if no value is stored there. A late write then loses to that tombstone.
 */

import { countWithin, equalBytes } from '../../core/bytes/bytes.ts';
import { assert } from '../../core/errors.ts';
import type { BTree } from '../../core/btree/btree.ts';
import type { Entry } from '../../core/btree/page.ts';
import type { PageLimits } from '../../core/btree/page-split.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { writtenTime } from '../../core/record/former-dot.ts';
import { getWriteTimes } from '../../core/record/history.ts';
import { copyOf, keyBytes, keyOf, keyText } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { toCurrentValue } from '../consensus/key-state.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import type { NodeApi } from '../node-api.ts';
import { replicaLimits } from '../replica-limits.ts';
import { pagesUnavailable, withPages, type TreePages } from '../pages/tree-pages.ts';
import {
  toMultiKeyRequest,
  type Mutation,
  type UpdateOutcome,
  type UpdateRequest,
  type CurrentValue,
  type KeyMutation,
  type UpdateInput,
} from '../requests/api/update-request.ts';
import type { ClientRequests, KeyRequest } from '../requests/api/client-request.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import type { ChangedAt, GroupTree, KeyPlace } from './group-tree.ts';

/** Requests on whole records, below the layer that implements key groups. */
export interface RecordRequests extends Pick<NodeApi, 'scan' | 'watch' | 'wallNow'> {
  readonly requests: ClientRequests;
  readonly changeRecords: NodeApi['updateKeys'];
  /** See `NodeApi.supportsTransactions`. While it returns false, an update may access only one record. */
  readonly supportsTransactions: () => boolean;
  /** Whether the cluster's compatibility level allows group entries to store write times. */
  readonly storesWriteTimes: () => boolean;
  readonly pagesOf: (record: StoredRecord | undefined) => TreePages | undefined;
}

export interface OutsideKeysOptions {
  readonly records: RecordRequests;
  readonly limits: () => PageLimits;
  readonly valueBytesMax: () => number;
  /** Reads from a majority of the replicas. */
  readonly read: (request: KeyRequest) => Promise<ReadOutcome>;
  readonly treeOf: (records: UpdateInput, group: Uint8Array) => GroupTree;
}

/** The write times of a key's entry after its migration, or why the migration failed. */
type Moved = Pick<KeyPlace, 'times'> | Refusal;

/** The write times of a key that has never been written. */
export const neverWritten = { written: { wallMs: 0, counter: 0 } };

export class OutsideKeys {
  readonly #options: OutsideKeysOptions;

  constructor(options: OutsideKeysOptions) {
    this.#options = options;
  }

  /**
   * Migrates a key. Resolves to undefined on success, or to a refusal. If the outside record holds a late write that has not reached the
   * group, the outside record is kept until `replay` applies the write. If `isFinal` is true, the outside record is always deleted.
   */
  async takeIn(group: Uint8Array, key: Uint8Array, isFinal = false): Promise<Refusal | undefined> {
    const first = await this.#options.read({ key });
    if (first.kind === 'unavailable' || (first.kind === 'missing' && !isFinal)) return problemOf(first);
    const moved = first.kind === 'found' ? await this.#moveIn(group, key) : {};
    if ('code' in moved) return moved;
    return await this.#deleteOutside(key, isFinal ? 'now' : moved.times?.written);
  }

  /** Migrates a key that a request accesses. `ends` is true if the request deletes the key or gives it an expiry. */
  takeInForRequest(group: Uint8Array, key: Uint8Array, ends: boolean): Promise<Refusal | undefined> {
    // From compatibility level 5 on, do not force the deletion of the outside record. The request may still fail, and the tombstone would
    // then wrongly supersede a late write.
    return this.takeIn(group, key, ends && !this.#options.records.storesWriteTimes());
  }

  /**
   * Applies a late write to the group, if the write wins over the key's entry. Resolves to false if the write must be retried.
   *
   * The caller must first replay the write on the key's outside record, in a Paxos round. If the group has no entry for the key, the
   * migration later copies the value from the outside record.
   */
  async replay(group: Uint8Array, write: StoredRecord): Promise<boolean> {
    const key = keyOf(write);
    const storesTimes = this.#options.records.storesWriteTimes();
    for (;;) {
      const replayed = await this.#change(group, (tree, dot) => ({
        change: tree.replayed(key, write.version, dot, { storesTimes }),
        answer: tree.placeOf(key),
      }));
      if (replayed.kind !== 'done') return false;
      const { takenInAs, isHere } = replayed.result;
      if (takenInAs === undefined) {
        // The group's entry now contains or supersedes the write. Delete the outside copy, so that scans do not list it.
        const isCopied = isHere && !write.tombstone && !equalBytes(key, group);
        return !isCopied || (await this.#deleteOutside(key, writtenTime(write.version.dot))) === undefined;
      }
      // A migration of the key is in progress, and may have read the value before the late write arrived. Finish the migration, then retry.
      if ('code' in (await this.#replaceNote(group, key, takenInAs))) return false;
    }
  }

  /** Deletes the key's outside record, unless the record was written after the time `written`. */
  async #deleteOutside(key: Uint8Array, written: HlcTime | 'now' | undefined): Promise<Refusal | undefined> {
    const deletion = (held: CurrentValue | undefined): Mutation => {
      if (written === 'now') return { kind: 'delete' };
      return held === undefined || written === undefined ? { kind: 'keep' } : { kind: 'delete', written };
    };
    return problemOf(
      await this.#changeRecord({ key, decide: (held) => ({ mutation: deletion(held), result: undefined }) }),
    );
  }

  /** Copies a key from outside into its group. */
  async #moveIn(group: Uint8Array, key: Uint8Array): Promise<Moved> {
    const noted = await this.#change(group, (tree, dot) => {
      const place = tree.placeOf(key);
      if (place.isHere || place.takenInAs !== undefined) return { change: { kind: 'keep' }, answer: place };
      return { change: tree.marked(key, dot), answer: { ...place, takenInAs: dot } };
    });
    if (noted.kind !== 'done') return refusalFor(noted);
    const { takenInAs } = noted.result;
    return takenInAs === undefined ? noted.result : await this.#replaceNote(group, key, takenInAs);
  }

  /** Replaces the migration marker with the value that is stored outside. */
  async #replaceNote(group: Uint8Array, key: Uint8Array, takenInAs: Dot): Promise<Moved> {
    const { read, records } = this.#options;
    const last = await this.#changeRecord({
      key,
      isRewrite: true,
      decide: (held) => ({ mutation: { kind: 'keep' }, result: held?.dot }),
    });
    if (last.kind !== 'done') return refusalFor(last);
    const found = await read({ key });
    if (found.kind === 'unavailable') return refusalFor(found);
    // Migrate the value even if it has expired by this node's clock. The clock may be ahead, and the value may be a lease that is still
    // held.
    const isThere = found.kind === 'found' || last.result !== undefined;
    const content = isThere ? valueRead(found, 0, records.pagesOf(found.record)) : undefined;
    const problem =
      content !== undefined ? await this.#copyTrees(group, key, takenInAs, found.record) : undefined;
    if (problem !== undefined) return problem;
    // Keep the value's version id, since clients use it to identify the value.
    const value = content && { ...content, dot: last.result ?? content.dot };
    const times = records.storesWriteTimes() ? found.record && getWriteTimes(found.record) : undefined;
    const replaced = await this.#change<Pick<KeyPlace, 'times'>>(group, (tree, dot) => {
      const place = tree.placeOf(key);
      const isOurs = place.takenInAs !== undefined && compareDots(place.takenInAs, takenInAs) === 0;
      if (!isOurs) return { change: { kind: 'keep' }, answer: place };
      if (value === undefined)
        return { change: tree.takenIn(key, undefined, dot, times ?? neverWritten), answer: {} };
      const change = tree.takenIn(key, { ...value, trees: place.copied }, dot, times);
      return { change, answer: { times: times ?? { written: writtenTime(value.dot) } } };
    });
    return replaced.kind === 'done' ? replaced.result : refusalFor(replaced);
  }

  /**
   * Copies a large collection into its key's migration marker. The copy is split over several updates, so the collection can have any size.
   */
  async #copyTrees(
    group: Uint8Array,
    key: Uint8Array,
    takenInAs: Dot,
    record: StoredRecord | undefined,
  ): Promise<Refusal | undefined> {
    const { records, limits, valueBytesMax } = this.#options;
    const lengths = records.pagesOf(record)?.trees.map(({ length }) => length) ?? [];
    for (const [index, length] of lengths.entries()) {
      let start = 0;
      do {
        // Use a fresh page loader for each part, so that the pages of earlier parts can be freed.
        const pages = records.pagesOf(record);
        const tree = pages?.trees[index];
        const read = await withPages(pages, () => tree && entriesFrom(tree, start, valueBytesMax()));
        if (read?.result === undefined) return pagesUnavailable;
        const part = { takenInAs, index, start, entries: read.result };
        const copy = await this.#change(group, (to) => ({
          change: to.copied(key, part, limits()),
          answer: undefined,
        }));
        const problem = problemOf(copy);
        if (problem !== undefined) return problem;
        start += part.entries.length;
      } while (start < length);
    }
    return undefined;
  }

  #change<Result>(
    group: Uint8Array,
    decide: (tree: GroupTree, dot: Dot) => { readonly change: Mutation; readonly answer: Result },
  ): Promise<UpdateOutcome<Result>> {
    const { treeOf, records } = this.#options;
    // `isLatest` ensures that later updates of the group get higher version ids than the migrated key's version id.
    return records.changeRecords({
      key: group,
      isLatest: true,
      decide: (held, _, dot) => {
        const { change, answer } = decide(treeOf(held, group), dot);
        return { mutations: [{ key: group, mutation: change }], result: answer };
      },
    });
  }

  #changeRecord<Result>(request: UpdateRequest<Result>): Promise<UpdateOutcome<Result>> {
    return this.#options.records.changeRecords(toMultiKeyRequest(request));
  }
}

/** Tracks the keys of one request that may still be outside their group. The request restarts once they are migrated. */
export class OutsideDoubts {
  readonly #group: Uint8Array;
  readonly #isWhole: boolean;
  /** The keys that have been migrated. The map's value is true if the migration also prepared the key for a delete or an expiry. */
  readonly #settled = new Map<string, boolean>();
  readonly #open = new Map<string, { readonly key: Uint8Array; readonly ends: boolean }>();

  /** `isWhole` is true if the migration is complete, so that no key is outside. */
  constructor(group: Uint8Array, isWhole: boolean) {
    this.#group = group;
    this.#isWhole = isWhole;
  }

  get isAny(): boolean {
    return this.#open.size > 0;
  }

  /** Registers a key for migration if the request reads it and it may be outside. */
  onRead(tree: GroupTree, key: Uint8Array): void {
    if (!this.#isWhole && !tree.isHere(key)) this.#doubt(key, false);
  }

  /** Registers changed keys for migration where necessary. Returns the `mayBeOutside` callback for `GroupTree.changed`. */
  onChange(tree: GroupTree, changes: readonly KeyMutation[]): ChangedAt['mayBeOutside'] {
    if (this.#isWhole) return undefined;
    // A read that found no outside value does not clear the `mayBeOutside` flag, since a hint may still write to the outside record.
    const mayBeOutside = (key: Uint8Array): boolean =>
      this.#isOpen(key, true) && tree.placeOf(key).mayBeOutside;
    // An old outside value must not reappear when the key is deleted, or when the key and its whole group expire.
    const ends = (change: Mutation): boolean =>
      change.kind === 'delete' || (change.kind !== 'keep' && (change.expiresAtMs ?? 0) > 0);
    for (const { key, mutation } of changes)
      if (ends(mutation) && tree.placeOf(key).mayBeOutside) this.#doubt(key, true);
    return mayBeOutside;
  }

  #isOpen(key: Uint8Array, ends: boolean): boolean {
    const settled = this.#settled.get(keyText(keyBytes(key)));
    // A key with the same name as its group has no outside record, because that name belongs to the group's record.
    return !equalBytes(key, this.#group) && (settled === undefined || (ends && !settled));
  }

  #doubt(key: Uint8Array, ends: boolean): void {
    if (this.#isOpen(key, ends)) this.#open.set(keyText(keyBytes(key)), { key: copyOf(key), ends });
  }

  /** Migrates all registered keys. Resolves to a refusal if that fails. */
  async settle(outside: Pick<OutsideKeys, 'takeInForRequest'>): Promise<Refusal | undefined> {
    const open = [...this.#open];
    const problems = await Promise.all(
      open.map(([, { key, ends }]) => outside.takeInForRequest(this.#group, key, ends)),
    );
    for (const [name, { ends }] of open) this.#settled.set(name, ends);
    this.#open.clear();
    return problems.find((problem) => problem !== undefined);
  }
}

/** The value that a read found. If the key still has siblings (concurrent versions) from an earlier configuration, returns the newest. */
export function valueRead(
  read: Exclude<ReadOutcome, { readonly kind: 'unavailable' }>,
  nowMs: number,
  pages: TreePages | undefined,
): CurrentValue | undefined {
  const held = toCurrentValue(read.record, nowMs, pages);
  if (held === undefined || read.kind !== 'found' || pages !== undefined) return held;
  const { value, contentType, expiresAtMs } = read.version;
  return { ...held, value, contentType, expiresAtMs };
}

/**
 * Reads a batch of entries and their values from position `start`. The batch has at most `bytesMax` bytes, unless its first entry alone is
 * larger.
 */
function entriesFrom(tree: BTree, start: number, bytesMax: number): readonly Entry[] {
  const entries = tree.slice(start, start + replicaLimits.entriesPerCopyBatch);
  const bytesOf = ({ key, value }: (typeof entries)[number]): number =>
    key.length + ('length' in value ? value.length : 0);
  const copied = entries.slice(0, countWithin(entries, bytesMax, bytesOf));
  const values = tree.valuesOf(copied);
  return copied.map(({ key, expiresAtMs }, index) => ({ key, value: values[index] ?? noValue, expiresAtMs }));
}

const noValue = new Uint8Array(0);

function problemOf(outcome: ReadOutcome | UpdateOutcome<unknown>): Refusal | undefined {
  const hasFailed =
    outcome.kind === 'unavailable' || outcome.kind === 'refused' || outcome.kind === 'unknown';
  return hasFailed ? refusalFor(outcome) : undefined;
}

/** A failed migration is reported as a definite refusal, because the client's own request has not started yet. */
function refusalFor(outcome: Refusal | { readonly kind: 'repeated' }): Refusal {
  assert('code' in outcome, 'a key migration must not be reported as a repeat of an earlier attempt');
  return {
    code: outcome.code,
    message: `the key could not be migrated into its key group: ${outcome.message}`,
  };
}
