/**
 * A key group: a set of keys and their values, stored in one Paxos-replicated record as a B+tree ordered by key.
 *
 * Each tree entry stores its key's expiry. The entry's value has this layout:
 *
 *   0  u48  dot of the last change: wall milliseconds
 *   6  u16  counter
 *   8  u8   length of the actor
 *   9  u8   length of the content type
 *  10  u8   flags: 1 = the key may also exist outside the group (key-migration.ts), 2 = has `written`, 4 = has `valueWritten`
 *  11       `written` and `valueWritten` if flagged, each u48 · u16 (since compatibility level 5)
 *           actor, content type, value
 *
 * `written` is the key's last write time; without it, the dot is the write time. `valueWritten` is the value's write time, if only the
 * expiry has changed since then. See rules W1 and W5 in docs/internals/consensus.md.
 *
 * A large collection is stored as trees nested in its entry (core/btree/page.ts), with the fields above as their header. So renaming,
 * copying or deleting a key touches only a few pages, however large its value is.
 *
 * Expired keys are hidden, until a later update or `expiry-sweep.ts` removes them. Once all keys have expired, the record expires too.
 * A deleted key has no entry.
 *
 * A migration moves existing keys into the group. While a key is being moved, its entry is hidden by a reserved expiry value. For a large
 * collection, the entry holds the part that has been copied so far.
 *
 * During a migration, hinted handoff may still deliver older non-consensus writes. To tell whether such a write is superseded, the group
 * keeps the write times of all its keys. A delete leaves a tombstone (an entry with another reserved expiry value), expired entries stay,
 * and the record does not expire. `group-cleanup.ts` removes these entries after the migration.
 */

import { allocateBytes } from '../../core/bytes/byte-pool.ts';
import { readUint16, readUint48, writeUint16, writeUint48 } from '../../core/bytes/bytes.ts';
import { groupContentType } from '../../core/groups/group-record.ts';
import type { PageLimits } from '../../core/btree/page-split.ts';
import { noPages, BTree, type KeyEdit, type KeyRange } from '../../core/btree/btree.ts';
import { isOverflow, type Entry } from '../../core/btree/page.ts';
import { estimateTreeBytes } from '../../core/btree/tree-value.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { chooseImportedDot, originalWriteTime } from '../../core/record/imported-dot.ts';
import type { WriteTimes } from '../../core/record/history.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import type { Version } from '../../core/record/record.ts';
import { actorInterner, contentTypeInterner, readText, writeText } from '../../core/record/record-text.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import {
  createCurrentValue,
  type Mutation,
  type CurrentValue,
  type KeyMutation,
} from '../requests/api/update-request.ts';

const headerBytes = 11;
const ungroupedCopyFlag = 1;
const writtenFlag = 2;
const valueWrittenFlag = 4;
const timeBytes = 8;
/** The reserved expiry of a key that is being migrated. */
const migratingExpiryMs = 1;
const emptyValue = new Uint8Array(0);
/** The content of a tombstone entry. Older releases treat it as an expired value. */
const tombstone = { value: emptyValue, expiresAtMs: 2 };

export interface MutationContext {
  /** The id of the record's next version. */
  readonly dot: Dot;
  readonly nowMs: number;
  /** Whether a key may also exist outside the group; undefined once the migration is complete. */
  readonly mayHaveUngroupedCopy?: ((key: Uint8Array) => boolean) | undefined;
  /**
   * Keys that were absent when they were read. Deletes of these keys are skipped as an optimisation: the Lua scripts of job queues often
   * delete absent keys.
   */
  readonly absentKeys?: ReadonlySet<Uint8Array>;
}

export interface MigrationState {
  readonly isInGroup: boolean;
  readonly mayHaveUngroupedCopy: boolean;
  /** The key's write times, even if its entry has expired or is a tombstone. */
  readonly times?: WriteTimes | undefined;
  /** The id of the migration attempt, if the key is being migrated. */
  readonly migrationId?: Dot;
  /** The part of a large collection that the migration attempt has copied so far. */
  readonly copiedTrees?: readonly BTree[] | undefined;
}

/** A batch of entries from a large collection that is being migrated. */
export interface CopyBatch {
  readonly migrationId: Dot;
  /** Index of the tree within the collection. */
  readonly treeIndex: number;
  /** Position of the first entry within that tree. */
  readonly start: number;
  readonly entries: readonly Entry[];
}

