/**
 * Expands key groups in a scan. A group is listed at the token of its record, with its keys in order.
 *
 * A page may stop within a group, and the next page continues after the last key. So a key that exists throughout the scan is listed
 * exactly once, whatever happens to other keys.
 */

import { compareBytes, equalBytes } from '../../core/bytes.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { KeyFilter } from '../../core/key-branch.ts';
import { limits } from '../../core/limits.ts';
import { beginsWith, keyBytes } from '../../core/record/key-bytes.ts';
import { compareTokens, tokenOf, type Token } from '../../core/ring/token.ts';
import type { NodeApi } from '../node-api.ts';
import type {
  KeyEntry,
  ReadOutcome,
  RequestOptions,
  ScanOutcome,
  ScanPlace,
  ScanRequest,
} from '../requests/request-outcomes.ts';
import { restIsAway, withPages, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { GroupTree, ListedKey } from './group-tree.ts';

/** The keys of a group's record, or the reason why it could not be read. */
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
  readonly records: Pick<NodeApi, 'scan'>;
  readonly keys: GroupKeys;
  readonly read: (group: Uint8Array, options: RequestOptions) => Promise<GroupRead>;
}

/** One record of a scan page, and its keys if the record holds a key group. */
interface ReadEntry {
  readonly entry: KeyEntry;
  readonly group: GroupRead | undefined;
}

export class GroupScan {
  readonly #options: GroupScanOptions;

  constructor(options: GroupScanOptions) {
    this.#options = options;
  }

  async page(request: ScanRequest): Promise<ScanOutcome> {
    const { from, limit, cutsGroups = false, countsGroupsAbove = Infinity, startInGroup } = request;
    const { expiringFromMs } = request;
    const { records, keys } = this.#options;
    const prefix = request.prefix?.length === 0 ? undefined : request.prefix?.subarray(0, limits.keyBytesMax);
    const filterNow = (): KeyFilter | undefined =>
      expiringFromMs === undefined
        ? prefix && keys.filterFor(prefix)
        : keys.filterForExpiring(expiringFromMs);
    const filter = filterNow();
    const page = await records.scan({ ...request, filter });
    // Groups may be enabled while the request waits.
    if (page.kind !== 'page' || !keys.isAny) return page;
    if (!hasSameGroups(filter, filterNow())) return await this.page(request);
    const entries: KeyEntry[] = [];
    for (let at = 0; at < page.entries.length; at += replicaLimits.groupsReadAtOnce) {
      const some = page.entries.slice(at, at + replicaLimits.groupsReadAtOnce);
      for (const { entry, group } of await this.#readEach(some, request)) {
        const place = tokenOf(entry.key);
        if (cutsGroups && entries.length >= limit) return { kind: 'page', entries, next: place };
        if (group === undefined) {
          entries.push(entry);
          continue;
        }
        if (group.kind !== 'read')
          return entries.length === 0 ? group : { kind: 'page', entries, next: place };
        if (group.tree.length > countsGroupsAbove) {
          entries.push({ ...entry, keysOfGroup: group.tree.length });
          continue;
        }
        // The group lost its last key while the page was read.
        if (group.tree.length === 0) continue;
        const behind = compareTokens(from, place) === 0 ? from.behind : undefined;
        const start = behind ?? startInGroup?.(group.tree.length);
        const left = cutsGroups ? limit - entries.length : Infinity;
        const listed = await listKeys(group, { start, prefix }, left);
        if (listed === undefined)
          return { kind: 'unavailable', ...restIsAway, answered: group.answered, required: group.required };
        entries.push(...listed.keys.map((key) => entryOf(key, entry, place)));
        const last = listed.keys.at(-1);
        if (listed.isCut && last !== undefined) {
          return { kind: 'page', entries, next: { ...place, behind: last.key } };
        }
      }
    }
    return { kind: 'page', entries, next: page.next };
  }

  /** Reads the contents of those entries that are key groups. */
  async #readEach(
    entries: readonly KeyEntry[],
    { client, timeoutMs }: ScanRequest,
  ): Promise<readonly ReadEntry[]> {
    const options = { client, timeoutMs };
    const read = entries.map(async (entry): Promise<ReadEntry[]> => {
      const group = this.#options.keys.groupOf(keyBytes(entry.key));
      if (group === undefined) return [{ entry, group: undefined }];
      if (equalBytes(group, entry.key)) return [{ entry, group: await this.#options.read(group, options) }];
      // A key that is stored outside of its group is listed until the migration is complete.
      return this.#options.keys.isWhole ? [] : [{ entry, group: undefined }];
    });
    return (await Promise.all(read)).flat();
  }
}

/** Groups are never removed, so comparing their number is enough. */
function hasSameGroups(before: KeyFilter | undefined, now: KeyFilter | undefined): boolean {
  return before?.hasTags === now?.hasTags && before?.tokens.length === now?.tokens.length;
}

/**
 * Up to `limit` keys with a prefix, after a given key or from a position, and whether there are more. Undefined if a page is
 * unavailable.
 */
async function listKeys(
  { tree, pages }: Extract<GroupRead, { readonly kind: 'read' }>,
  {
    start,
    prefix,
  }: { readonly start: Uint8Array | number | undefined; readonly prefix: Uint8Array | undefined },
  limit: number,
): Promise<{ readonly keys: readonly ListedKey[]; readonly isCut: boolean } | undefined> {
  const keys: ListedKey[] = [];
  for (;;) {
    const count = Math.min(limit - keys.length, replicaLimits.keysListedAtOnce);
    const last = keys.at(-1)?.key ?? start;
    const found = await withPages(pages, () => {
      if (prefix === undefined) return tree.keysAfter(last, count + 1);
      const isBegun = last instanceof Uint8Array && compareBytes(last, prefix) >= 0;
      const following = tree.keysAfter(isBegun ? last : tree.rankOf(prefix), count + 1);
      return following.filter(({ key }) => beginsWith(keyBytes(key), prefix));
    });
    if (found === undefined) return undefined;
    keys.push(...found.result.slice(0, count));
    if (found.result.length <= count) return { keys, isCut: false };
    if (keys.length >= limit) return { keys, isCut: true };
  }
}

function entryOf({ key, expiresAtMs }: ListedKey, { digest }: KeyEntry, place: Token): KeyEntry {
  return { key, digest: { ...digest, tombstone: false, expiresAtMs }, place };
}

/** Where a key is listed: at its own token, or at that of its group. */
export function placeOfEntry({ key, place }: KeyEntry): ScanPlace {
  return place ?? tokenOf(key);
}
