/**
 * The keys and values of a key group, stored as one consensus value: a tree ordered by key.
 *
 * Each tree entry stores its key's expiry. The entry's value has this layout (a dot is a version id):
 *
 *   0  u48  dot of the last change: wall milliseconds
 *   6  u16  counter
 *   8  u8   length of the actor
 *   9  u8   length of the content type
 *  10  u8   flags: 1 the key may also be stored outside of the group (outside-keys.ts), 2 a write time follows
 *  11       since compatibility level 5, for a migrated value: its original write time (u48 · u16)
 *           actor, content type, value
 *
 * A large collection has its own trees inside the entry (core/pages/page.ts), with the other fields beside them. So renaming, copying or
 * deleting a key touches only a few pages, however large its value is.
 *
 * A key that is being migrated into the group has a reserved expiry, which hides it. Its value is the part of a large collection that has
 * been copied so far.
 *
 * A deleted key leaves no tombstone. Expired keys are hidden, and later updates remove them. Once all keys have expired, the record expires
 * too.
 */

import { readUint16, readUint48, writeUint16, writeUint48 } from '../../core/bytes.ts';
import type { PageLimits } from '../../core/pages/page-cut.ts';
import { noPages, PageTree, type KeyEdit } from '../../core/pages/page-tree.ts';
import type { Entry } from '../../core/pages/page.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { HlcTime } from '../../core/hybrid-logical-clock.ts';
import { formerDot, writtenTime } from '../../core/record/former-dot.ts';
import { keyBytes, keyText } from '../../core/record/key-bytes.ts';
import { actorTexts, contentTypes, readText, writeText } from '../../core/record/record-text.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { Change, HeldValue, KeyChange } from '../requests/change-request.ts';

/** The content type that distinguishes a group from a value stored under the same key before groups were enabled. */
export const groupType = 'application/vnd.mini-dynamo.group';

