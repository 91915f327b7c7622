/** Reads the keys and values of a key group. It needs no running node, so it also works on a backup. */

import { StoreError } from '../../core/errors.ts';
import { compareTimes } from '../../core/clock/hybrid-logical-clock.ts';
import { pageLimits } from '../../core/btree/btree.ts';
import type { Dot } from '../../core/record/dot.ts';
import { lastWriteTime } from '../../core/record/history.ts';
import { withWriteTime } from '../../core/record/imported-dot.ts';
import type { StoredRecord, Version } from '../../core/record/record.ts';
import { toCurrentValue } from '../consensus/key-state.ts';
import { withPages, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { GroupTree } from './group-tree.ts';

export interface KeyContent {
  readonly key: Uint8Array;
  readonly version: Pick<Version, 'tombstone' | 'contentType' | 'expiresAtMs' | 'value'>;
  /** See `toOriginalVersion`. */
  readonly originalVersion: Dot;
  /** The B+tree pages of the value, if it is a large collection. */
  readonly pages: TreePages | undefined;
}

/** Whether the group in `record` has a newer value or tombstone for a key than `ungroupedRecord`, the key's standalone record. */
export async function groupHasNewerVersion(
  record: StoredRecord,
  pages: TreePages,
  ungroupedRecord: StoredRecord,
): Promise<boolean> {
  const lookup = await withPages(
    pages,
    () => openGroupTree(record, pages).getMigrationState(ungroupedRecord.key).times,
  );
  return (
    lookup?.result !== undefined && compareTimes(lookup.result.written, lastWriteTime(ungroupedRecord)) > 0
  );
}

/**
 * Whether `lateWrite` would take effect if it were replayed on the group in `record`. `lateWrite` is a non-consensus write that was made before its
 * key joined the group.
 */
export async function wouldApplyLateWrite(
  record: StoredRecord,
  pages: TreePages,
  lateWrite: StoredRecord,
): Promise<boolean> {
  const { key, version } = lateWrite;
  const lookup = await withPages(pages, () =>
    openGroupTree(record, pages).replayLateWrite(key, version, version.dot),
  );
  return lookup !== undefined && lookup.result.kind !== 'keep';
}

function openGroupTree(record: StoredRecord, pages: TreePages): GroupTree {
  return GroupTree.open(toCurrentValue(record, 0, pages), record.key, pageLimits);
}

/** Lists all keys, including expired keys. Throws `RECORD_CORRUPT` if a page of the group can't be found. */
export async function* listGroupKeys(record: StoredRecord, pages: TreePages): AsyncGenerator<KeyContent> {
  for (let afterKey: Uint8Array | undefined; ;) {
    const lookup = await withPages(pages, () => {
      const tree = openGroupTree(record, pages);
      const listedKeys = tree.keysAfter(afterKey, replicaLimits.groupsPerBatch);
      const contents = listedKeys.flatMap(({ key }): KeyContent[] => {
        const current = tree.get(key, 0);
        if (current === undefined) return [];
        const { dot, contentType, expiresAtMs, value, trees } = current;
        const version = { contentType, expiresAtMs, value, tombstone: false };
        const { times } = tree.getMigrationState(key);
        const originalVersion = times === undefined ? dot : withWriteTime(dot, times.written);
        return [{ key, version, originalVersion, pages: trees && pages.within(trees) }];
      });
      return { contents, lastKey: listedKeys.at(-1)?.key };
    });
    if (lookup === undefined) throw new StoreError('RECORD_CORRUPT', 'a page of this key group is missing');
    const { contents, lastKey } = lookup.result;
    yield* contents;
    if (lastKey === undefined) return;
    afterKey = lastKey;
  }
}
