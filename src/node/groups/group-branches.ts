/**
 * Lists the top-level key prefixes (branches), such as `user:`, of the keys in key groups.
 * Keys in groups are not in the storage index, so the group records must be read. Every group that is configured by prefix is read, but at most
 * `hashTagGroupsMax` hash-tag groups are. A group is sorted by key, so each branch takes one lookup, regardless of its size.
 */

import { segmentEnd, type BranchCount, type BranchList } from '../../core/keys/key-branch.ts';
import { copyKey, keyBytes } from '../../core/record/key-bytes.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import { allTokens } from '../../core/ring/token.ts';
import { withPages } from '../pages/tree-pages.ts';
import type { BranchOptions } from '../requests/api/request-outcomes.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { mergeBranches } from '../coordinator/coordinate-branches.ts';
import type { GroupRead, GroupScanOptions } from './group-scan.ts';
import type { GroupTree } from './group-tree.ts';

/** The maximum number of hash-tag groups to read. Each group costs one quorum read. */
const hashTagGroupsMax = 1_000;
/** The maximum total number of lookups across all groups. This many lookups take a few milliseconds. */
const lookupsMax = 5_000;

/** Lists the branches in all key groups. If a group can't be read, the list is marked incomplete; the promise never rejects. */
export async function listGroupBranches(
  { records, keys, readGroup }: GroupScanOptions,
  nowMs: number,
  { tagGroups }: BranchOptions,
): Promise<BranchList> {
  const lists: BranchList[] = [];
  const groupKeys = [...keys.prefixGroupKeys];
  if (keys.hasTags && tagGroups !== 'skip') {
    const filter = { prefixes: [], hasTags: true, tokens: [] };
    const page = await records.scan({ from: allTokens.first, limit: hashTagGroupsMax + 1, filter });
    const isUnlisted = (key: Uint8Array): boolean =>
      !keys.prefixGroupKeys.some((groupKey) => equalBytes(groupKey, key));
    for (const { key } of page.kind === 'page' ? page.entries : []) {
      const group = keys.groupOf(keyBytes(key));
      if (group !== undefined && equalBytes(group, key) && isUnlisted(key)) groupKeys.push(key);
    }
    lists.push({ branches: [], isComplete: page.kind === 'page' && page.next === undefined });
  }
  const budget = { lookups: lookupsMax };
  for (let index = 0; index < groupKeys.length; index += replicaLimits.groupsPerBatch) {
    const batch = groupKeys.slice(index, index + replicaLimits.groupsPerBatch);
    for (const group of await Promise.all(batch.map((key) => readGroup(key, {})))) {
      lists.push(await listBranches(group, nowMs, budget));
    }
  }
  return mergeBranches(lists);
}

async function listBranches(
  groupRead: GroupRead,
  nowMs: number,
  budget: { lookups: number },
): Promise<BranchList> {
  const branches: BranchCount[] = [];
  if (groupRead.kind !== 'read') return { branches, isComplete: false };
  for (let rank = 0; rank < groupRead.tree.length;) {
    const startRank = rank;
    const lookup =
      budget.lookups-- > 0
        ? await withPages(groupRead.pages, () => findBranchAt(groupRead.tree, startRank, nowMs))
        : undefined;
    if (lookup === undefined) return { branches, isComplete: false };
    if (lookup.result !== undefined) branches.push(lookup.result);
    rank += lookup.result?.keys ?? 1;
  }
  return { branches, isComplete: true };
}

/**
 * Returns the branch of the key at index `rank`, and the number of keys in that branch at or after `rank`. Returns undefined if the key has
 * expired or belongs to no branch.
 */
function findBranchAt(tree: GroupTree, rank: number, nowMs: number): BranchCount | undefined {
  const [entry] = tree.keysAfter(rank, 1);
  if (entry === undefined || (entry.expiresAtMs !== 0 && entry.expiresAtMs <= nowMs)) return undefined;
  const prefixEnd = segmentEnd(keyBytes(entry.key), 0);
  if (prefixEnd === 0 || prefixEnd === entry.key.length) return undefined;
  const name = copyKey(entry.key.subarray(0, prefixEnd));
  const upperBound = name.map((byte, index) => (index === prefixEnd - 1 ? byte + 1 : byte));
  return { name, keys: tree.rankOf(upperBound) - rank };
}