export interface ListedKey {
  readonly key: Uint8Array;
  readonly expiresAtMs: number;
}

export interface RangeEntry {
  readonly key: Uint8Array;
  readonly current: CurrentValue;
  /** The estimated size of the value, which is known before its pages are loaded. */
  readonly bytes: number;
}

export class GroupTree {
  readonly #tree: BTree;
  readonly #keepsWriteTimes: boolean;

  private constructor(tree: BTree, recordTimes: WriteTimes | undefined) {
    this.#tree = tree;
    this.#keepsWriteTimes = recordTimes !== undefined;
  }

  /**
   * Opens a group. `recordKey` is the key of the group's record, and `current` is that record's value. `limits` applies only to a new group. If
   * updates must keep the write times of all keys, pass the record's write times as `recordTimes`.
   */
  static open(
    current: CurrentValue | undefined,
    recordKey: Uint8Array,
    limits: PageLimits,
    recordTimes?: WriteTimes,
  ): GroupTree {
    const [tree] = current?.trees ?? [];
    if (current?.contentType === groupContentType && tree !== undefined)
      return new GroupTree(tree, recordTimes);
    const emptyTree = tree?.removeRange(0, tree.length) ?? BTree.of([], noPages, limits);
    // An ordinary key may have had the same name as the group. That key's value becomes the group's first entry. If the key had no value
    // and write times are kept, the first entry is a tombstone.
    const firstEntry =
      current === undefined
        ? recordTimes && encodeEntry(recordKey, tombstone, { ...recordTimes.written, actor: '' })
        : encodeEntry(recordKey, current, current.dot, 0, recordTimes);
    return new GroupTree(firstEntry === undefined ? emptyTree : emptyTree.put(firstEntry), recordTimes);
  }

  /** The keys with their expiry times, for counting. The reserved expiry times of hidden entries have always passed. */
  get entries(): BTree {
    return this.#tree;
  }

  /** Number of keys, including expired keys. */
  get length(): number {
    return this.#tree.length;
  }

