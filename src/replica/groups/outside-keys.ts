/**
 * Keys that were written before their group was named, and still lie under their own names. Each is taken into its
 * group when a client asks for it, or by `group-intake.ts`.
 *
 * A key may lie outside if its group lacks it, or has a mark about it:
 *
 * 1. A key that is in neither place has no value.
 * 2. Otherwise the group notes that the key is being taken in.
 * 3. The outside value is rewritten in its old place, so that no atomic update from before the group can take effect
 *    later.
 * 4. The value replaces the note. A slower attempt finds another note or none, and stops.
 * 5. The key is deleted outside.
 *
 * Before a key leaves its group, it is deleted outside, even if nothing lies there: a write from before the group may
 * still be on its way. So an old value never comes to light again.
 *
 * A move is no update. The entry in the group and the tombstone outside both keep the time at which the value was written, so
 * a late write from a hint replaces it in both places (`replay`). The entry alone would not do: it may expire without a trace.
 */

import { countWithin, equalBytes } from '../../core/bytes.ts';
import { assert } from '../../core/errors.ts';
import type { PageTree } from '../../core/pages/page-tree.ts';
import type { Entry } from '../../core/pages/page.ts';
import type { PageLimits } from '../../core/pages/page-cut.ts';
import { compareTimes } from '../../core/hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { writtenTime } from '../../core/record/former-dot.ts';
import { writtenOf } from '../../core/record/history.ts';
import { copyOf, keyBytes, keyOf, keyText } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { heldValueOf } from '../agreement/key-state.ts';
import type { ReadOutcome } from '../requests/request-outcomes.ts';
import type { NodeApi } from '../node-api.ts';
import { replicaLimits } from '../replica-limits.ts';
import { restIsAway, withPages, type TreePages } from '../pages/tree-pages.ts';
import {
  heldOf,
  ofOneKey,
  type Change,
  type ChangeOutcome,
  type ChangeRequest,
  type HeldValue,
  type KeyChange,
} from '../requests/change-request.ts';
import type { ClientRequests, KeyRequest } from '../requests/client-request.ts';
import type { Refusal } from '../requests/version-check.ts';
import type { ChangedAt, GroupTree, KeyPlace } from './group-tree.ts';

/** The requests of a node for its records. They know nothing of groups. */
export interface RecordRequests extends Pick<NodeApi, 'scan' | 'watch' | 'wallNow'> {
  readonly requests: ClientRequests;
  readonly changeRecords: NodeApi['changeTogether'];
  /** See `NodeApi.takesSteps`. Until then a change has one record. */
  readonly takesSteps: () => boolean;
  /** Whether the compatibility level allows a write time in the entries of groups. */
  readonly storesWriteTimes: () => boolean;
  readonly pagesOf: (record: StoredRecord | undefined) => TreePages | undefined;
}

export interface OutsideKeysOptions {
  readonly records: RecordRequests;
  readonly limits: () => PageLimits;
  readonly valueBytesMax: () => number;
  /** Reads from a majority of the owners. */
  readonly read: (request: KeyRequest) => Promise<ReadOutcome>;
  readonly treeOf: (held: HeldValue | undefined, group: Uint8Array) => GroupTree;
}

/** The write time of the value that the group has of a key after a move, or why the move failed. */
type Moved = Pick<KeyPlace, 'written'> | Refusal;

export class OutsideKeys {
  readonly #options: OutsideKeysOptions;

  constructor(options: OutsideKeysOptions) {
    this.#options = options;
  }

  /**
   * Resolves once a key has no value outside of its group, or to the reason why it may have one. If the key `ends`, it
   * is about to leave the group, or no late write is left, and nothing may put a value there any more. Otherwise a late write that
   * the group lacks stays outside until its replay.
   */
  async takeIn(group: Uint8Array, key: Uint8Array, ends = false): Promise<Refusal | undefined> {
    const first = await this.#options.read({ key });
    if (first.kind === 'unavailable' || (first.kind === 'missing' && !ends)) return problemOf(first);
    const moved = first.kind === 'found' ? await this.#moveIn(group, key) : {};
    if ('code' in moved) return moved;
    const { written } = moved;
    const deletion = (held: HeldValue | undefined): Change => {
      if (ends) return { kind: 'delete' };
      return held === undefined || written === undefined ? { kind: 'keep' } : { kind: 'delete', written };
    };
    return problemOf(
      await this.#changeRecord({ key, decide: (held) => ({ change: deletion(held), answer: undefined }) }),
    );
  }

