/**
 * Reads a range of one key group in key order, with the values. All entries of a page come from one version of the group's record, so a
 * page is a snapshot. It costs one majority read of that record, the B+tree pages on the path to the range, and those of the entries.
 */

import { type KeyRange } from '../../core/btree/btree.ts';
import { MissingPagesError } from '../../core/btree/missing-pages.ts';
import { compareBytes, prefixEnd } from '../../core/bytes/bytes.ts';
import { StoreError } from '../../core/errors.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { pagesUnavailableRefusal, withPages } from '../pages/tree-pages.ts';
import type { RangePage, RangeRequest, ReadOutcome } from '../requests/api/request-outcomes.ts';
import type { GroupRead, GroupScanOptions } from './group-scan.ts';
import type { RangeEntry } from './group-tree.ts';
import { toFoundOutcome } from './grouped-requests.ts';
import { refuseDisabledGroups } from './key-mapping.ts';

type OpenGroup = Extract<GroupRead, { readonly kind: 'read' }>;

/** Throws `BAD_REQUEST` unless one group holds all keys with the prefix, `NOT_READY` while it migrates, and the errors of a read. */
export async function readGroupRange(
  { keys, records, readGroup }: GroupScanOptions,
  request: RangeRequest,
): Promise<RangePage> {
  const { prefix, client, memory } = request;
  // A write may free the pages of the version that was read, so read once more if a page is unavailable.
  for (let attempt = 0; attempt < 2; attempt++) {
    const group = await readGroup(requireGroup(keys, prefix), { client, memory });
    if (group.kind !== 'read') throw new StoreError(group.code, group.message);
    const nowMs = records.wallNow();
    const page = await withPages(group.pages, () => readPage(group, request, nowMs));
    if (page !== undefined) return page.result;
  }
  throw new StoreError(pagesUnavailableRefusal.code, pagesUnavailableRefusal.message);
}

function requireGroup(keys: GroupKeys, prefix: Uint8Array): Uint8Array {
  const group = keys.groupOfPrefix(prefix);
  if (group === undefined) {
    const advice = adviseOnGroups(keys, prefix);
    throw new StoreError('BAD_REQUEST', `an ordered listing needs a prefix within one key group: ${advice}`);
  }
  if (keys.isAwaitingGroups) {
    const { code, message } = refuseDisabledGroups(keys);
    throw new StoreError(code, message);
  }
  if (!keys.isGroupMigrated(group)) {
    const message = 'keys are still migrating into this key group, so it cannot be listed in order yet';
    throw new StoreError('NOT_READY', message);
  }
  return group;
}

function adviseOnGroups(keys: GroupKeys, prefix: Uint8Array): string {
  if (keys.overlapsSiblings(prefix))
    return 'some keys with this prefix keep siblings, and such keys are in no group';
  const useTag = 'put a whole {tag} in the prefix, as in {ada}order/';
  if (keys.hasTags) return keys.has(keyBytes(prefix)) ? `longer keys may have tags, so ${useTag}` : useTag;
  return (
    `${useTag}, and add "{}" to the setting "groups": mini-dynamo settings --groups '{}', ` +
    "or startCluster({ settings: { groups: ['{}'] } }) in a test"
  );
}

function readPage(group: OpenGroup, request: RangeRequest, nowMs: number): RangePage {
  const { limit, bytesMax, memory } = request;
  // One more entry shows whether another page follows.
  const candidates = group.tree.findRange({ ...clampToPrefix(request), limit: limit + 1 }, nowMs);
  const selected: RangeEntry[] = [];
  let bytes = 0;
  for (const entry of candidates.slice(0, limit)) {
    if (selected.length > 0 && bytes + entry.bytes > bytesMax) break;
    selected.push(entry);
    bytes += entry.bytes;
  }
  const refusal = memory?.admit('pages', bytes);
  if (refusal !== undefined) throw new StoreError(refusal.code, refusal.message);
  const entries = selected.flatMap((entry) => {
    try {
      return [{ key: entry.key, read: toReadOutcome(group, entry) }];
    } catch (error) {
      // `withPages` discards this run. Continue, so that it loads the pages of all values at once.
      if (error instanceof MissingPagesError && group.pages?.hasMissing === true) return [];
      throw error;
    }
  });
  return { entries, hasMore: candidates.length > selected.length };
}

function clampToPrefix({ prefix, start = prefix, end, isReverse }: RangeRequest): Omit<KeyRange, 'limit'> {
  const ends = [end, prefixEnd(prefix)].filter((bound) => bound !== undefined);
  return {
    start: compareBytes(start, prefix) > 0 ? start : prefix,
    end: ends.sort(compareBytes)[0],
    isReverse,
  };
}

function toReadOutcome({ pages, answered, required }: OpenGroup, { current }: RangeEntry): ReadOutcome {
  return toFoundOutcome(current, current.trees && pages?.within(current.trees), { answered, required });
}
