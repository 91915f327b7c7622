/**
 * The keys and values of a key group, stored as one consensus value: a tree ordered by key.
 *
 * Each tree entry stores its key's expiry. The entry's value has this layout (a dot is a version id):
 *
 *   0  u48  dot of the last change: wall milliseconds
 *   6  u16  counter
 *   8  u8   length of the actor
 *   9  u8   length of the content type
 *  10  u8   flags: 1 the key may also be stored outside of the group (outside-keys.ts), 2 `written` follows, 4 `valueWritten` follows
 *  11       since compatibility level 5, each u48 · u16: `written` if the dot is not the write time, and `valueWritten` (W1, W5)
 *           actor, content type, value
 *
 * A large collection has its own trees inside the entry (core/pages/page.ts), with the other fields beside them. So renaming, copying or
 * deleting a key touches only a few pages, however large its value is.
 *
 * A key that is being migrated into the group has a reserved expiry, which hides it. Its value is the part of a large collection that has
 * been copied so far.
 *
 * Expired keys are hidden, and later updates remove them. Once all keys have expired, the record expires too. A deleted key leaves no entry.
 *
 * During a migration, plain writes from before the group may still arrive from hints, and are compared with the entries. So the group then
 * keeps the write times of all its keys: a delete leaves a tombstone (an entry with another reserved expiry), expired entries stay, and the
 * record does not expire. `group-cleanup.ts` removes these entries afterwards.
 */

import { readUint16, readUint48, writeUint16, writeUint48 } from '../../core/bytes.ts';
import { groupType } from '../../core/groups/group-record.ts';
import type { PageLimits } from '../../core/pages/page-cut.ts';
import { noPages, PageTree, type KeyEdit } from '../../core/pages/page-tree.ts';
import type { Entry } from '../../core/pages/page.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { compareTimes, type HlcTime } from '../../core/hybrid-logical-clock.ts';
import { formerDot, writtenTime } from '../../core/record/former-dot.ts';
import type { WriteTimes } from '../../core/record/history.ts';
import { keyBytes, keyText } from '../../core/record/key-bytes.ts';
import type { Version } from '../../core/record/record.ts';
import { actorTexts, contentTypes, readText, writeText } from '../../core/record/record-text.ts';
import { replicaLimits } from '../replica-limits.ts';
import { heldOf, type Change, type HeldValue, type KeyChange } from '../requests/change-request.ts';

const headBytes = 11;
const maybeOutside = 1;
const writtenFollows = 2;
const valueWrittenFollows = 4;
const timeBytes = 8;
/** The reserved expiry of a key that is being migrated. */
const takenInMs = 1;
const noValue = new Uint8Array(0);
/** Earlier releases take a tombstone for an expired value. */
const tombstone = { value: noValue, expiresAtMs: 2 };

export interface ChangedAt {
  /** The id of the record's next version. */
  readonly dot: Dot;
  readonly nowMs: number;
  /** Whether a key may also be stored outside of the group; undefined once the migration is complete. */
  readonly mayBeOutside?: ((key: Uint8Array) => boolean) | undefined;
  /**
   * Keys that had no value when they were read, so deletes of them are skipped. The Lua scripts of job queues often delete such keys.
   */
  readonly absent?: ReadonlySet<Uint8Array>;
}

export interface KeyPlace {
  readonly isHere: boolean;
  readonly mayBeOutside: boolean;
  /** The write times of the key's entry, even if that has expired or is a tombstone. */
  readonly times?: WriteTimes | undefined;
  /** Identifies the migration attempt. */
  readonly takenInAs?: Dot;
  /** The part of a large collection that this attempt has copied. */
  readonly copied?: readonly PageTree[] | undefined;
}

/** Some entries of a large collection that is being migrated. */
export interface CopiedPart {
  readonly takenInAs: Dot;
  /** Index of the tree within the collection. */
  readonly index: number;
  /** Position of the first entry. */
  readonly start: number;
  readonly entries: readonly Entry[];
}

/** One key in a listing of a group. */
export interface ListedKey {
  readonly key: Uint8Array;
  readonly expiresAtMs: number;
}

export class GroupTree {
  readonly #tree: PageTree;
  readonly #keepsWriteTimes: boolean;

