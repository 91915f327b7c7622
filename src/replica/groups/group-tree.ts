/**
 * A key group: a set of keys and their values, stored in one Paxos-replicated record as a B+tree ordered by key.
 *
 * Each tree entry stores its key's expiry. The entry's value has this layout (a dot is a version id; its actor identifies the writer):
 *
 *   0  u48  dot of the last change: wall milliseconds
 *   6  u16  counter
 *   8  u8   length of the actor
 *   9  u8   length of the content type
 *  10  u8   flags: 1 = the key may also exist outside the group (outside-keys.ts), 2 = has `written`, 4 = has `valueWritten`
 *  11       `written` and `valueWritten` if flagged, each u48 · u16 (since compatibility level 5)
 *           actor, content type, value
 *
 * `written` is the key's last write time; without it, the dot is the write time. `valueWritten` is the value's write time, if only the
 * expiry has changed since then. See rules W1 and W5 in docs/internals/consensus.md.
 *
 * A large collection is stored as trees nested in its entry (core/btree/page.ts), with the fields above as their header. So renaming,
 * copying or deleting a key touches only a few pages, however large its value is.
 *
 * Expired keys are hidden, and later updates remove them. Once all keys have expired, the record expires too. A deleted key has no entry.
 *
 * A migration moves existing keys into the group. While a key is being moved, its entry is hidden by a reserved expiry value. For a large
 * collection, the entry holds the part that has been copied so far.
 *
 * During a migration, hinted handoff may still deliver older non-consensus writes. To tell whether such a write is superseded, the group
 * keeps the write times of all its keys. A delete leaves a tombstone (an entry with another reserved expiry value), expired entries stay,
 * and the record does not expire. `group-cleanup.ts` removes these entries after the migration.
 */

import { readUint16, readUint48, writeUint16, writeUint48 } from '../../core/bytes/bytes.ts';
import { groupType } from '../../core/groups/group-record.ts';
import type { PageLimits } from '../../core/btree/page-split.ts';
import { noPages, BTree, type KeyEdit } from '../../core/btree/btree.ts';
import type { Entry } from '../../core/btree/page.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { formerDot, writtenTime } from '../../core/record/former-dot.ts';
import type { WriteTimes } from '../../core/record/history.ts';
import { keyBytes, keyText } from '../../core/record/key-bytes.ts';
import type { Version } from '../../core/record/record.ts';
import { actorTexts, contentTypes, readText, writeText } from '../../core/record/record-text.ts';
import { replicaLimits } from '../replica-limits.ts';
import {
  createCurrentValue,
  type Mutation,
  type CurrentValue,
  type KeyMutation,
} from '../requests/api/update-request.ts';

const headBytes = 11;
const maybeOutside = 1;
const writtenFollows = 2;
const valueWrittenFollows = 4;
const timeBytes = 8;
/** The reserved expiry of a key that is being migrated. */
const takenInMs = 1;
const noValue = new Uint8Array(0);
/** The content of a tombstone entry. Older releases treat it as an expired value. */
const tombstone = { value: noValue, expiresAtMs: 2 };

export interface ChangedAt {
  /** The id of the record's next version. */
  readonly dot: Dot;
  readonly nowMs: number;
  /** Whether a key may also exist outside the group; undefined once the migration is complete. */
  readonly mayBeOutside?: ((key: Uint8Array) => boolean) | undefined;
  /**
   * Keys that were absent when they were read. Deletes of these keys are skipped as an optimisation: the Lua scripts of job queues often
   * delete absent keys.
   */
  readonly absent?: ReadonlySet<Uint8Array>;
}

export interface KeyPlace {
  readonly isHere: boolean;
  readonly mayBeOutside: boolean;
  /** The key's write times, even if its entry has expired or is a tombstone. */
  readonly times?: WriteTimes | undefined;
  /** The id of the migration attempt, if the key is being migrated. */
  readonly takenInAs?: Dot;
  /** The part of a large collection that the migration attempt has copied so far. */
  readonly copied?: readonly BTree[] | undefined;
}

