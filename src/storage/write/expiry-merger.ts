/**
 * Merges records of active-active keys whose order depends on more than their dots: expiry updates (core/record/expiry-update.ts), the
 * writes that meet one, and hinted writes from before the key became active-active (core/consensus/order-after-rewrite.ts).
 *
 * Such a merge reads the stored record, which is asynchronous, while ordinary writes of the key continue. So it starts again if the key has
 * changed during the read.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { orderAfterRewrite } from '../../core/consensus/order-after-rewrite.ts';
import { errorCodeOf, StoreError } from '../../core/errors.ts';
import { compareDots, noDot, type Dot } from '../../core/record/dot.ts';
import {
  applyEvictionCutoff,
  mayRevivePurgedValue,
  mergeByWriteTimes,
} from '../../core/record/expiry-update.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { hasSiblings, mayHaveExpiryUpdateDot } from '../../core/siblings/sibling-record.ts';
import type { TombstoneFloors } from '../floor/tombstone-floors.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import type { LogReader } from '../read/log-reader.ts';
import { countsTowardQuorum, type MergePath, type MergeResult } from '../store.ts';
import type { Appender } from './appender.ts';
import { mergePlainHint } from './hint-merge.ts';

export interface ExpiryMergerOptions {
  readonly appender: Appender;
  readonly index: Pick<LogIndex, 'cutoffs'>;
  readonly reader: LogReader;
  readonly floors: TombstoneFloors;
  readonly checksum: Checksum;
  /** Joins a record with the siblings that its key still holds from a time when it kept siblings. */
  readonly joinSiblings: (space: KeySpace, record: StoredRecord, path: MergePath) => Promise<MergeResult>;
}

export class ExpiryMerger {
  readonly #options: ExpiryMergerOptions;

  constructor(options: ExpiryMergerOptions) {
    this.#options = options;
  }

  async merge(space: KeySpace, record: StoredRecord, path: MergePath): Promise<MergeResult> {
    const { appender, floors, checksum, joinSiblings } = this.#options;
    const newestDot = (): Dot => appender.newestVersion(space, record)?.dot ?? noDot;
    for (;;) {
      const dot = newestDot();
      const stored =
        dot === noDot
          ? undefined
          : (appender.stagedRecord(record, space) ?? (await this.#read(space, record, path)));
      if (compareDots(newestDot(), dot) !== 0) continue;
      if (stored === 'unreadable') return await appender.merge(space, record, path);
      if (stored !== undefined && hasSiblings(stored)) {
        const shouldJoin = [stored, record].some(mayHaveExpiryUpdateDot);
        return await (shouldJoin ? joinSiblings(space, record, path) : appender.merge(space, record, path));
      }
      if (!space.isReplicaSpace) return await appender.merge(space, mergePlainHint(stored, record, checksum));
      const version = stored
        ? chooseVersionToAppend(record, stored, { path, floorMs: floors.tokenFloor(record.token), checksum })
        : this.#admitToAbsentKey(record, path);
      return await appender.merge(space, version, path);
    }
  }

  /**
   * Whether `record` can be appended like an ordinary write, provided that this happens synchronously. That is the usual case: it follows
   * the stored version both by its dot and by its write times.
   */
  followsStored(space: KeySpace, record: StoredRecord): boolean {
    const { appender, reader, checksum } = this.#options;
    if (appender.newestVersion(space, record) === undefined) return false;
    const stored = appender.stagedRecord(record, space) ?? reader.peek(space, record.key, record.token);
    if (stored === undefined || hasSiblings(stored)) return false;
    return mergeByWriteTimes(stored, record, checksum) === record;
  }

  #admitToAbsentKey(record: StoredRecord, path: MergePath): StoredRecord {
    const { index, floors, checksum } = this.#options;
    checkValueNotPurged(record, path, floors);
    if (!floors.isAuthoritative(partitionOf(record.token, floors.partitions))) return record;
    return applyEvictionCutoff(record, index.cutoffs.cutoffFor(record), checksum);
  }

  /** A corrupt record can't be compared, so a client's write fails. A repair falls back to the order of the dots. */
  async #read(
    space: KeySpace,
    { key, token }: StoredRecord,
    path: MergePath,
  ): Promise<StoredRecord | 'unreadable' | undefined> {
    try {
      return await this.#options.reader.get(space, key, token);
    } catch (error) {
      if (!countsTowardQuorum(path) && errorCodeOf(error) === 'RECORD_CORRUPT') return 'unreadable';
      throw error;
    }
  }
}

/**
 * Throws `STALE_VERSION` for a new or hinted expiry update whose value may have been deleted and purged. Call it if the replica lacks that
 * value. If the value is alive, and this replica has merely missed it, other replicas store the update and pass it on.
 */
export function checkValueNotPurged(record: StoredRecord, path: MergePath, floors: TombstoneFloors): void {
  if (!floors.isAuthoritative(partitionOf(record.token, floors.partitions))) return;
  if (
    (path === 'write' || path === 'replay') &&
    mayRevivePurgedValue(record, floors.tokenFloor(record.token))
  )
    throw new StoreError(
      'STALE_VERSION',
      'the expiry was not changed, because the value has probably been deleted. Read the key, and repeat the command if the key still exists',
    );
}

/** Returns the version to append for a record without siblings: the record itself, or the winner under a dot that beats both. */
export function chooseVersionToAppend(
  record: StoredRecord,
  stored: StoredRecord,
  options: { readonly path: MergePath; readonly floorMs: number; readonly checksum: Checksum },
): StoredRecord {
  if (options.path === 'replay' && stored.isConsensus && record.writeTimes === undefined)
    return orderAfterRewrite(record, stored, options);
  const merged = mergeByWriteTimes(stored, record, options.checksum);
  return merged === stored ? record : merged;
}