  private constructor(tree: PageTree, ofRecord: WriteTimes | undefined) {
    this.#tree = tree;
    this.#keepsWriteTimes = ofRecord !== undefined;
  }

  /**
   * `held` is the value of the record with this key. `limits` apply to a new group. Pass `ofRecord`, the write times of the record, if
   * updates must keep the write times of all keys.
   */
  static of(
    held: HeldValue | undefined,
    record: Uint8Array,
    limits: PageLimits,
    ofRecord?: WriteTimes,
  ): GroupTree {
    const [tree] = held?.trees ?? [];
    if (held?.contentType === groupType && tree !== undefined) return new GroupTree(tree, ofRecord);
    const empty = tree?.removeRange(0, tree.length) ?? PageTree.of([], noPages, limits);
    // What was stored under the group's name before the group was defined becomes its first entry, even if that was no value.
    const first =
      held === undefined
        ? ofRecord && entryOf(record, tombstone, { ...ofRecord.written, actor: '' })
        : entryOf(record, held, held.dot, 0, ofRecord);
    return new GroupTree(first === undefined ? empty : empty.put(first), ofRecord);
  }

  /** Number of keys, expired ones included. */
  get length(): number {
    return this.#tree.length;
  }

  /** The value of a key; undefined if it has none. The pages of a large collection are not needed until its contents are read. */
  held(key: Uint8Array, nowMs: number): HeldValue | undefined {
    const entry = this.#tree.find(key);
    if (entry === undefined || hasExpired(entry, nowMs) || isHidden(entry)) return undefined;
    return new GroupedValue(this.#tree, entry);
  }

  /** Whether the group has a value for this key, even an expired one, or a tombstone. Any value outside of the group is then ignored. */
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

  /** Marks a key as being migrated by the attempt `dot`. */
  marked(key: Uint8Array, dot: Dot): Change {
    const marker = entryOf(key, { value: noValue, expiresAtMs: takenInMs }, dot, maybeOutside);
    return this.#changeTo(this.#tree.put(marker));
  }

  /** Stores a key that was written outside of the group, with its original write times. Without `held`, the key has no value. */
  takenIn(key: Uint8Array, held: HeldValue | undefined, dot: Dot, times?: WriteTimes): Change {
    if (held === undefined && !this.#keepsWriteTimes) return this.#changeTo(this.#tree.edit([{ key }]));
    const entry = entryOf(key, held ?? tombstone, held?.dot ?? dot, maybeOutside, times);
    return this.#changeTo(this.#tree.put(entry));
  }

  /**
   * Applies a late write by the rules W4 and W5, if the key has an entry. `dot` is the record's new version. If `storesTimes` is false,
   * the entry gets the write's own dot, which then serves as its write time.
   */
  replayed(
    key: Uint8Array,
    late: Version,
    dot: Dot,
    { storesTimes }: { readonly storesTimes: boolean },
  ): Change {
    const { times } = this.placeOf(key);
    if (times === undefined) return { kind: 'keep' };
    const written = writtenTime(late.dot);
    const isLatest = compareTimes(written, times.written) > 0;
    const outlastsExpiryUpdates =
      late.tombstone && compareTimes(written, times.valueWritten ?? times.written) > 0;
    if (!isLatest && !outlastsExpiryUpdates) return { kind: 'keep' };
    const value = late.tombstone ? undefined : { ...heldOf(late), dot: storesTimes ? dot : late.dot };
    // The write time of a key never falls.
    return this.takenIn(
      key,
      value,
      dot,
      storesTimes ? { written: isLatest ? written : times.written } : undefined,
    );
  }

  /** Appends a part of a large collection, if this attempt is still migrating the key. */
  copied(key: Uint8Array, part: CopiedPart, limits: PageLimits): Change {
    const { takenInAs, copied = [] } = this.placeOf(key);
    if (takenInAs === undefined || compareDots(takenInAs, part.takenInAs) !== 0) return { kind: 'keep' };
    const tree = copied[part.index] ?? PageTree.of([], noPages, limits);
    // Another node may be copying the same part.
    const added = part.entries.slice(tree.length - part.start);
    const trees = copied.slice();
    trees[part.index] = tree.insertAt(tree.length, added);
    const content = { value: noValue, trees, expiresAtMs: takenInMs };
    return this.#changeTo(this.#tree.put(entryOf(key, content, takenInAs, maybeOutside)));
  }

  /** Some keys in order, starting after the key `after` or at that position, including expired keys. */
  keysAfter(after: Uint8Array | number | undefined, limit: number): readonly ListedKey[] {
    const start = after instanceof Uint8Array ? this.#tree.rankOf(Uint8Array.of(...after, 0)) : (after ?? 0);
    return this.#tree.slice(start, start + limit);
  }

  /** Number of keys before this one, expired ones included. */
  rankOf(key: Uint8Array): number {
    return this.#tree.rankOf(key);
  }

  /** Combines changes of distinct keys into one `Change` of the group's record. `dot` is the record's new version. */
  changed(changes: readonly KeyChange[], { dot, nowMs, mayBeOutside, absent }: ChangedAt): Change {
    const edits = new Map<string, KeyEdit>();
    // Keys that are being migrated look expired, but must stay.
    const isWhole = mayBeOutside === undefined;
    const expiredMax = changes.length + replicaLimits.expiredPerChange;
    for (const { key } of isWhole ? this.#tree.expired(nowMs, expiredMax) : []) {
      edits.set(keyText(keyBytes(key)), { key });
    }
    let isChanged = false;
    for (const { key, change } of changes) {
      if (change.kind === 'keep') continue;
      isChanged = true;
      if (isWhole && change.kind === 'delete' && absent?.has(key) === true) continue;
      const flags = mayBeOutside?.(key) === true ? maybeOutside : 0;
      edits.set(keyText(keyBytes(key)), { key, entry: this.#entryAfter({ key, change }, dot, flags) });
    }
    if (!isChanged) return { kind: 'keep' };
    // A delete of a missing key also counts as a change: it must win over an earlier write that is still in flight.
    const tree = this.#tree.edit([...edits.values()]);
    return this.#changeTo(tree);
  }

  /** Removes some expired entries and tombstones, and lets the record expire with its keys. `held` is the record's value. */
  cleaned({ expiresAtMs }: HeldValue, nowMs: number): Change {
    const expired = this.#tree.expired(nowMs, replicaLimits.expiredPerChange);
    if (expired.length === 0 && expiresAtMs === this.#tree.endsAtMs) return { kind: 'keep' };
    return this.#changeTo(this.#tree.edit(expired.map(({ key }) => ({ key }))));
  }

  #entryAfter(
    {
      key,
      change,
    }: { readonly key: Uint8Array; readonly change: Exclude<Change, { readonly kind: 'keep' }> },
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

  #changeTo(tree: PageTree): Change {
    if (tree.length === 0) return { kind: 'delete' };
    // A key that is being migrated does not expire.
    const expiresAtMs = this.#keepsWriteTimes || tree.expiresAtMs === takenInMs ? 0 : tree.endsAtMs;
    return { kind: 'put-trees', trees: [tree], contentType: groupType, expiresAtMs };
  }
}

/** The write times of an entry after a change, if they differ from its new dot. */
function timesAfter(
  { dot: held, times }: ReadEntry,
  { isExpiryOnly, written }: Exclude<Change, { readonly kind: 'keep' | 'delete' }>,
  dot: Dot,
): WriteTimes | undefined {
  if (isExpiryOnly === true) return { written: dot, valueWritten: times.valueWritten ?? times.written };
  // A cache renews a value by writing it again with the time of its dot, which is not a client's write.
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

type Content = Pick<HeldValue, 'value' | 'trees'> & {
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
  change: Content | Exclude<Change, { readonly kind: 'keep' | 'delete' }>,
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

interface ReadEntry extends Pick<HeldValue, 'value' | 'trees' | 'contentType' | 'dot'> {
  readonly mayBeOutside: boolean;
  readonly times: WriteTimes;
}

function readEntry(tree: PageTree, entry: Entry): ReadEntry {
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

/** The value of a key, decoded at its first use. */
class GroupedValue implements HeldValue {
  readonly expiresAtMs: number;
  readonly #tree: PageTree;
  readonly #entry: Entry;
  #read: ReadEntry | undefined;

  constructor(tree: PageTree, entry: Entry) {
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

  get trees(): readonly PageTree[] | undefined {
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
