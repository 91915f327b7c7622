import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openOnDisk } from '../../../test/support/storage/log-store-harness.ts';
import {
  bytesOf,
  collidingKeys,
  createRecord,
  type RecordFields,
} from '../../../test/support/storage/store-contract-records.ts';
import { countReads } from '../../../test/support/storage/store-listing.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { limits } from '../../core/limits.ts';
import { merkleChildren, merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import type { RangeCount } from '../../core/merkle/range-count.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Store } from '../store.ts';

const roots = Array.from({ length: 16 }, (_, partition) => merkleRoot(partition));
const query = {
  scope: { prefixes: [bytesOf('')], excludedPrefixes: [bytesOf('@db1/')] },
  groupTokens: [],
  atMs: 5_000,
};

const named = (count: number, name: (number: number) => string): RecordFields[] =>
  Array.from({ length: count }, (_, number) => ({ key: name(number) }));

async function write(store: Store, records: readonly RecordFields[]): Promise<void> {
  await store.mergeRun(
    buildRun(
      records.map((fields) => createRecord(fields)),
      crc32,
    ),
  );
}

const countNodes = (store: Store, nodes = roots): Promise<readonly RangeCount[]> =>
  store.countRanges(
    nodes.map((node) => merkleRange(node, 16)),
    query,
  );

function summarize(counts: readonly RangeCount[]): { readonly live: number; readonly undecided: number } {
  assert.ok(counts.every(({ isComplete }) => isComplete));
  return {
    live: counts.reduce((sum, { live }) => sum + live.count, 0),
    undecided: counts.flatMap(({ undecidedTokens }) => undecidedTokens).length,
  };
}

test('the index counts the keys that are live to the millisecond, without a read', async () => {
  const { disk, store } = await openOnDisk();
  await write(store, [
    ...named(300, (number) => `a:${number}`),
    { key: 'deleted', tombstone: true },
    { key: 'expired', expiresAtMs: 5_000 },
    { key: 'expiring', expiresAtMs: 5_001 },
    { key: '@db1/other' },
  ]);
  const reads = countReads(disk);
  for (const nodes of [roots, roots.flatMap(merkleChildren)])
    assert.deepEqual(summarize(await countNodes(store, nodes)), { live: 301, undecided: 0 });
  const token = murmurHash(bytesOf('a:7'));
  assert.equal(summarize(await store.countRanges([{ first: token, last: token }], query)).live, 1);
  assert.equal(reads(), 0);
});

test('keys that share a token are left to a scan, all of them', async () => {
  const { store } = await openOnDisk();
  await write(
    store,
    collidingKeys(3).map((key, index) => ({ key, tombstone: index === 0 })),
  );
  assert.deepEqual(summarize(await countNodes(store)), { live: 0, undecided: 1 });
});

test('keys whose branch has no name in the index are left to a scan', async () => {
  const { store } = await openOnDisk();
  await write(store, [{ key: `@db1/${'a'.repeat(limits.branchBytesMax)}:1` }]);
  assert.deepEqual(summarize(await countNodes(store)), { live: 0, undecided: 1 });
});

test('a range with too many undecided tokens is incomplete', async () => {
  const { store } = await openOnDisk();
  await write(
    store,
    named(32 * limits.undecidedTokensPerRange, (number) => `{${number}}`),
  );
  for (const { isComplete, undecidedTokens, decidedCount } of await countNodes(store))
    assert.deepEqual([isComplete, undecidedTokens, decidedCount], [false, [], 0]);
});

test('a range with too many keys for one time slice is incomplete, and its parts are not [slow]', async () => {
  const { store } = await openOnDisk();
  for (let batch = 0; batch < 17; batch++)
    await write(
      store,
      named(storageLimits.countedSlotsMax, (number) => `a:${batch}:${number}`),
    );
  assert.ok(
    (await countNodes(store)).every(({ isComplete, decidedCount }) => !isComplete && decidedCount > 0),
  );
  const { live } = summarize(await countNodes(store, roots.flatMap(merkleChildren)));
  assert.equal(live, 17 * storageLimits.countedSlotsMax);
});
