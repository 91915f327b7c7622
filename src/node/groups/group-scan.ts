/**
 * Expands key groups in a scan. The scan lists a group's keys in sorted order when it reaches
 * the record's token.
 *
 * A page of results may end inside a group. The next page then resumes after the last key returned. So a key that exists throughout the
 * scan is listed exactly once, even if other keys are added or deleted.
 *
 * Any hash-tag group may hold keys with a given prefix: `cart/{7}` is in `{7}`. So a scan by prefix looks into every such group. It uses the
 * record that the scan has fetched if the replicas have confirmed that version, and otherwise reads the group from a majority.
 *
 * During a migration, a key that is deleted or expired in its group may still have a live outside record (key-migration.ts): a replica
 * that was cut off can return with an old copy. A read lets the group's entry decide, and so does a scan. The copy of a key that is live
 * in its group is still listed, because the scan may have passed the group before the key was written there.
 */

import { appendAll } from '../../core/append.ts';
import { pageLimits } from '../../core/btree/btree.ts';
import { compareBytes, equalBytes, prefixEnd } from '../../core/bytes/bytes.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { isHashTag, type KeyFilter } from '../../core/keys/key-branch.ts';
import { limits } from '../../core/limits.ts';
import { startsWith, keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import { readsAsDeleted, type StoredRecord } from '../../core/record/record.ts';
import { compareTokens, type Token } from '../../core/ring/token.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import { toCurrentValue } from '../consensus/key-state.ts';
import type {
  KeyEntry,
  ReadOutcome,
  RequestOptions,
  ScanOutcome,
  ScanPosition,
  ScanRequest,
} from '../requests/api/request-outcomes.ts';
import { pagesUnavailableRefusal, withPages, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { GroupTree, type ListedKey } from './group-tree.ts';
import type { RecordRequests } from '../transactions/record-requests.ts';

/** The result of reading a group: its keys, or the reason why the read failed. */
export type GroupRead =
  | {
      readonly kind: 'read';
      readonly tree: GroupTree;
      readonly pages: TreePages | undefined;
      readonly answered: number;
      readonly required: number;
    }
  | Extract<ReadOutcome, { readonly kind: 'unavailable' }>;

export interface GroupScanOptions {
  readonly records: Pick<RecordRequests, 'scan' | 'pagesOf' | 'wallNow'>;
  readonly keys: GroupKeys;
  readonly partitioner: Partitioner;
  readonly readGroup: (group: Uint8Array, options: RequestOptions) => Promise<GroupRead>;
}

/** One record of a scan page, and its keys if the record holds a key group. */
interface EntryWithGroup {
  readonly entry: KeyEntry;
  readonly group: GroupRead | undefined;
  /** The number of the group's keys that the scan asks for, including expired keys; undefined if part of the group is unavailable. */
  readonly keyCount?: number | undefined;
  readonly prefixKeyCounts?: readonly number[] | undefined;
}

type Unavailable = Exclude<GroupRead, { readonly kind: 'read' }>;

/** The live outside records of one group's keys. */
interface GroupCopies {
  readonly groupKey: Uint8Array;
  readonly copies: KeyEntry[];
}

export class GroupScan {
  readonly #options: GroupScanOptions;

  constructor(options: GroupScanOptions) {
    this.#options = options;
  }

  async scanPage(request: ScanRequest): Promise<ScanOutcome> {
    const { from, limit, splitsGroups = false, startInGroup } = request;
    const { records, keys, partitioner } = this.#options;
    const prefix = request.prefix?.length === 0 ? undefined : request.prefix?.subarray(0, limits.keyBytesMax);
    const filter = this.#buildFilter({ ...request, prefix });
    const page = selectRecords(await records.scan({ ...request, filter }), request, keys);
    // Groups may have been enabled during the scan above. If that changed the filter, scan again.
    if (page.kind !== 'page' || !keys.hasGroups) return page;
    if (!hasSameGroups(filter, this.#buildFilter({ ...request, prefix })))
      return await this.scanPage(request);
    if (page.entries.every(({ key }) => keys.groupOf(keyBytes(key)) === undefined)) return page;
    const entries: KeyEntry[] = [];
    for (let index = 0; index < page.entries.length; index += replicaLimits.groupsPerBatch) {
      const stored = page.entries.slice(index, index + replicaLimits.groupsPerBatch);
      const batch = keys.isMigrated ? stored : await dropDeletedCopies(this.#options, stored, request);
      if ('kind' in batch) return batch;
      for (const { entry, group, keyCount, prefixKeyCounts } of await this.#readGroups(batch, {
        ...request,
        prefix,
      })) {
        if (splitsGroups && entries.length >= limit)
          return { kind: 'page', entries, next: partitioner.tokenOf(entry.key) };
        if (group === undefined) {
          entries.push(entry);
          continue;
        }
        const token = partitioner.tokenOf(entry.key);
        if (group.kind !== 'read')
          return entries.length === 0 ? group : { kind: 'page', entries, next: token };
        const afterKey = compareTokens(from, token) === 0 ? from.afterKey : undefined;
        // A summary of a group that is partly listed would count those keys twice.
        if (keyCount !== undefined && isSummarized(keyCount, request) && afterKey === undefined) {
          entries.push({
            key: entry.key,
            fingerprint: entry.fingerprint,
            groupKeyCount: keyCount,
            ...(prefixKeyCounts && { prefixKeyCounts }),
          });
          continue;
        }
        const start = afterKey ?? startInGroup?.(group.tree.length);
        const remaining = splitsGroups ? limit - entries.length : Infinity;
        const listing = await listKeys(group, { start, prefix }, remaining);
        if (listing === undefined)
          return {
            kind: 'unavailable',
            ...pagesUnavailableRefusal,
            answered: group.answered,
            required: group.required,
          };
        appendAll(
          entries,
          listing.keys.map((key) => toKeyEntry(key, entry, token)),
        );
        const last = listing.keys.at(-1);
        if (listing.isTruncated && last !== undefined) {
          return { kind: 'page', entries, next: { ...token, afterKey: last.key } };
        }
      }
    }
    return { kind: 'page', entries, next: page.next };
  }

  #buildFilter({ prefix, recordPrefixes, expiringFromMs, tagGroups }: ScanRequest): KeyFilter | undefined {
    const { keys, partitioner } = this.#options;
    if (expiringFromMs !== undefined) return keys.expiryFilter(expiringFromMs, partitioner);
    if (tagGroups === 'only') return { prefixes: [], hasTags: true, tokens: [] };
    const hasTags = keys.hasTags && tagGroups !== 'skip';
    if (recordPrefixes === undefined) {
      const filter = prefix && keys.prefixFilter(prefix, partitioner);
      return filter && { ...filter, hasTags: filter.hasTags && hasTags };
    }
    const tokens = keys.prefixGroupKeys.map((key) => partitioner.tokenOf(key));
    return { prefixes: recordPrefixes, hasTags, tokens };
  }

  /** Opens each entry that is a key group, and drops the groups in which no key matches, except for `tagGroups: 'only'`. */
  async #readGroups(entries: readonly KeyEntry[], request: ScanRequest): Promise<readonly EntryWithGroup[]> {
    const { keys, readGroup } = this.#options;
    const { client, timeline, timeoutMs, countGroup } = request;
    if (entries.every(({ key }) => keys.groupOf(keyBytes(key)) === undefined))
      return entries.map((entry) => ({ entry, group: undefined }));
    const reads = entries.map(async (entry): Promise<EntryWithGroup[]> => {
      const { key, confirmedGroup } = entry;
      const groupKey = keys.groupOf(keyBytes(key));
      if (groupKey === undefined) return [{ entry, group: undefined }];
      // This key belongs to a group but still has its own record. List it only while the migration into groups is in progress.
      if (!equalBytes(groupKey, key)) return keys.isMigrated ? [] : [{ entry, group: undefined }];
      const group =
        confirmedGroup === undefined
          ? await readGroup(groupKey, { client, timeline, timeoutMs })
          : this.#open(confirmedGroup);
      if (group.kind !== 'read') return [{ entry, group }];
      const counts =
        countGroup === undefined
          ? (await withPages(group.pages, () => countKeys(group.tree, request)))?.result
          : { keyCount: await countGroup({ key, tree: group.tree.entries, pages: group.pages }) };
      return counts?.keyCount === 0 && request.tagGroups !== 'only' ? [] : [{ entry, group, ...counts }];
    });
    return (await Promise.all(reads)).flat();
  }

  #open(record: StoredRecord): GroupRead {
    const { records } = this.#options;
    const pages = records.pagesOf(record);
    const tree = GroupTree.open(toCurrentValue(record, records.wallNow(), pages), record.key, pageLimits);
    return { kind: 'read', tree, pages, answered: 0, required: 0 };
  }
}