  /**
   * Applies a late write to the group, if that has an older value of its key. Resolves to whether the write is settled. A round
   * on the key's own record must have seen the write before: a key that the group lacks is taken in from there.
   */
  async replay(group: Uint8Array, write: StoredRecord): Promise<boolean> {
    const key = keyOf(write);
    const written = writtenTime(write.version.dot);
    const replacement = (tree: GroupTree, dot: Dot): Change => {
      if (write.tombstone) return this.#without(tree, key, dot);
      const value = heldOf(write.version, undefined);
      // compat(level 4): the entry has only the version to tell the time of the write.
      if (!this.#options.records.storesWriteTimes()) return tree.takenIn(key, value, dot);
      return tree.takenIn(key, { ...value, dot }, dot, written);
    };
    for (;;) {
      const replayed = await this.#change(group, (tree, dot) => {
        const place = tree.placeOf(key);
        const isOlder = place.written !== undefined && compareTimes(place.written, written) < 0;
        return { change: isOlder ? replacement(tree, dot) : { kind: 'keep' }, answer: place };
      });
      if (replayed.kind !== 'done') return false;
      const { takenInAs } = replayed.answer;
      if (takenInAs === undefined) return true;
      // The move may have read the value from before the late write.
      if ('code' in (await this.#replaceNote(group, key, takenInAs))) return false;
    }
  }

  /** Puts a key that lies outside into its group. */
  async #moveIn(group: Uint8Array, key: Uint8Array): Promise<Moved> {
    const noted = await this.#change(group, (tree, dot) => {
      const place = tree.placeOf(key);
      if (place.isHere || place.takenInAs !== undefined) return { change: { kind: 'keep' }, answer: place };
      return { change: tree.takenIn(key, undefined, dot), answer: { ...place, takenInAs: dot } };
    });
    if (noted.kind !== 'done') return refusalFor(noted);
    const { takenInAs } = noted.answer;
    return takenInAs === undefined ? noted.answer : await this.#replaceNote(group, key, takenInAs);
  }

  /** Replaces a note by the value that lies outside. */
  async #replaceNote(group: Uint8Array, key: Uint8Array, takenInAs: Dot): Promise<Moved> {
    const { read, records } = this.#options;
    const last = await this.#changeRecord({
      key,
      isRewrite: true,
      decide: (held) => ({ change: { kind: 'keep' }, answer: held?.dot }),
    });
    if (last.kind !== 'done') return refusalFor(last);
    const found = await read({ key });
    if (found.kind === 'unavailable') return refusalFor(found);
    // A value that has expired by this clock alone is moved all the same: it may be a lease.
    const isThere = found.kind === 'found' || last.answer !== undefined;
    const content = isThere ? valueRead(found, 0, records.pagesOf(found.record)) : undefined;
    const problem =
      content !== undefined ? await this.#copyTrees(group, key, takenInAs, found.record) : undefined;
    if (problem !== undefined) return problem;
    // Clients know the value by its version, so it keeps that.
    const value = content && { ...content, dot: last.answer ?? content.dot };
    const written = records.storesWriteTimes() ? found.record && writtenOf(found.record) : undefined;
    const replaced = await this.#change<Pick<KeyPlace, 'written'>>(group, (tree, dot) => {
      const place = tree.placeOf(key);
      const isOurs = place.takenInAs !== undefined && compareDots(place.takenInAs, takenInAs) === 0;
      if (!isOurs) return { change: { kind: 'keep' }, answer: place };
      if (value === undefined) return { change: this.#without(tree, key, dot), answer: {} };
      const change = tree.takenIn(key, { ...value, trees: place.copied }, dot, written);
      return { change, answer: { written: written ?? writtenTime(value.dot) } };
    });
    return replaced.kind === 'done' ? replaced.answer : refusalFor(replaced);
  }

  #without(tree: GroupTree, key: Uint8Array, dot: Dot): Change {
    const nowMs = this.#options.records.wallNow();
    return tree.changed([{ key, change: { kind: 'delete' } }], { dot, nowMs, mayBeOutside: () => true });
  }

  /**
   * Copies a long collection to the note about its key. Each change copies a part, so the collection can have any
   * length.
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
        // The pages of earlier parts need not stay in memory.
        const pages = records.pagesOf(record);
        const tree = pages?.trees[index];
        const read = await withPages(pages, () => tree && entriesFrom(tree, start, valueBytesMax()));
        if (read?.result === undefined) return restIsAway;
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

  #change<Answer>(
    group: Uint8Array,
    decide: (tree: GroupTree, dot: Dot) => { readonly change: Change; readonly answer: Answer },
  ): Promise<ChangeOutcome<Answer>> {
    const { treeOf } = this.#options;
    // Later changes must not get an earlier version than the key that is taken in.
    return this.#changeRecord({
      key: group,
      isLatest: true,
      decide: (held, _, dot) => decide(treeOf(held, group), dot),
    });
  }

  #changeRecord<Answer>(request: ChangeRequest<Answer>): Promise<ChangeOutcome<Answer>> {
    return this.#options.records.changeRecords(ofOneKey(request));
  }
}

/** The keys of one request that may lie outside of their group. It begins again once they are taken in. */
export class OutsideDoubts {
  readonly #group: Uint8Array;
  readonly #isWhole: boolean;
  /** Keys that have been taken in, by their bytes as text. True if they may also leave the group. */
  readonly #settled = new Map<string, boolean>();
  readonly #open = new Map<string, { readonly key: Uint8Array; readonly ends: boolean }>();

