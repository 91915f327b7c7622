/**
 * Tracks the value of a key while a Paxos round applies its batch of updates. Each update sees the result of the previous one. Rule ids
 * refer to docs/internals/consensus.md.
 */

import { StoreError } from '../../core/errors.ts';
import { NewPages, encodeVersionId, type NewPage } from '../../core/btree/page-id.ts';
import type { BTree } from '../../core/btree/btree.ts';
import { formatTreeName } from '../../core/btree/tree-name.ts';
import { encodeTreeValue } from '../../core/btree/tree-value.ts';
import { featureLevels } from '../../core/cluster/cluster-level.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { copyNextHistory } from '../../core/record/copied-history.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { RunPage } from '../../core/record/entry-run.ts';
import { isExpiredBy } from '../../core/record/expired-stub.ts';
import { compareWriteTimes } from '../../core/record/imported-dot.ts';
import {
  ancestorsMax,
  nextHistory,
  hasSameValueAs,
  extendedAncestorsMax,
  lastModifiedTime,
  lastWriteTime,
  type History,
  type Proposal,
} from '../../core/record/history.ts';
import { keyView, type TokenKey } from '../../core/record/key-bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { encodeRecord, readsAsDeleted, type StoredRecord } from '../../core/record/record.ts';
import type { VersionFields } from '../../core/record/record-fields.ts';
import { unknownDirectCommit, type TaggedFields, type Takeover } from '../../core/record/tagged-fields.ts';
import type { Token } from '../../core/ring/token.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import {
  createCurrentValue,
  type Mutation,
  type CurrentValue,
  type RecordTimes,
} from '../requests/api/update-request.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import type { PrepareResult } from './paxos-phases.ts';

type VersionContent = Pick<VersionFields, 'value' | 'contentType' | 'expiresAtMs' | 'tombstone' | 'isTree'>;

type TransactionTags = Pick<TaggedFields, 'lastTransaction' | 'lastDirectCommit'>;

type TreePage = NewPage & Pick<RunPage, 'tree'>;

/** The settings needed to encode a record: the checksum function, the partitioner and the cluster's compatibility level. */
export interface RecordFormat {
  readonly checksum: Checksum;
  readonly partitioner: Partitioner;
  readonly placement: { readonly level: number };
}

const noBytes = new Uint8Array(0);
const neverModified: HlcTime = { wallMs: 0, counter: 0 };
const noPages: readonly never[] = [];

/** The part of a record that clients see; undefined for a deleted or expired value. */
export function toCurrentValue(
  record: StoredRecord | undefined,
  nowMs: number,
  pages?: TreePages,
): CurrentValue | undefined {
  if (record === undefined || readsAsDeleted(record, nowMs)) return undefined;
  const { value, contentType, expiresAtMs, dot } = record.version;
  return {
    value,
    trees: pages?.trees,
    contentType,
    expiresAtMs,
    dot,
    isVersion: (versionId) => hasSameValueAs(record, versionId),
    isImportedFrom: (version) => {
      const time = record.history?.written;
      return compareWriteTimes(time === undefined ? dot : { ...time, actor: '' }, version) === 0;
    },
  };
}

/** A placeholder for a value that too few replicas can read. Any access throws `RECORD_CORRUPT`. */
class UnreadableValue implements CurrentValue {
  readonly isUnreadable = true;
  get value(): never {
    throw createUnreadableError();
  }
  get contentType(): never {
    throw createUnreadableError();
  }
  get expiresAtMs(): never {
    throw createUnreadableError();
  }
  get dot(): never {
    throw createUnreadableError();
  }
  isVersion(): never {
    throw createUnreadableError();
  }
}

/** The error for an update that depends on an unreadable value. */
export function createUnreadableError(): StoreError {
  return new StoreError(
    'RECORD_CORRUPT',
    'too few replicas can read the value of the key, so it cannot be updated. ' +
      'If this persists, overwrite or delete the key',
  );
}

export class KeyState {
  readonly prepareResult: PrepareResult;
  /** Whether an applied update reads or writes the key. If so, the round must write a new version of the key. */
  isUsed = false;
  /** See `Proposal.isContended`. */
  isContended = false;
  readonly #base: StoredRecord | undefined;
  /** True if too few replicas can read the value, and no update has replaced it yet. */
  #isUnreadable: boolean;
  #current: CurrentValue | undefined;
  /** The value that the last update wrote. It becomes `#current` only if a later update reads it. */
  #lastPut: Omit<CurrentValue, 'isVersion'> | undefined;
  /** The id of the key's current version, which may be a tombstone. */
  #dot: Dot | undefined;
  /** The id of the version that created the key's B+tree; undefined if the value is not a tree. */
  #treeCreatedBy: Uint8Array | undefined;
  /** Whether the base expired so long ago that a rewrite stores a tombstone in its place. */
  readonly #isPastExpiryHorizon: boolean;
  #isChanged = false;
  /** Whether any update has done more than delete missing keys. */
  #isModified = false;
  /** The value's original write time, if the last update was an import. */
  #originalWriteTime: HlcTime | undefined;
  /** The time at which the value was written, if the last update changed only its expiry (W5). */
  #valueWriteTime: HlcTime | undefined;
  /** Set if the updates leave a value that was adopted from a former home region. That implies one of the two times above. */
  #takeover: Takeover | undefined;