/** Applies `tagGroups`, since a filter may select extra records. A bare hash tag that is an ordinary key counts as a group of one key. */
function selectRecords(page: ScanOutcome, { tagGroups }: ScanRequest, keys: GroupKeys): ScanOutcome {
  if (page.kind !== 'page' || tagGroups === undefined) return page;
  const { prefixGroupKeys } = keys;
  const isTagGroup = (key: Uint8Array): boolean =>
    isHashTag(keyBytes(key)) && !prefixGroupKeys.some((groupKey) => equalBytes(groupKey, key));
  return { ...page, entries: page.entries.filter(({ key }) => isTagGroup(key) === (tagGroups === 'only')) };
}

/**
 * Returns `entries` without the outside records of keys that are deleted or expired in their groups, or why a group could not be read. Costs
 * one majority read for each group that has live outside records among `entries`.
 */
async function dropDeletedCopies(
  options: GroupScanOptions,
  entries: readonly KeyEntry[],
  { client, timeline, timeoutMs }: ScanRequest,
): Promise<readonly KeyEntry[] | Unavailable> {
  const request = { client, timeline, timeoutMs };
  const results = await Promise.all(
    collectCopies(options, entries).map((copies) => findDeletedCopies(options, copies, request)),
  );
  const deleted = new Set<KeyEntry>();
  for (const result of results) {
    if ('kind' in result) return result;
    for (const entry of result) deleted.add(entry);
  }
  return entries.filter((entry) => !deleted.has(entry));
}