const headBytes = 11;
const maybeOutside = 1;
const writtenFollows = 2;
const writtenBytes = 8;
/** The reserved expiry of a key that is being migrated. */
const takenInMs = 1;
const noValue = new Uint8Array(0);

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
  /** The write time of the key's value in the group, even if that value has expired. */
  readonly written?: HlcTime;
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

  private constructor(tree: PageTree) {
    this.#tree = tree;
  }

  /** `held` is the value of the record with this key. `limits` apply to a new group. */
  static of(held: HeldValue | undefined, record: Uint8Array, limits: PageLimits): GroupTree {
    if (held === undefined) return new GroupTree(PageTree.of([], noPages, limits));
    const [tree] = held.trees ?? [];
    if (held.contentType === groupType && tree !== undefined) return new GroupTree(tree);
    // A value that was stored under the group's name before groups were enabled becomes the group's first key.
    const empty = tree?.removeRange(0, tree.length) ?? PageTree.of([], noPages, limits);
    return new GroupTree(empty.put(entryOf(record, held, held.dot)));
  }

  /** Number of keys, expired ones included. */
  get length(): number {
    return this.#tree.length;
  }

  /** The value of a key; undefined if it has none. The pages of a large collection are not needed until its contents are read. */
  held(key: Uint8Array, nowMs: number): HeldValue | undefined {
    const entry = this.#tree.find(key);
    if (entry === undefined || hasExpired(entry, nowMs) || isBeingTakenIn(entry)) return undefined;
    return new GroupedValue(this.#tree, entry);
  }

  /** Whether the group has a value for this key, even an expired one. Any value outside of the group is then ignored. */
  isHere(key: Uint8Array): boolean {
    const entry = this.#tree.find(key);
    return entry !== undefined && !isBeingTakenIn(entry);
  }

  /** The migration state of a key. */
  placeOf(key: Uint8Array): KeyPlace {
    const entry = this.#tree.find(key);
    if (entry === undefined) return { isHere: false, mayBeOutside: true };
    const { flags, dot, written = writtenTime(dot), trees: copied } = readEntry(this.#tree, entry);
    const mayBeOutside = flags !== 0;
    return isBeingTakenIn(entry)
      ? { isHere: false, mayBeOutside, takenInAs: dot, copied }
      : { isHere: true, mayBeOutside, written };
  }

  /**
   * Stores a migrated key in the group. Without a value, marks the key as being migrated. `written` is the value's original write time.
   * Pass it if the version id may instead be the ballot of a later Paxos round.
   */
  takenIn(key: Uint8Array, held: HeldValue | undefined, dot: Dot, written?: HlcTime): Change {
    const entry =
      held === undefined
        ? { key, value: headOf(dot, '', maybeOutside), expiresAtMs: takenInMs }
        : entryOf(key, held, held.dot, maybeOutside, written);
    return changeTo(this.#tree.put(entry));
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
    return changeTo(this.#tree.put(entryOf(key, content, takenInAs, maybeOutside)));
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
      const entry = change.kind === 'delete' ? undefined : entryOf(key, change, dot, flags);
      edits.set(keyText(keyBytes(key)), { key, entry });
    }
    if (!isChanged) return { kind: 'keep' };
    // A delete of a missing key also counts as a change: it must win over an earlier write that is still in flight.
    const tree = this.#tree.edit([...edits.values()]);
    return changeTo(tree);
  }
}

function changeTo(tree: PageTree): Change {
  if (tree.length === 0) return { kind: 'delete' };
  // A key that is being migrated does not expire.
  const expiresAtMs = tree.expiresAtMs === takenInMs ? 0 : tree.endsAtMs;
  return { kind: 'put-trees', trees: [tree], contentType: groupType, expiresAtMs };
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
  writtenOutside?: HlcTime,
): Entry {
  const { contentType = '', expiresAtMs = 0, written } = change;
  const head = headOf(
    written === undefined ? dot : dotOfFormer(written, dot),
    contentType,
    flags,
    writtenOutside,
  );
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

function headOf(
  { wallMs, counter, actor }: Dot,
  contentType: string,
  flags: number,
  written?: HlcTime,
): Uint8Array {
  const actorStart = headBytes + (written === undefined ? 0 : writtenBytes);
  const head = new Uint8Array(actorStart + actor.length + contentType.length);
  writeUint48(head, 0, wallMs);
  writeUint16(head, 6, counter);
  head[8] = actor.length;
  head[9] = contentType.length;
  head[10] = flags | (written === undefined ? 0 : writtenFollows);
  if (written !== undefined) {
    writeUint48(head, headBytes, written.wallMs);
    writeUint16(head, headBytes + 6, written.counter);
  }
  writeText(head, actorStart, actor);
  writeText(head, actorStart + actor.length, contentType);
  return head;
}

interface ReadEntry extends Pick<HeldValue, 'value' | 'trees' | 'contentType' | 'dot'> {
  readonly flags: number;
  readonly written: HlcTime | undefined;
}

function readEntry(tree: PageTree, entry: Entry): ReadEntry {
  const content = tree.contentOf(entry);
  const [bytes, trees] = content instanceof Uint8Array ? [content, undefined] : [content.head, content.trees];
  const [actorBytes = 0, typeBytes = 0, flags = 0] = bytes.subarray(8, headBytes);
  const hasWritten = (flags & writtenFollows) !== 0;
  const actorStart = headBytes + (hasWritten ? writtenBytes : 0);
  const typeStart = actorStart + actorBytes;
  return {
    dot: {
      wallMs: readUint48(bytes, 0),
      counter: readUint16(bytes, 6),
      actor: readText(actorTexts, bytes, actorStart, actorBytes),
    },
    contentType: readText(contentTypes, bytes, typeStart, typeBytes),
    value: bytes.subarray(typeStart + typeBytes),
    trees,
    flags,
    written: hasWritten
      ? { wallMs: readUint48(bytes, headBytes), counter: readUint16(bytes, headBytes + 6) }
      : undefined,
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
