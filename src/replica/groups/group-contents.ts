/** Reads the keys and values of a key group from a record outside of a running node, such as a record in a backup. */

import { StoreError } from '../../core/errors.ts';
import { pageLimits } from '../../core/pages/page-tree.ts';
import type { StoredRecord, Version } from '../../core/record/record.ts';
import { heldValueOf } from '../consensus/key-state.ts';
import { withPages, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../replica-limits.ts';
import { GroupTree, groupType } from './group-tree.ts';

export interface KeyContent {
  readonly key: Uint8Array;
  readonly version: Pick<Version, 'dot' | 'tombstone' | 'contentType' | 'expiresAtMs' | 'value'>;
  /** The pages of a large collection. */
  readonly pages: TreePages | undefined;
}

/** Whether a record holds the keys of a group. */
export function holdsGroup(record: StoredRecord): boolean {
  return record.hasContentType(groupType);
}

/** Lists all keys, expired ones included. Throws `RECORD_CORRUPT` if a page is missing everywhere. */
export async function* keysOfGroup(record: StoredRecord, pages: TreePages): AsyncGenerator<KeyContent> {
  for (let after: Uint8Array | undefined; ;) {
    const read = await withPages(pages, () => {
      const tree = GroupTree.of(heldValueOf(record, 0, pages), record.key, pageLimits);
      const listed = tree.keysAfter(after, replicaLimits.groupsReadAtOnce);
      const contents = listed.flatMap(({ key }): KeyContent[] => {
        const held = tree.held(key, 0);
        if (held === undefined) return [];
        const { dot, contentType, expiresAtMs, value, trees } = held;
        const version = { dot, contentType, expiresAtMs, value, tombstone: false };
        return [{ key, version, pages: trees && pages.within(trees) }];
      });
      return { contents, last: listed.at(-1)?.key };
    });
    if (read === undefined) throw new StoreError('RECORD_CORRUPT', 'a page of this key group is missing');
    const { contents, last } = read.result;
    yield* contents;
    if (last === undefined) return;
    after = last;
  }
}