function collectCopies(
  { keys, records }: GroupScanOptions,
  entries: readonly KeyEntry[],
): readonly GroupCopies[] {
  const nowMs = records.wallNow();
  const copiesByGroup = new Map<string, GroupCopies>();
  for (const entry of entries) {
    const groupKey = keys.groupOf(keyBytes(entry.key));
    if (groupKey === undefined || equalBytes(groupKey, entry.key)) continue;
    if (readsAsDeleted(entry.fingerprint, nowMs)) continue;
    const name = keyToString(keyBytes(groupKey));
    if (copiesByGroup.get(name)?.copies.push(entry) === undefined)
      copiesByGroup.set(name, { groupKey, copies: [entry] });
  }
  return [...copiesByGroup.values()];
}

async function findDeletedCopies(
  { readGroup, records }: GroupScanOptions,
  { groupKey, copies }: GroupCopies,
  request: RequestOptions,
): Promise<readonly KeyEntry[] | Unavailable> {
  const group = await readGroup(groupKey, request);
  if (group.kind !== 'read') return group;
  const { tree, pages, answered, required } = group;
  const keys = copies.map(({ key }) => key);
  const lookup = await withPages(pages, () => tree.areDeleted(keys, records.wallNow()));
  if (lookup === undefined) return { kind: 'unavailable', ...pagesUnavailableRefusal, answered, required };
  return copies.filter((_, index) => lookup.result[index] === true);
}

function isSummarized(keyCount: number, { summarizesGroupsAbove = Infinity }: ScanRequest): boolean {
  return keyCount === 0 || keyCount > summarizesGroupsAbove;
}

function countKeys(
  tree: GroupTree,
  request: ScanRequest,
): Pick<EntryWithGroup, 'keyCount' | 'prefixKeyCounts'> {
  const { prefix, uncountedPrefixes = [], countedPrefixes } = request;
  const total = prefix === undefined ? tree.length : countWithPrefix(tree, prefix);
  const keyCount = uncountedPrefixes.reduce(
    (count, uncounted) => count - countWithPrefix(tree, uncounted),
    total,
  );
  if (!isSummarized(keyCount, request)) return { keyCount };
  return { keyCount, prefixKeyCounts: countedPrefixes?.map((counted) => countWithPrefix(tree, counted)) };
}

function countWithPrefix(tree: GroupTree, prefix: Uint8Array): number {
  const end = prefixEnd(prefix);
  return (end === undefined ? tree.length : tree.rankOf(end)) - tree.rankOf(prefix);
}

/** Whether two filters cover the same groups. Groups are never removed, so it is enough to compare the counts. */
function hasSameGroups(previous: KeyFilter | undefined, current: KeyFilter | undefined): boolean {
  return previous?.hasTags === current?.hasTags && previous?.tokens.length === current?.tokens.length;
}

/**
 * Lists up to `limit` of a group's keys that start with `prefix`. `start` is the key to resume after, or the index to start at. `isTruncated` is
 * true if more keys remain. Resolves to undefined if part of the group's B+tree is unavailable.
 */
async function listKeys(
  { tree, pages }: Extract<GroupRead, { readonly kind: 'read' }>,
  {
    start,
    prefix,
  }: { readonly start: Uint8Array | number | undefined; readonly prefix: Uint8Array | undefined },
  limit: number,
): Promise<{ readonly keys: readonly ListedKey[]; readonly isTruncated: boolean } | undefined> {
  const keys: ListedKey[] = [];
  for (;;) {
    const count = Math.min(limit - keys.length, replicaLimits.keysPerListBatch);
    const resumeAfter = keys.at(-1)?.key ?? start;
    const lookup = await withPages(pages, () => {
      if (prefix === undefined) return tree.keysAfter(resumeAfter, count + 1);
      const isWithinPrefix = resumeAfter instanceof Uint8Array && compareBytes(resumeAfter, prefix) >= 0;
      const nextKeys = tree.keysAfter(isWithinPrefix ? resumeAfter : tree.rankOf(prefix), count + 1);
      return nextKeys.filter(({ key }) => startsWith(keyBytes(key), prefix));
    });
    if (lookup === undefined) return undefined;
    appendAll(keys, lookup.result.slice(0, count));
    if (lookup.result.length <= count) return { keys, isTruncated: false };
    if (keys.length >= limit) return { keys, isTruncated: true };
  }
}

function toKeyEntry({ key, expiresAtMs }: ListedKey, { fingerprint }: KeyEntry, groupToken: Token): KeyEntry {
  return { key, fingerprint: { ...fingerprint, tombstone: false, expiresAtMs }, groupToken };
}

/** The position of a key in a scan: the token of its group if it has one, otherwise its own token. */
export function scanPositionOf({ key, groupToken }: KeyEntry, partitioner: Partitioner): ScanPosition {
  return groupToken ?? partitioner.tokenOf(key);
}