/** A batch of entries from a large collection that is being migrated. */
export interface CopiedPart {
  readonly takenInAs: Dot;
  /** Index of the tree within the collection. */
  readonly index: number;
  /** Position of the first entry within that tree. */
  readonly start: number;
  readonly entries: readonly Entry[];
}

/** One key in a listing of a group. */
export interface ListedKey {
  readonly key: Uint8Array;
  readonly expiresAtMs: number;
}

export class GroupTree {
  readonly #tree: BTree;
  readonly #keepsWriteTimes: boolean;

  private constructor(tree: BTree, ofRecord: WriteTimes | undefined) {
    this.#tree = tree;
    this.#keepsWriteTimes = ofRecord !== undefined;
  }

  /**
   * Opens a group. `record` is the key of the group's record, and `held` is that record's value. `limits` applies only to a new group. If
   * updates must keep the write times of all keys, pass the record's write times as `ofRecord`.
   */
  static of(
    held: CurrentValue | undefined,
    record: Uint8Array,
    limits: PageLimits,
    ofRecord?: WriteTimes,
  ): GroupTree {
    const [tree] = held?.trees ?? [];
    if (held?.contentType === groupType && tree !== undefined) return new GroupTree(tree, ofRecord);
    const empty = tree?.removeRange(0, tree.length) ?? BTree.of([], noPages, limits);
    // An ordinary key may have had the same name as the group. That key's value becomes the group's first entry. If the key had no value
    // and write times are kept, the first entry is a tombstone.
    const first =
      held === undefined
        ? ofRecord && entryOf(record, tombstone, { ...ofRecord.written, actor: '' })
        : entryOf(record, held, held.dot, 0, ofRecord);
    return new GroupTree(first === undefined ? empty : empty.put(first), ofRecord);
  }

  /** Number of keys, including expired keys. */
  get length(): number {
    return this.#tree.length;
  }