  /** `pages` holds the pages of `prepareResult.newest`, if its value is a B+tree. `horizonMs` is the expiry horizon. */
  constructor(prepareResult: PrepareResult, nowMs: number, pages?: TreePages, horizonMs = 0) {
    const { newest, isUnreadable = false } = prepareResult;
    this.prepareResult = prepareResult;
    this.#treeCreatedBy = isUnreadable ? undefined : pages?.value.createdBy;
    this.#base = isUnreadable ? undefined : newest;
    this.#isUnreadable = isUnreadable;
    this.#current = isUnreadable ? new UnreadableValue() : toCurrentValue(newest, nowMs, pages);
    this.#dot = this.#base?.version.dot;
    this.#isPastExpiryHorizon = newest !== undefined && (newest.isStub || isExpiredBy(newest, horizonMs));
  }

  /** The current value; undefined if the key has none. */
  get current(): CurrentValue | undefined {
    return (this.#current ??= this.#lastPut && createCurrentValue(this.#lastPut, this.#lastPut.trees));
  }

  get isChanged(): boolean {
    return this.#isChanged;
  }

  get isUnreadable(): boolean {
    return this.#isUnreadable;
  }

  get dot(): Dot | undefined {
    return this.#dot;
  }

  /**
   * The time at which a client last wrote or deleted the key. For an absent key, this is the cache's eviction cutoff, since any write up to
   * the cutoff may have been evicted.
   */
  get #lastWriteTime(): HlcTime {
    if (this.#isChanged && this.#dot !== undefined) return this.#originalWriteTime ?? this.#dot;
    return this.#base === undefined
      ? { wallMs: this.prepareResult.cutoffMs ?? 0, counter: 0 }
      : lastWriteTime(this.#base);
  }

  get #lastModifiedTime(): HlcTime {
    if (this.#isModified) return this.#lastWriteTime;
    return this.#base === undefined ? neverModified : lastModifiedTime(this.#base);
  }

  get writeTimes(): RecordTimes {
    const valueWritten = this.#isChanged ? this.#valueWriteTime : this.#base?.history?.valueWritten;
    return { written: this.#lastWriteTime, valueWritten, modified: this.#lastModifiedTime };
  }

  /** Whether `mutation` restores a version older than the last write of the key. Such a change must have no effect. */
  supersedes(mutation: Mutation): boolean {
    if (mutation.kind === 'keep' || mutation.written === undefined || this.#dot === undefined) return false;
    return compareTimes(this.#lastWriteTime, mutation.written) > 0;
  }

  apply(mutation: Mutation, dot: Dot): void {
    if (mutation.kind === 'keep') return;
    const isExpiryOnly = mutation.kind !== 'delete' && mutation.isExpiryOnly === true;
    const valueWriteTime =
      isExpiryOnly && !this.#isChanged ? this.#base?.history?.valueWritten : this.#valueWriteTime;
    this.#valueWriteTime = isExpiryOnly ? (valueWriteTime ?? this.#lastWriteTime) : undefined;
    if (!isExpiryOnly) this.#takeover = mutation.takeover;
    else if (!this.#isChanged) this.#takeover = this.#base?.history?.takeover;
    this.#isChanged = true;
    this.#isModified ||= this.#hasEffect(mutation);
    this.#isUnreadable = false;
    this.#dot = dot;
    const { written: writeTime } = mutation;
    this.#originalWriteTime =
      writeTime !== undefined && compareTimes(writeTime, dot) < 0 ? writeTime : undefined;
    if (mutation.kind === 'delete') {
      this.#current = this.#lastPut = undefined;
      return;
    }
    const { contentType = '', expiresAtMs = 0 } = mutation;
    const value = mutation.kind === 'put' ? mutation.value : noBytes;
    const trees = mutation.kind === 'put' ? undefined : mutation.trees;
    if (mutation.kind === 'put-trees') this.#treeCreatedBy = mutation.createdBy ?? this.#treeCreatedBy;
    this.#current = undefined;
    this.#lastPut = { value, trees, contentType, expiresAtMs, dot };
  }

  /** Encodes the next version as a record, and returns it with its new pages. It inherits the tags that `tags` leaves undefined. */
  encode(
    key: TokenKey,
    dot: Dot,
    format: RecordFormat,
    tags?: TransactionTags,
  ): { readonly record: StoredRecord; readonly pages: readonly RunPage[] } {
    const { content, pages } = this.buildContent(key.token, dot);
    const ancestorCountMax = content.isTree === true ? extendedAncestorsMax : ancestorsMax;
    const allowsLongHistory = content.isTree !== true;
    const historyLimit = allowsLongHistory ? { dot, isContended: this.isContended } : ancestorCountMax;
    const keepsModifiedTime =
      this.#isChanged && !this.#isModified && format.placement.level >= featureLevels.modifiedTimes;
    const hasLostTag =
      this.prepareResult.isUnreadable === true && format.placement.level >= featureLevels.directCommits;
    const newTags = hasLostTag ? { ...tags, lastDirectCommit: unknownDirectCommit } : tags;
    const history = keepsModifiedTime
      ? { ...this.#buildHistory(historyLimit, newTags), modified: this.#lastModifiedTime }
      : (this.#copyHistory(historyLimit, newTags) ?? this.#buildHistory(historyLimit, newTags));
    const { value = noBytes, contentType = '', expiresAtMs = 0, tombstone = false, isTree = false } = content;
    const fields = { key: keyView(key), dot, history, value, contentType, expiresAtMs, tombstone, isTree };
    const record = encodeRecord(fields, format.checksum, key.token);
    return { record, pages: pages.length === 0 ? noPages : encodePages(pages, dot, format) };
  }

  /** False if `mutation` only deletes a missing key. */
  #hasEffect(mutation: Exclude<Mutation, { readonly kind: 'keep' }>): boolean {
    if (mutation.kind !== 'delete') return mutation.kind === 'put' || mutation.isNoOp !== true;
    return mutation.hasExisted === true || (this.#lastPut ?? this.#current) !== undefined;
  }

  /** The shortcut for an update that sets no tagged field. */
  #copyHistory(historyLimit: number | Proposal, tags: TransactionTags | undefined): History | undefined {
    const isUntagged =
      this.#isChanged && (this.#originalWriteTime ?? this.#valueWriteTime ?? tags) === undefined;
    return isUntagged && this.#base !== undefined ? copyNextHistory(this.#base, historyLimit) : undefined;
  }

  #buildHistory(historyLimit: number | Proposal, tags: TransactionTags | undefined): History {
    const base = this.prepareResult.isUnreadable === true ? 'unreadable' : this.#base;
    const inherited = nextHistory(base, !this.#isChanged, historyLimit);
    const { lastTransaction = inherited.lastTransaction, lastDirectCommit = inherited.lastDirectCommit } =
      tags ?? inherited;
    const history = tags === undefined ? inherited : { ...inherited, lastTransaction, lastDirectCommit };
    // A round that leaves an absent key unchanged still stores a tombstone. That tombstone must not count as a client's delete (C3).
    if (!this.#isChanged) return base === undefined ? { ...history, written: this.#lastWriteTime } : history;
    const [writeTime, valueWriteTime] = [this.#originalWriteTime, this.#valueWriteTime];
    if (writeTime === undefined && valueWriteTime === undefined) return history;
    return { ...history, written: writeTime, valueWritten: valueWriteTime, takeover: this.#takeover };
  }

  /**
   * Returns the next version's content and new pages; `dot` is its version id. If no update changed the key, the content is copied from
   * `prepareResult.newest`.
   */
  buildContent(
    token: Token,
    dot: Dot,
  ): { readonly content: VersionContent; readonly pages: readonly TreePage[] } {
    if (!this.isChanged && this.#base !== undefined) {
      const { value, contentType, expiresAtMs, tombstone, isTree } = this.#base.version;
      if (tombstone || this.#isPastExpiryHorizon) return { content: { tombstone: true }, pages: noPages };
      return { content: { value, contentType, expiresAtMs, isTree }, pages: noPages };
    }
    const current = this.#lastPut ?? this.#current;
    if (current === undefined) return { content: { tombstone: true }, pages: noPages };
    const { value, trees, contentType, expiresAtMs } = current;
    if (trees === undefined) return { content: { value, contentType, expiresAtMs }, pages: noPages };
    return this.#writeTrees(trees, current, token, dot);
  }

  #writeTrees(
    trees: readonly BTree[],
    { contentType, expiresAtMs }: Pick<CurrentValue, 'contentType' | 'expiresAtMs'>,
    token: Token,
    dot: Dot,
  ): ReturnType<KeyState['buildContent']> {
    const createdBy = this.#treeCreatedBy ?? encodeVersionId(dot);
    const newPages = new NewPages(dot);
    const roots = trees.map((tree) => tree.write(newPages));
    const tree = formatTreeName(token, createdBy);
    return {
      content: { value: encodeTreeValue(createdBy, roots), contentType, expiresAtMs, isTree: true },
      pages: newPages.pages.map((page) => ({ ...page, tree })),
    };
  }
}

function encodePages(
  pages: readonly TreePage[],
  dot: Dot,
  { checksum, partitioner }: RecordFormat,
): readonly RunPage[] {
  return pages.map(({ tree, id, bytes }) => ({
    tree,
    record: encodeRecord({ key: id, dot, value: bytes }, checksum, partitioner),
  }));
}
