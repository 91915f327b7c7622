/**
 * `GET /keys/tree`: browses the keys under a prefix as a tree, or searches them by pattern and type. A branch is a key prefix that ends in
 * `/` or `:`.
 *
 * Keys are scanned in hash order, so any range is an unbiased sample. Each page scans a few thousand keys, and its `share` field says what
 * fraction of all keys that is. Dividing a branch's count by `share` estimates the size of the branch. So the first page already shows the
 * structure of a million keys. A client can fetch further pages with the cursor.
 *
 * A sample can miss small branches. The storage index tracks the top-level branches, so the first page also lists those from the index.
 */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises';

import { equalBytes } from '../../core/bytes/bytes.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import { literalPrefix, matchesGlob } from '../../core/keys/glob.ts';
import { segmentEnd, type BranchList } from '../../core/keys/key-branch.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { mergeBranches } from '../../node/coordinator/coordinate-branches.ts';
import type {
  KeyEntry,
  ScanOutcome,
  ScanPosition,
  ScanRequest,
} from '../../node/requests/api/request-outcomes.ts';
import { scanReadable } from '../../serving/access/scan-readable.ts';
import { toKeyFields, toPropertyName } from '../../values/json-key.ts';
import { displayTypes, type DisplayType, type TreePage } from '../../api/console-schemas.ts';
import { readSummaries } from '../../serving/memory/metered-read.ts';
import { readKeyInfo } from './key-info-route.ts';
import { formatCursor, parseCursor } from './keys-route.ts';
import { parseQueryFields } from '../query-fields.ts';
import { json, route, type Route } from '../route.ts';

/** A page ends after scanning `scannedKeysMax` keys, or after `pageMsMax` milliseconds. */
const scannedKeysMax = 5_000;
const pageMsMax = 150;
/** A page also ends once it lists this many keys, which is enough to fill a screen. */
const listedKeysMax = 200;
const scanBatchSize = 1_000;
const readBatchSize = 50;
/** Maximum number of top-level branches that a page takes from the index, in addition to the sampled branches. */
const branchesMax = 1_000;
const tokenHighRange = 2 ** 32;

interface TreeQuery {
  readonly from: ScanPosition;
  readonly isFirstPage: boolean;
  readonly prefix: Uint8Array;
  readonly pattern: Uint8Array | undefined;
  readonly type: DisplayType | undefined;
}

interface PageBuilder {
  readonly keys: Uint8Array[];
  /** The number of keys seen in each branch, indexed by `toPropertyName(branch)`. */
  readonly branches: Map<string, { readonly branch: Uint8Array; sampleCount: number; estimate?: number }>;
}

type TypeReader = (
  keys: readonly Uint8Array[],
) => Promise<readonly ({ readonly type: DisplayType } | undefined)[]>;

export function keyTreeRoute(node: NodeApi): Route {
  return route('GET /keys/tree', 'user', async ({ query, exchange: { user, reservation } }) => {
    const treeQuery = parseTreeQuery(query);
    const { from, prefix, pattern, type } = treeQuery;
    const isVisible = ({ key, fingerprint }: KeyEntry): boolean =>
      !readsAsDeleted(fingerprint, node.wallNow()) &&
      equalBytes(key.subarray(0, prefix.length), prefix) &&
      (pattern === undefined || matchesGlob(pattern, key)) &&
      user?.mayRead(key) !== false;
    const scanPrefix = prefix.length > 0 || pattern === undefined ? prefix : literalPrefix(pattern);
    const readTypes: TypeReader = (keys) =>
      readSummaries(reservation, keys, (key, memory) => readKeyInfo(node, key, memory));
    const page: PageBuilder = { keys: [], branches: new Map() };
    const deadlineMs = performance.now() + pageMsMax;
    let next: ScanPosition | undefined = from;
    for (
      let scannedCount = 0;
      next !== undefined && scannedCount < scannedKeysMax && page.keys.length < listedKeysMax;
      scannedCount += scanBatchSize
    ) {
      const request: ScanRequest & { isVisible: typeof isVisible } = {
        from: next,
        limit: scanBatchSize,
        prefix: scanPrefix,
        isVisible,
      };
      const outcome: ScanOutcome =
        user?.mayReadAll === false
          ? await scanReadable(node, request)
          : await node.scan({ from: next, limit: scanBatchSize, prefix: scanPrefix, splitsGroups: true });
      if (outcome.kind !== 'page') throw new StoreError(outcome.code, outcome.message);
      await addKeys(readTypes, page, outcome.entries.filter(isVisible), treeQuery);
      next = outcome.next;
      if (performance.now() > deadlineMs) break;
      // A scan of local keys does no asynchronous I/O, so yield to other requests here.
      await yieldToEventLoop();
    }
    const share = ((next?.high ?? tokenHighRange) - from.high) / tokenHighRange;
    const isTopLevel =
      treeQuery.isFirstPage && prefix.length === 0 && pattern === undefined && type === undefined;
    const mayRead = (name: Uint8Array): boolean => user?.mayReadPrefix(name) !== false;
    const moreBranches =
      isTopLevel && next !== undefined ? addTopLevelBranches(page, await node.branches(), mayRead) : {};
    return json({
      keys: page.keys.map(toKeyFields),
      branches: Array.from(page.branches.values(), ({ branch, sampleCount, estimate }) => ({
        ...toKeyFields(branch),
        seen: sampleCount,
        about: estimate ?? (share > 0 ? Math.round(sampleCount / share) : sampleCount),
      })),
      ...moreBranches,
      share,
      cursor: next === undefined ? null : formatCursor(next),
      ...(type === undefined ? {} : { type }),
    } satisfies TreePage);
  });
}

