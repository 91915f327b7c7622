/**
 * Merges records of keys that keep siblings. The siblings of an incoming record are joined with those of the stored
 * record. The result is stored as an ordinary record with a later version id.
 *
 * If a key is no longer configured to keep siblings, incoming siblings are still joined with stored siblings, since the replicas may not
 * have seen each other's writes. But if either record of such a key is a plain version (one without siblings), the later dot wins.
 * The dot of an expiry update says nothing about the age of its value, so such a record is always joined.
 *
 * A join must first read the stored record, which is asynchronous. Merges of the same key are therefore serialised. Otherwise two merges
 * could read the same stored record, and one result would be lost.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { errorCodeOf, StoreError } from '../../core/errors.ts';
import { compareDots } from '../../core/record/dot.ts';
import { keyToString } from '../../core/record/key-bytes.ts';
import { compareVersions } from '../../core/record/merge.ts';
import { possibleRecords } from '../../core/record/write-intent.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { siblingsCountMax } from '../../core/siblings/sibling-codec.ts';
import {
  deriveJoinedDot,
  hasExactState,
  hasSiblings,
  joinedActor,
  nextJoinedDot,
  encodeSiblingRecord,
  holdsValueOf,
  readSiblings,
  readSiblingsForJoin,
  mayHaveExpiryUpdateDot,
} from '../../core/siblings/sibling-record.ts';
import { pruneContext, joinStates, type SiblingState } from '../../core/siblings/sibling-state.ts';
import type { TombstoneFloors } from '../floor/tombstone-floors.ts';
import type { KeySpace } from '../index/log-index.ts';
import { storageLimits } from '../storage-limits.ts';
import type { LogReader } from '../read/log-reader.ts';
import { countsTowardQuorum, type MergePath, type MergeResult } from '../store.ts';
import type { Appender } from './appender.ts';
import { checkValueNotPurged, chooseVersionToAppend } from './expiry-merger.ts';
import { checkJoinedHint, mergePlainHint } from './hint-merge.ts';

export interface SiblingMergerOptions {
  readonly appender: Appender;
  readonly reader: LogReader;
  readonly floors: TombstoneFloors;
  readonly checksum: Checksum;
  readonly siblingKeys: SiblingKeys;
  readonly recordBytesMax: number;
}

export class SiblingMerger {
  readonly #options: SiblingMergerOptions;
  /** The most recently queued merge of each key that has merges in progress. */
  readonly #lastMergeByKey = new Map<string, Promise<unknown>>();

  constructor(options: SiblingMergerOptions) {
    this.#options = options;
  }

  async merge(space: KeySpace, record: StoredRecord, path: MergePath): Promise<MergeResult> {
    const queueKey = `${space.name} ${keyToString(record)}`;
    const previous = this.#lastMergeByKey.get(queueKey) ?? Promise.resolve();
    const merge = (): Promise<MergeResult> =>
      space.isReplicaSpace ? this.#mergeReplicaRecord(space, record, path) : this.#mergeHint(space, record);
    const result = previous.then(merge, merge);
    this.#lastMergeByKey.set(queueKey, result);
    try {
      return await result;
    } finally {
      if (this.#lastMergeByKey.get(queueKey) === result) this.#lastMergeByKey.delete(queueKey);
    }
  }

  async #mergeReplicaRecord(space: KeySpace, record: StoredRecord, path: MergePath): Promise<MergeResult> {
    const { floors, checksum, appender, siblingKeys } = this.#options;
    const existing = await this.#readStored(space, record, path);
    const keepsSiblings = siblingKeys.has(record);
    const hasNoStoredSiblings = existing === undefined || !hasSiblings(existing);
    const floorMs = floors.tokenFloor(record.token);
    if (record.writeTimes !== undefined && (existing === undefined || !holdsValueOf(existing, record)))
      checkValueNotPurged(record, path, floors);
    // If neither record has siblings, the newest version wins as usual.
    if (hasNoStoredSiblings && !hasSiblings(record)) {
      const version = existing
        ? chooseVersionToAppend(record, existing, { path, floorMs, checksum })
        : record;
      return await appender.merge(space, version, path);
    }
    if (hasNoStoredSiblings && !keepsSiblings && !involvesExpiryUpdate(record, existing))
      return await appender.merge(space, this.#withJoinedDot(record), path);
    const lwwCutoffMs = siblingKeys.lwwCutoffMs(record);
    const isBelowFloor = existing !== undefined && existing.wallMs <= floorMs;
    // If this node may have lost writes in the partition, a stored record at or below the floor may hold siblings that were deleted and
    // purged elsewhere. Ignore that record: the other replicas resend all valid siblings from below the floor.
    const isOutdated = isBelowFloor && !floors.isAuthoritative(partitionOf(record.token, floors.partitions));
    const stored = isOutdated ? undefined : existing;
    // A stub (core/record/expired-stub.ts) lists no siblings, but it is the same version as its original, not a deletion of them.
    if (existing !== undefined && compareVersions(record.version, existing.version) === 0)
      return { changed: false, stored: existing.version };
    const incoming = stored === undefined ? readSiblings(record) : readSiblingsForJoin(record, stored);
    // A record with write times may have a later dot than its state implies. The result must be later still, or its sender would never fetch it.
    const mustOutrank =
      record.writeTimes !== undefined && existing !== undefined && compareDots(record, existing) > 0;
    if (
      stored !== undefined &&
      !mustOutrank &&
      hasExactState(stored, joinStates(readSiblings(stored), incoming, lwwCutoffMs))
    ) {
      // Replicas that joined the same writes in a different order may have given the result different dots. All adopt the latest dot.
      const isLater = record.actor === joinedActor && compareVersions(record.version, stored.version) > 0;
      if (isLater && hasExactState(record, readSiblings(stored))) return await appender.merge(space, record);
      return { changed: false, stored: stored.version };
    }
    if (floors.admit(record, existing !== undefined, path) === 'purged') {
      return { changed: false, stored: record.version };
    }
    const pruneUpToMs = isBelowFloor ? floorMs : 0;
    const state =
      stored === undefined
        ? incoming
        : joinWithStored(readSiblingsForJoin(stored, record), incoming, { pruneUpToMs, lwwCutoffMs });
    if (hasTreeSibling(state, [existing, record])) {
      if (path === 'write') throw treeSiblingError();
      return await appender.merge(space, this.#withJoinedDot(record), path);
    }
    // Encoding a stub's state anew would give a tombstone, whose fingerprint differs from that of the version on the other replicas.
    const isStubLatest = record.isStub && (existing === undefined || compareDots(record, existing) > 0);
    // A joined record keeps its dot too. Below the floor, a version that differs from that of the other replicas is dropped as a stray.
    const dot = deriveJoinedDot(state, (mustOutrank ? record : existing)?.version.dot);
    const joined =
      (isStubLatest || compareDots(record, dot) > 0) && hasExactState(record, state)
        ? record
        : encodeSiblingRecord(record, state, dot, checksum);
    if (path === 'write') this.#checkLimits(joined, state.siblings.length, existing);
    return await appender.merge(space, joined, keepsSiblings && path !== 'hand-back' ? 'handoff' : path);
  }

  /**
   * Merges a hint. A joined hint keeps the timestamp of its first write, so that the floor can't advance past that write. A join increments
   * only the counter in the hint's dot.
   */
  async #mergeHint(space: KeySpace, record: StoredRecord): Promise<MergeResult> {
    const { checksum, appender, siblingKeys } = this.#options;
    const stored = await this.#readStored(space, record, 'handoff');
    const hasNoStoredSiblings = stored === undefined || !hasSiblings(stored);
    if (hasNoStoredSiblings && !hasSiblings(record))
      return await appender.merge(space, mergePlainHint(stored, record, checksum));
    if (
      stored === undefined ||
      (hasNoStoredSiblings && !siblingKeys.has(record) && !involvesExpiryUpdate(record, stored))
    ) {
      return await appender.merge(space, this.#withJoinedDot(record));
    }
    const state = joinStates(
      readSiblingsForJoin(stored, record),
      readSiblingsForJoin(record, stored),
      siblingKeys.lwwCutoffMs(record),
    );
    if (hasExactState(stored, state)) return { changed: false, stored: stored.version };
    if (hasTreeSibling(state, [stored, record]))
      return await appender.merge(space, this.#withJoinedDot(record));
    checkJoinedHint(stored, record, state);
    return await appender.merge(space, encodeSiblingRecord(record, state, nextJoinedDot(stored), checksum));
  }

  /** Gives a record with siblings the dot of a join result: the same timestamp and counter, with `joinedActor` as the writer. */
  #withJoinedDot(record: StoredRecord): StoredRecord {
    if (!hasSiblings(record) || record.actor === joinedActor) return record;
    const dot = { wallMs: record.wallMs, counter: record.counter, actor: joinedActor };
    return encodeSiblingRecord(record, readSiblings(record), dot, this.#options.checksum);
  }

  /**
   * Reads the stored record of a key. A corrupt record can't be joined, so a client's write fails. For a repair, the corrupt record is
   * treated as absent and is replaced.
   */
  async #readStored(
    space: KeySpace,
    { key, token }: StoredRecord,
    path: MergePath,
  ): Promise<StoredRecord | undefined> {
    try {
      return await this.#options.reader.get(space, key, token);
    } catch (error) {
      if (!countsTowardQuorum(path) && errorCodeOf(error) === 'RECORD_CORRUPT') return undefined;
      throw error;
    }
  }

  /**
   * Rejects a client's write if the key's siblings would exceed the count or size limit. These limits leave headroom for siblings that
   * other replicas have accepted concurrently.
   */
  #checkLimits(joined: StoredRecord, siblingCount: number, stored: StoredRecord | undefined): void {
    const { siblingWritersMax } = storageLimits;
    const countMax = Math.floor(siblingsCountMax / siblingWritersMax);
    const bytesMax = Math.floor(this.#options.recordBytesMax / siblingWritersMax);
    const isTooLarge = joined.length > bytesMax && joined.length > (stored?.length ?? 0);
    if (!isTooLarge && siblingCount <= countMax) return;
    throw new StoreError(
      'LIMIT_EXCEEDED',
      `this key would have ${siblingCount} siblings totalling ${joined.length} bytes, but the limits are ${countMax} siblings and ` +
        `${bytesMax} bytes: read the siblings, and write one value with the context of that read`,
    );
  }
}

function involvesExpiryUpdate(record: StoredRecord, stored: StoredRecord | undefined): boolean {
  return mayHaveExpiryUpdateDot(record) || (stored !== undefined && mayHaveExpiryUpdateDot(stored));
}

/**
 * Whether a sibling would be the root of a B+tree. That is not allowed, because a tree's pages are kept only if its root is stored as a
 * record of its own.
 */
function hasTreeSibling({ siblings }: SiblingState, records: readonly (StoredRecord | undefined)[]): boolean {
  const candidates = records.flatMap((record) => (record === undefined ? [] : possibleRecords(record)));
  const trees = candidates.filter(({ isTree }) => isTree);
  return trees.some((tree) => siblings.some(({ dot }) => compareDots(dot, tree) === 0));
}

function treeSiblingError(): StoreError {
  return new StoreError(
    'LIMIT_EXCEEDED',
    'this key holds a large collection that was written before siblings were enabled, and a large collection cannot have siblings. ' +
      'To replace the collection, send its ETag as X-Causal-Context',
  );
}

/**
 * Joins an incoming record with the stored record. If the stored record is at or below the floor, no older versions can arrive. The
 * result's causal context can then omit versions that have already been replaced, even if the client's context lists those versions.
 */
function joinWithStored(
  stored: SiblingState,
  incoming: SiblingState,
  { pruneUpToMs, lwwCutoffMs }: { readonly pruneUpToMs: number; readonly lwwCutoffMs: number },
): SiblingState {
  const joinedState = joinStates(stored, incoming, lwwCutoffMs);
  const versions = [...stored.siblings, ...incoming.siblings];
  return pruneUpToMs === 0
    ? joinedState
    : pruneContext(joinedState, { tombstoneFloorMs: pruneUpToMs, versions });
}