  /** The value of a key; undefined if it has none. The pages of a large collection are not needed until its contents are read. */
  get(key: Uint8Array, nowMs: number): CurrentValue | undefined {
    const entry = this.#tree.find(key);
    if (entry === undefined || hasExpired(entry, nowMs) || isHidden(entry)) return undefined;
    return new GroupedValue(this.#tree, entry);
  }

  /** Whether the group has a value (even if expired) or a tombstone for this key. If so, any value outside the group is ignored. */
  isInGroup(key: Uint8Array): boolean {
    const entry = this.#tree.find(key);
    return entry !== undefined && !isMigrating(entry);
  }

  /** For each key, whether the group has a tombstone or an expired value. If so, the key has no value, whatever is stored outside. */
  areDeleted(keys: readonly Uint8Array[], nowMs: number): readonly boolean[] {
    // The reserved expiry of a tombstone has always passed.
    return this.#tree
      .findMany(keys)
      .map((entry) => entry !== undefined && !isMigrating(entry) && hasExpired(entry, nowMs));
  }

  getMigrationState(key: Uint8Array): MigrationState {
    const entry = this.#tree.find(key);
    if (entry === undefined) return { isInGroup: false, mayHaveUngroupedCopy: true };
    const { mayHaveUngroupedCopy, dot, times, trees: copiedTrees } = decodeEntry(this.#tree, entry);
    return isMigrating(entry)
      ? { isInGroup: false, mayHaveUngroupedCopy, migrationId: dot, copiedTrees }
      : { isInGroup: true, mayHaveUngroupedCopy, times };
  }

  /** Marks a key as being migrated. `dot` is the id of the migration attempt. */
  markMigrating(key: Uint8Array, dot: Dot): Mutation {
    const marker = encodeEntry(
      key,
      { value: emptyValue, expiresAtMs: migratingExpiryMs },
      dot,
      ungroupedCopyFlag,
    );
    return this.#toMutation(this.#tree.put(marker));
  }

  /** Stores a key that was written outside the group, with its original write times. `current` is undefined if the key has no value. */
  putMigrated(key: Uint8Array, current: CurrentValue | undefined, dot: Dot, times?: WriteTimes): Mutation {
    if (current === undefined && !this.#keepsWriteTimes) return this.#toMutation(this.#tree.edit([{ key }]));
    const entry = encodeEntry(key, current ?? tombstone, current?.dot ?? dot, ungroupedCopyFlag, times);
    return this.#toMutation(this.#tree.put(entry));
  }

  /**
   * Applies a write that hinted handoff delivered late (rules W4 and W5). Does nothing if the key has no entry. `dot` is the record's new
   * version.
   */
  replayLateWrite(key: Uint8Array, lateWrite: Version, dot: Dot): Mutation {
    const { times } = this.getMigrationState(key);
    if (times === undefined) return { kind: 'keep' };
    const written = originalWriteTime(lateWrite.dot);
    const isLatest = compareTimes(written, times.written) > 0;
    const supersedesValue =
      lateWrite.tombstone && compareTimes(written, times.valueWritten ?? times.written) > 0;
    if (!isLatest && !supersedesValue) return { kind: 'keep' };
    const value = lateWrite.tombstone ? undefined : { ...createCurrentValue(lateWrite), dot };
    // A key's write time must never decrease.
    return this.putMigrated(key, value, dot, { written: isLatest ? written : times.written });
  }

  /**
   * Appends a batch of entries to a large collection that is being migrated. Does nothing unless the batch belongs to the current attempt.
   */
  appendCopiedEntries(key: Uint8Array, batch: CopyBatch, limits: PageLimits): Mutation {
    const { migrationId, copiedTrees = [] } = this.getMigrationState(key);
    if (migrationId === undefined || compareDots(migrationId, batch.migrationId) !== 0)
      return { kind: 'keep' };
    const tree = copiedTrees[batch.treeIndex] ?? BTree.of([], noPages, limits);
    // Skip entries that are already present, since another node may be copying the same batch.
    const newEntries = batch.entries.slice(tree.length - batch.start);
    const trees = copiedTrees.slice();
    trees[batch.treeIndex] = tree.insertAt(tree.length, newEntries);
    const content = { value: emptyValue, trees, expiresAtMs: migratingExpiryMs };
    return this.#toMutation(this.#tree.put(encodeEntry(key, content, migrationId, ungroupedCopyFlag)));
  }

  /**
   * Lists up to `limit` keys in order, including expired keys. `after` is either a key (exclusive) or a position (inclusive) at which to
   * start.
   */
  keysAfter(after: Uint8Array | number | undefined, limit: number): readonly ListedKey[] {
    const start = after instanceof Uint8Array ? this.#tree.rank(Uint8Array.of(...after, 0)) : (after ?? 0);
    return this.#tree.slice(start, start + limit);
  }

  /** The keys of a range that have a value. */
  findRange(range: KeyRange, nowMs: number): readonly RangeEntry[] {
    // Hidden entries have reserved expiry times, so they are skipped as expired.
    return this.#tree.findRange(range, Math.max(nowMs, tombstone.expiresAtMs)).map((entry) => ({
      key: entry.key,
      current: new GroupedValue(this.#tree, entry),
      bytes: estimateValueBytes(entry),
    }));
  }

  /** Number of keys that sort before `key`, including expired keys. */
  rankOf(key: Uint8Array): number {
    return this.#tree.rank(key);
  }

  /** Combines changes of distinct keys into one `Mutation` of the group's record. `dot` is the record's new version. */
  applyMutations(
    mutations: readonly KeyMutation[],
    { dot, nowMs, mayHaveUngroupedCopy, absentKeys }: MutationContext,
  ): Mutation {
    const edits: KeyEdit[] = [];
    const isMigrated = mayHaveUngroupedCopy === undefined;
    const expiredMax = mutations.length + replicaLimits.expiredPerUpdate;
    // Remove expired entries only after the migration, because keys that are being migrated also look expired.
    const expired = isMigrated ? this.#tree.findExpired(nowMs, expiredMax) : [];
    let isChanged = false;
    let hasExisted = false;
    for (const { key, mutation } of mutations) {
      if (mutation.kind === 'keep') continue;
      isChanged = true;
      hasExisted ||= mutation.kind !== 'delete' || mutation.hasExisted === true;
      if (isMigrated && mutation.kind === 'delete' && absentKeys?.has(key) === true) continue;
      const flags = mayHaveUngroupedCopy?.(key) === true ? ungroupedCopyFlag : 0;
      edits.push({ key, entry: this.#buildEntry({ key, mutation }, dot, flags) });
    }
    if (!isChanged) return { kind: 'keep' };
    // A delete of a missing key also counts as a change: it must win over an earlier write that is still in flight.
    const recordMutation = this.#toMutation(this.#tree.edit(addRemovals(edits, expired)));
    if (recordMutation.kind === 'delete') return { kind: 'delete', hasExisted };
    return hasExisted || edits.length > 0 ? recordMutation : { ...recordMutation, isNoOp: true };
  }

  /**
   * Removes a limited number of expired entries and tombstones, and sets the record's expiry to the latest expiry of its keys. The first
   * argument is the record's current value.
   */
  removeExpired({ expiresAtMs }: CurrentValue, nowMs: number): Mutation {
    const expired = this.#tree.findExpired(nowMs, replicaLimits.expiredPerUpdate);
    if (expired.length === 0 && expiresAtMs === this.#tree.lastExpiresAtMs) return { kind: 'keep' };
    return this.#toMutation(this.#tree.edit(expired.map(({ key }) => ({ key }))));
  }

  #buildEntry(
    {
      key,
      mutation,
    }: { readonly key: Uint8Array; readonly mutation: Exclude<Mutation, { readonly kind: 'keep' }> },
    dot: Dot,
    flags: number,
  ): Entry | undefined {
    if (mutation.kind === 'delete') {
      const times = mutation.written && { written: mutation.written };
      return this.#keepsWriteTimes ? encodeEntry(key, tombstone, dot, flags, times) : undefined;
    }
    const previousEntry = this.#keepsWriteTimes ? this.#tree.find(key) : undefined;
    return encodeEntry(
      key,
      mutation,
      dot,
      flags,
      previousEntry && computeWriteTimes(decodeEntry(this.#tree, previousEntry), mutation, dot),
    );
  }

  #toMutation(tree: BTree): Extract<Mutation, { readonly kind: 'delete' | 'put-trees' }> {
    if (tree.length === 0) return { kind: 'delete' };
    // The record must not expire while write times are kept, or while a key is being migrated.
    const expiresAtMs =
      this.#keepsWriteTimes || tree.expiresAtMs === migratingExpiryMs ? 0 : tree.lastExpiresAtMs;
    return { kind: 'put-trees', trees: [tree], contentType: groupContentType, expiresAtMs };
  }
}

/** Adds an edit that removes each of `entries`, unless its key is already being edited. */
function addRemovals(edits: readonly KeyEdit[], entries: readonly ListedKey[]): readonly KeyEdit[] {
  if (entries.length === 0) return edits;
  const removals = entries.map(({ key }) => ({ key }));
  return [
    ...new Map([...removals, ...edits].map((edit) => [keyToString(keyBytes(edit.key)), edit])).values(),
  ];
}

/** The write times to store in an entry after a change; undefined if the entry's new dot serves as its write time. */
function computeWriteTimes(
  { dot: previousDot, times }: DecodedEntry,
  { isExpiryOnly, written }: Exclude<Mutation, { readonly kind: 'keep' | 'delete' }>,
  dot: Dot,
): WriteTimes | undefined {
  if (isExpiryOnly === true) return { written: dot, valueWritten: times.valueWritten ?? times.written };
  // A cache protects a value from eviction by writing it again with its existing timestamp. Such a renewal does not count as a client
  // write.
  const isRenewal = written !== undefined && compareTimes(written, originalWriteTime(previousDot)) === 0;
  return isRenewal ? times : undefined;
}

function estimateValueBytes({ value }: Entry): number {
  if (value instanceof Uint8Array) return value.length;
  if (!isOverflow(value)) return 0;
  return value.length > 0 ? value.length : estimateTreeBytes(value.pages);
}

function isHidden(entry: ListedKey): boolean {
  return isMigrating(entry) || entry.expiresAtMs === tombstone.expiresAtMs;
}

function isMigrating({ expiresAtMs }: ListedKey): boolean {
  return expiresAtMs === migratingExpiryMs;
}

function hasExpired({ expiresAtMs }: ListedKey, nowMs: number): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= nowMs;
}

type EntryContent = Pick<CurrentValue, 'value' | 'trees'> & {
  readonly contentType?: string;
  readonly expiresAtMs?: number;
  readonly written?: undefined;
};

/** The dot of an imported value, which encodes its original write time. */
function toImportedDot(written: HlcTime, { wallMs, actor }: Dot): Dot {
  return chooseImportedDot({ ...written, actor }, { stored: undefined, beforeMs: wallMs, actor });
}

function encodeEntry(
  key: Uint8Array,
  mutation: EntryContent | Exclude<Mutation, { readonly kind: 'keep' | 'delete' }>,
  dot: Dot,
  flags = 0,
  times?: WriteTimes,
): Entry {
  const { contentType = '', expiresAtMs = 0, written } = mutation;
  const header = encodeHeader(
    written === undefined ? dot : toImportedDot(written, dot),
    contentType,
    flags,
    times,
  );
  if ('trees' in mutation && mutation.trees !== undefined) {
    const roots = mutation.trees.map(({ root }) => root);
    return { key, value: { kind: 'trees', head: header, roots }, expiresAtMs };
  }
  const content = 'value' in mutation ? mutation.value : emptyValue;
  const value = allocateBytes(header.length + content.length);
  value.set(header);
  value.set(content, header.length);
  return { key, value, expiresAtMs };
}

function encodeHeader(dot: Dot, contentType: string, flags: number, times?: WriteTimes): Uint8Array {
  const { actor } = dot;
  const valueWritten = times?.valueWritten;
  const timesFlags =
    (times === undefined ? 0 : writtenFlag) | (valueWritten === undefined ? 0 : valueWrittenFlag);
  const actorStart = actorOffset(timesFlags);
  const header = new Uint8Array(actorStart + actor.length + contentType.length);
  encodeTime(header, 0, dot);
  header[8] = actor.length;
  header[9] = contentType.length;
  header[10] = flags | timesFlags;
  if (times !== undefined) encodeTime(header, headerBytes, times.written);
  if (valueWritten !== undefined) encodeTime(header, headerBytes + timeBytes, valueWritten);
  writeText(header, actorStart, actor);
  writeText(header, actorStart + actor.length, contentType);
  return header;
}

/** `valueWritten` is stored only together with `written`. */
function actorOffset(flags: number): number {
  if ((flags & writtenFlag) === 0) return headerBytes;
  return headerBytes + ((flags & valueWrittenFlag) === 0 ? timeBytes : 2 * timeBytes);
}

function encodeTime(target: Uint8Array, offset: number, { wallMs, counter }: HlcTime): void {
  writeUint48(target, offset, wallMs);
  writeUint16(target, offset + 6, counter);
}

function decodeTime(source: Uint8Array, offset: number): HlcTime {
  return { wallMs: readUint48(source, offset), counter: readUint16(source, offset + 6) };
}

interface DecodedEntry extends Pick<CurrentValue, 'value' | 'trees' | 'contentType' | 'dot'> {
  readonly mayHaveUngroupedCopy: boolean;
  readonly times: WriteTimes;
}

function decodeEntry(tree: BTree, entry: Entry): DecodedEntry {
  const content = tree.readContent(entry);
  const [bytes, trees] = content instanceof Uint8Array ? [content, undefined] : [content.head, content.trees];
  const [actorBytes = 0, typeBytes = 0, flags = 0] = bytes.subarray(8, headerBytes);
  const actorStart = actorOffset(flags);
  const typeStart = actorStart + actorBytes;
  const { wallMs, counter } = decodeTime(bytes, 0);
  const dot = { wallMs, counter, actor: readText(actorInterner, bytes, actorStart, actorBytes) };
  return {
    dot,
    contentType: readText(contentTypeInterner, bytes, typeStart, typeBytes),
    value: bytes.subarray(typeStart + typeBytes),
    trees,
    mayHaveUngroupedCopy: (flags & ungroupedCopyFlag) !== 0,
    times: {
      written: (flags & writtenFlag) === 0 ? originalWriteTime(dot) : decodeTime(bytes, headerBytes),
      valueWritten: (flags & valueWrittenFlag) === 0 ? undefined : decodeTime(bytes, headerBytes + timeBytes),
    },
  };
}

/** The value of a key, decoded on first use. */
class GroupedValue implements CurrentValue {
  readonly expiresAtMs: number;
  readonly #tree: BTree;
  readonly #entry: Entry;
  #decoded: DecodedEntry | undefined;

  constructor(tree: BTree, entry: Entry) {
    this.#tree = tree;
    this.#entry = entry;
    this.expiresAtMs = entry.expiresAtMs;
  }

  get #content(): DecodedEntry {
    return (this.#decoded ??= decodeEntry(this.#tree, this.#entry));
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