  /** `isWhole` if no key lies outside. */
  constructor(group: Uint8Array, isWhole: boolean) {
    this.#group = group;
    this.#isWhole = isWhole;
  }

  get isAny(): boolean {
    return this.#open.size > 0;
  }

  /** Notes a key that is read, if it may lie outside. */
  onRead(tree: GroupTree, key: Uint8Array): void {
    if (!this.#isWhole && !tree.isHere(key)) this.#doubt(key, false);
  }

  /** Notes keys that are changed, if they may lie outside. Returns `mayBeOutside` for `GroupTree.changed`. */
  onChange(tree: GroupTree, changes: readonly KeyChange[]): ChangedAt['mayBeOutside'] {
    if (this.#isWhole) return undefined;
    // Only a delete outside clears the mark: where a read has found nothing, a hinted write may still arrive.
    const mayBeOutside = (key: Uint8Array): boolean =>
      this.#isOpen(key, true) && tree.placeOf(key).mayBeOutside;
    // An old value outside must not come to light when the key is deleted, or when the whole group expires with it.
    const ends = (change: Change): boolean =>
      change.kind === 'delete' || (change.kind !== 'keep' && (change.expiresAtMs ?? 0) > 0);
    for (const { key, change } of changes)
      if (ends(change) && tree.placeOf(key).mayBeOutside) this.#doubt(key, true);
    return mayBeOutside;
  }

  #isOpen(key: Uint8Array, ends: boolean): boolean {
    const settled = this.#settled.get(keyText(keyBytes(key)));
    // The record under the name of the group is the group itself.
    return !equalBytes(key, this.#group) && (settled === undefined || (ends && !settled));
  }

  #doubt(key: Uint8Array, ends: boolean): void {
    if (this.#isOpen(key, ends)) this.#open.set(keyText(keyBytes(key)), { key: copyOf(key), ends });
  }

  /** Takes all noted keys in; resolves to the reason if that fails. */
  async settle(outside: Pick<OutsideKeys, 'takeIn'>): Promise<Refusal | undefined> {
    const open = [...this.#open];
    const problems = await Promise.all(
      open.map(([, { key, ends }]) => outside.takeIn(this.#group, key, ends)),
    );
    for (const [name, { ends }] of open) this.#settled.set(name, ends);
    this.#open.clear();
    return problems.find((problem) => problem !== undefined);
  }
}

/** The value that a read found; of a key that kept siblings the newest one. */
export function valueRead(
  read: Exclude<ReadOutcome, { readonly kind: 'unavailable' }>,
  nowMs: number,
  pages: TreePages | undefined,
): HeldValue | undefined {
  const held = heldValueOf(read.record, nowMs, pages);
  if (held === undefined || read.kind !== 'found' || pages !== undefined) return held;
  const { value, contentType, expiresAtMs } = read.version;
  return { ...held, value, contentType, expiresAtMs };
}

/**
 * Some entries from a position on, with their values. Together they have at most `bytesMax` bytes, unless the first is
 * longer.
 */
function entriesFrom(tree: PageTree, start: number, bytesMax: number): readonly Entry[] {
  const entries = tree.slice(start, start + replicaLimits.entriesCopiedAtOnce);
  const bytesOf = ({ key, value }: (typeof entries)[number]): number =>
    key.length + ('length' in value ? value.length : 0);
  const copied = entries.slice(0, countWithin(entries, bytesMax, bytesOf));
  const values = tree.valuesOf(copied);
  return copied.map(({ key, expiresAtMs }, index) => ({ key, value: values[index] ?? noValue, expiresAtMs }));
}

const noValue = new Uint8Array(0);

function problemOf(outcome: ReadOutcome | ChangeOutcome<unknown>): Refusal | undefined {
  const hasFailed =
    outcome.kind === 'unavailable' || outcome.kind === 'refused' || outcome.kind === 'unknown';
  return hasFailed ? refusalFor(outcome) : undefined;
}

/** The client's own request has not begun yet. */
function refusalFor(outcome: Refusal | { readonly kind: 'repeated' }): Refusal {
  assert('code' in outcome, 'a move names no earlier attempts');
  return { code: outcome.code, message: `the key could not be taken into its group: ${outcome.message}` };
}