  /** The value of a key; undefined if it has none. The pages of a large collection are not needed until its contents are read. */
  held(key: Uint8Array, nowMs: number): CurrentValue | undefined {
    const entry = this.#tree.find(key);
    if (entry === undefined || hasExpired(entry, nowMs) || isHidden(entry)) return undefined;
    return new GroupedValue(this.#tree, entry);
  }

  /** Whether the group has a value (even if expired) or a tombstone for this key. If so, any value outside the group is ignored. */
  isHere(key: Uint8Array): boolean {
    const entry = this.#tree.find(key);
    return entry !== undefined && !isBeingTakenIn(entry);
  }

  /** The migration state of a key. */
  placeOf(key: Uint8Array): KeyPlace {
    const entry = this.#tree.find(key);
    if (entry === undefined) return { isHere: false, mayBeOutside: true };
    const { mayBeOutside, dot, times, trees: copied } = readEntry(this.#tree, entry);
    return isBeingTakenIn(entry)
      ? { isHere: false, mayBeOutside, takenInAs: dot, copied }
      : { isHere: true, mayBeOutside, times };
  }

  /** Marks a key as being migrated. `dot` is the id of the migration attempt. */
  marked(key: Uint8Array, dot: Dot): Mutation {
    const marker = entryOf(key, { value: noValue, expiresAtMs: takenInMs }, dot, maybeOutside);
    return this.#changeTo(this.#tree.put(marker));
  }

  /** Stores a key that was written outside the group, with its original write times. `held` is undefined if the key has no value. */
  takenIn(key: Uint8Array, held: CurrentValue | undefined, dot: Dot, times?: WriteTimes): Mutation {
    if (held === undefined && !this.#keepsWriteTimes) return this.#changeTo(this.#tree.edit([{ key }]));
    const entry = entryOf(key, held ?? tombstone, held?.dot ?? dot, maybeOutside, times);
    return this.#changeTo(this.#tree.put(entry));
  }

  /**
   * Applies a write that hinted handoff delivered late (rules W4 and W5). Does nothing if the key has no entry. `dot` is the record's new
   * version. If `storesTimes` is false, the entry gets the dot of the late write, which then serves as its write time.
   */
  replayed(
    key: Uint8Array,
    late: Version,
    dot: Dot,
    { storesTimes }: { readonly storesTimes: boolean },
  ): Mutation {
    const { times } = this.placeOf(key);
    if (times === undefined) return { kind: 'keep' };
    const written = writtenTime(late.dot);
    const isLatest = compareTimes(written, times.written) > 0;
    const outlastsExpiryUpdates =
      late.tombstone && compareTimes(written, times.valueWritten ?? times.written) > 0;
    if (!isLatest && !outlastsExpiryUpdates) return { kind: 'keep' };
    const value = late.tombstone
      ? undefined
      : { ...createCurrentValue(late), dot: storesTimes ? dot : late.dot };
    // A key's write time must never decrease.
    return this.takenIn(
      key,
      value,
      dot,
      storesTimes ? { written: isLatest ? written : times.written } : undefined,
    );
  }

  /**
   * Appends a batch of entries to a large collection that is being migrated. Does nothing unless the batch belongs to the current attempt.
   */
  copied(key: Uint8Array, part: CopiedPart, limits: PageLimits): Mutation {
    const { takenInAs, copied = [] } = this.placeOf(key);
    if (takenInAs === undefined || compareDots(takenInAs, part.takenInAs) !== 0) return { kind: 'keep' };
    const tree = copied[part.index] ?? BTree.of([], noPages, limits);
    // Skip entries that are already present, since another node may be copying the same batch.
    const added = part.entries.slice(tree.length - part.start);
    const trees = copied.slice();
    trees[part.index] = tree.insertAt(tree.length, added);
    const content = { value: noValue, trees, expiresAtMs: takenInMs };
    return this.#changeTo(this.#tree.put(entryOf(key, content, takenInAs, maybeOutside)));
  }

  /**
   * Lists up to `limit` keys in order, including expired keys. `after` is either a key (exclusive) or a position (inclusive) at which to
   * start.
   */
  keysAfter(after: Uint8Array | number | undefined, limit: number): readonly ListedKey[] {
    const start = after instanceof Uint8Array ? this.#tree.rankOf(Uint8Array.of(...after, 0)) : (after ?? 0);
    return this.#tree.slice(start, start + limit);
  }

  /** Number of keys that sort before `key`, including expired keys. */
  rankOf(key: Uint8Array): number {
    return this.#tree.rankOf(key);
  }

  /** Combines changes of distinct keys into one `Mutation` of the group's record. `dot` is the record's new version. */
  changed(changes: readonly KeyMutation[], { dot, nowMs, mayBeOutside, absent }: ChangedAt): Mutation {
    const edits = new Map<string, KeyEdit>();
    // Remove expired entries only after the migration, because keys that are being migrated also look expired.
    const isWhole = mayBeOutside === undefined;
    const expiredMax = changes.length + replicaLimits.expiredPerUpdate;
    for (const { key } of isWhole ? this.#tree.findExpired(nowMs, expiredMax) : []) {
      edits.set(keyText(keyBytes(key)), { key });
    }
    let isChanged = false;
    for (const { key, mutation } of changes) {
      if (mutation.kind === 'keep') continue;
      isChanged = true;
      if (isWhole && mutation.kind === 'delete' && absent?.has(key) === true) continue;
      const flags = mayBeOutside?.(key) === true ? maybeOutside : 0;
      edits.set(keyText(keyBytes(key)), {
        key,
        entry: this.#entryAfter({ key, change: mutation }, dot, flags),
      });
    }
    if (!isChanged) return { kind: 'keep' };
    // A delete of a missing key also counts as a change: it must win over an earlier write that is still in flight.
    const tree = this.#tree.edit([...edits.values()]);
    return this.#changeTo(tree);
  }

  /**
   * Removes a limited number of expired entries and tombstones, and sets the record's expiry to the latest expiry of its keys. The first
   * argument is the record's current value.
   */
  cleaned({ expiresAtMs }: CurrentValue, nowMs: number): Mutation {
    const expired = this.#tree.findExpired(nowMs, replicaLimits.expiredPerUpdate);
    if (expired.length === 0 && expiresAtMs === this.#tree.lastExpiresAtMs) return { kind: 'keep' };
    return this.#changeTo(this.#tree.edit(expired.map(({ key }) => ({ key }))));
  }

  #entryAfter(
    {
      key,
      change,
    }: { readonly key: Uint8Array; readonly change: Exclude<Mutation, { readonly kind: 'keep' }> },
    dot: Dot,
    flags: number,
  ): Entry | undefined {
    if (change.kind === 'delete') {
      const times = change.written && { written: change.written };
      return this.#keepsWriteTimes ? entryOf(key, tombstone, dot, flags, times) : undefined;
    }
    const before = this.#keepsWriteTimes ? this.#tree.find(key) : undefined;
    return entryOf(key, change, dot, flags, before && timesAfter(readEntry(this.#tree, before), change, dot));
  }

  #changeTo(tree: BTree): Mutation {
    if (tree.length === 0) return { kind: 'delete' };
    // The record must not expire while write times are kept, or while a key is being migrated.
    const expiresAtMs = this.#keepsWriteTimes || tree.expiresAtMs === takenInMs ? 0 : tree.lastExpiresAtMs;
    return { kind: 'put-trees', trees: [tree], contentType: groupType, expiresAtMs };
  }
}

/** The write times to store in an entry after a change; undefined if the entry's new dot serves as its write time. */
function timesAfter(
  { dot: held, times }: ReadEntry,
  { isExpiryOnly, written }: Exclude<Mutation, { readonly kind: 'keep' | 'delete' }>,
  dot: Dot,
): WriteTimes | undefined {
  if (isExpiryOnly === true) return { written: dot, valueWritten: times.valueWritten ?? times.written };
  // A cache protects a value from eviction by writing it again with its existing timestamp. Such a renewal does not count as a client
  // write.
  const isRenewal = written !== undefined && compareTimes(written, writtenTime(held)) === 0;
  return isRenewal ? times : undefined;
}

function isHidden(entry: ListedKey): boolean {
  return isBeingTakenIn(entry) || entry.expiresAtMs === tombstone.expiresAtMs;
}

function isBeingTakenIn({ expiresAtMs }: ListedKey): boolean {
  return expiresAtMs === takenInMs;
}

function hasExpired({ expiresAtMs }: ListedKey, nowMs: number): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= nowMs;
}

type Content = Pick<CurrentValue, 'value' | 'trees'> & {
  readonly contentType?: string;
  readonly expiresAtMs?: number;
  readonly written?: undefined;
};

/** The dot of an imported value, which encodes its original write time. */
function dotOfFormer(written: HlcTime, { wallMs, actor }: Dot): Dot {
  return formerDot({ ...written, actor }, { held: undefined, beforeMs: wallMs, actor });
}

function entryOf(
  key: Uint8Array,
  change: Content | Exclude<Mutation, { readonly kind: 'keep' | 'delete' }>,
  dot: Dot,
  flags = 0,
  times?: WriteTimes,
): Entry {
  const { contentType = '', expiresAtMs = 0, written } = change;
  const head = headOf(written === undefined ? dot : dotOfFormer(written, dot), contentType, flags, times);
  if ('trees' in change && change.trees !== undefined) {
    const roots = change.trees.map(({ root }) => root);
    return { key, value: { kind: 'trees', head, roots }, expiresAtMs };
  }
  const content = 'value' in change ? change.value : noValue;
  const value = new Uint8Array(head.length + content.length);
  value.set(head);
  value.set(content, head.length);
  return { key, value, expiresAtMs };
}

function headOf(dot: Dot, contentType: string, flags: number, times?: WriteTimes): Uint8Array {
  const { actor } = dot;
  const valueWritten = times?.valueWritten;
  const timesFlags =
    (times === undefined ? 0 : writtenFollows) | (valueWritten === undefined ? 0 : valueWrittenFollows);
  const actorStart = actorStartOf(timesFlags);
  const head = new Uint8Array(actorStart + actor.length + contentType.length);
  writeTime(head, 0, dot);
  head[8] = actor.length;
  head[9] = contentType.length;
  head[10] = flags | timesFlags;
  if (times !== undefined) writeTime(head, headBytes, times.written);
  if (valueWritten !== undefined) writeTime(head, headBytes + timeBytes, valueWritten);
  writeText(head, actorStart, actor);
  writeText(head, actorStart + actor.length, contentType);
  return head;
}

/** `valueWritten` is stored only together with `written`. */
function actorStartOf(flags: number): number {
  if ((flags & writtenFollows) === 0) return headBytes;
  return headBytes + ((flags & valueWrittenFollows) === 0 ? timeBytes : 2 * timeBytes);
}

function writeTime(target: Uint8Array, at: number, { wallMs, counter }: HlcTime): void {
  writeUint48(target, at, wallMs);
  writeUint16(target, at + 6, counter);
}

function readTime(source: Uint8Array, at: number): HlcTime {
  return { wallMs: readUint48(source, at), counter: readUint16(source, at + 6) };
}

interface ReadEntry extends Pick<CurrentValue, 'value' | 'trees' | 'contentType' | 'dot'> {
  readonly mayBeOutside: boolean;
  readonly times: WriteTimes;
}

function readEntry(tree: BTree, entry: Entry): ReadEntry {
  const content = tree.contentOf(entry);
  const [bytes, trees] = content instanceof Uint8Array ? [content, undefined] : [content.head, content.trees];
  const [actorBytes = 0, typeBytes = 0, flags = 0] = bytes.subarray(8, headBytes);
  const actorStart = actorStartOf(flags);
  const typeStart = actorStart + actorBytes;
  const { wallMs, counter } = readTime(bytes, 0);
  const dot = { wallMs, counter, actor: readText(actorTexts, bytes, actorStart, actorBytes) };
  return {
    dot,
    contentType: readText(contentTypes, bytes, typeStart, typeBytes),
    value: bytes.subarray(typeStart + typeBytes),
    trees,
    mayBeOutside: (flags & maybeOutside) !== 0,
    times: {
      written: (flags & writtenFollows) === 0 ? writtenTime(dot) : readTime(bytes, headBytes),
      valueWritten: (flags & valueWrittenFollows) === 0 ? undefined : readTime(bytes, headBytes + timeBytes),
    },
  };
}

/** The value of a key, decoded on first use. */
class GroupedValue implements CurrentValue {
  readonly expiresAtMs: number;
  readonly #tree: BTree;
  readonly #entry: Entry;
  #read: ReadEntry | undefined;

  constructor(tree: BTree, entry: Entry) {
    this.#tree = tree;
    this.#entry = entry;
    this.expiresAtMs = entry.expiresAtMs;
  }

  get #content(): ReadEntry {
    return (this.#read ??= readEntry(this.#tree, this.#entry));
  }

  get value(): Uint8Array {
    return this.#content.value;
  }

  get trees(): readonly BTree[] | undefined {
    return this.#content.trees;
  }

  get contentType(): string {
    return this.#content.contentType;
  }

  get dot(): Dot {
    return this.#content.dot;
  }

  isVersion = (dot: Dot): boolean => compareDots(this.dot, dot) === 0;
}