/** Adds the largest top-level branches from the index to the page, with their key counts. */
function addTopLevelBranches(
  page: PageBuilder,
  { branches, isComplete }: BranchList,
  mayRead: (name: Uint8Array) => boolean,
): Pick<TreePage, 'more_branches'> {
  // The index's branch names include the key prefix of their Redis database. This route shows a whole database as one branch, so cut each
  // name after its first separator.
  const readable = branches
    .filter(({ name }) => mayRead(name))
    .map(({ name, keys }) => ({ name: name.subarray(0, segmentEnd(keyBytes(name), 0)), keys }));
  const merged = mergeBranches([{ branches: readable, isComplete }]).branches;
  for (const { name: branch, keys } of merged
    .toSorted((left, right) => right.keys - left.keys)
    .slice(0, branchesMax)) {
    const sampleCount = page.branches.get(toPropertyName(branch))?.sampleCount ?? 0;
    // If the index's list is incomplete, its count may cover only part of a branch. The sample is then the better estimate.
    if (isComplete || sampleCount === 0)
      page.branches.set(toPropertyName(branch), {
        branch,
        sampleCount,
        estimate: Math.max(keys, sampleCount),
      });
  }
  return { more_branches: !isComplete || merged.length > branchesMax };
}

/** Groups keys into branches. A search by pattern or type lists all matching keys instead. */
async function addKeys(
  readTypes: TypeReader,
  { keys, branches }: PageBuilder,
  entries: readonly KeyEntry[],
  { prefix, pattern, type }: TreeQuery,
): Promise<void> {
  if (type !== undefined) {
    for (let start = 0; start < entries.length; start += readBatchSize) {
      const batch = entries.slice(start, start + readBatchSize).map(({ key }) => key);
      const types = await readTypes(batch);
      keys.push(...batch.filter((_, index) => types[index]?.type === type));
    }
    return;
  }
  for (const { key } of entries) {
    const end = pattern === undefined ? findBranchEnd(key, prefix.length) : undefined;
    if (end === undefined) {
      keys.push(key);
      continue;
    }
    const branch = key.subarray(0, end);
    const name = toPropertyName(branch);
    const entry = branches.get(name) ?? { branch, sampleCount: 0 };
    entry.sampleCount++;
    branches.set(name, entry);
  }
}

/** The offset just past the first separator at or after `from`; undefined if there is no separator or it is the key's last byte. */
function findBranchEnd(key: Uint8Array, from: number): number | undefined {
  const end = segmentEnd(keyBytes(key), from);
  return end > 0 && end < key.length ? end : undefined;
}

function parseTreeQuery(query: string): TreeQuery {
  const { cursor, prefix, match, type } = parseQueryFields(query, ['cursor', 'prefix', 'match', 'type']);
  const from = cursor === undefined ? { high: 0, low: 0 } : parseCursor(Buffer.from(cursor).toString());
  if (from === undefined) throw badRequest('the cursor is invalid: pass the cursor of the previous page');
  const typeName = type && Buffer.from(type).toString();
  const displayType = displayTypes.find((known) => known === typeName);
  if (typeName !== undefined && displayType === undefined)
    throw badRequest(`unknown type ${JSON.stringify(typeName)}; the types are ${displayTypes.join(', ')}`);
  return {
    from,
    isFirstPage: cursor === undefined,
    prefix: prefix ?? new Uint8Array(0),
    pattern: match,
    type: displayType,
  };
}
