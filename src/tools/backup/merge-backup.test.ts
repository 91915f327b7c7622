import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import {
  backUpNodes,
  startStoredNode,
  temporaryFolder,
} from '../../../test/support/frontends/stored-node.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { buildBTreeRun } from '../../../test/support/pages/tree-run.ts';
import { createRecord, type RecordFields } from '../../../test/support/storage/store-contract-records.ts';
import type { NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { pageLimits } from '../../core/btree/btree.ts';
import { computeExpiryUpdateTimes } from '../../core/record/expiry-update.ts';
import { nextHistory } from '../../core/record/history.ts';
import { decodeRecord, encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { contextForDot } from '../../core/siblings/causal-context.ts';
import { deriveJoinedDot, encodeSiblingRecord as siblingRecord } from '../../core/siblings/sibling-record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { FileDisk } from '../../platform/disk/file-disk.ts';
import { GroupTree } from '../../node/groups/group-tree.ts';
import { createCurrentValue, type KeyMutation } from '../../node/requests/api/update-request.ts';
import { cacheFile } from '../../storage/caches/store-caches.ts';
import { writeChecksummed } from '../../storage/node-files/checksummed-file.ts';
import { LongTask } from '../long-task.ts';
import { KeyScope } from '../redis-migration/key-scope.ts';
import { KeySelection } from './key-selection.ts';
import { mergeBackup } from './merge-backup.ts';
import { RetryingClient } from '../retrying-client.ts';
import { zeroCounts } from '../version-writer.ts';
import { quorumNotMet } from '../../../test/support/node/intercepted-requests.ts';

test('keys that the cluster refuses are named, and all others written [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder });
  const farMs = Date.UTC(9999, 11, 31);
  await source.store.merge(createRecord({ key: 'licence', value: 'x', expiresAtMs: farMs }));
  for (let index = 0; index < 30; index++) {
    await source.store.merge(createRecord({ key: `${index}`, value: index % 3 === 0 ? 'too long' : 'x' }));
  }
  const { backup, manifest } = await backUpNodes(folder, [source]);

  const { port, node: target } = await startHarness(t, { valueBytesMax: 5 });
  using client = new RetryingClient({ host: '127.0.0.1', port });
  assert.equal(manifest.isComplete, false);
  const options = {
    folder: backup,
    manifest,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: false,
  };
  const { counts, refused, next } = await mergeBackup(options);
  assert.deepEqual([counts.written, refused.count, next], [21, 10, undefined]);
  assert.match(refused.lines[0] ?? '', /^"\d+": .*5 bytes/);
  assert.equal(target.records.get('licence')?.version.expiresAtMs, farMs);
});

test('a key that the cluster cannot read is still overwritten [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder });
  await source.store.merge(createRecord({ key: 'cart', value: 'apples' }));
  const { backup, manifest } = await backUpNodes(folder, [source]);

  const { port, node: target } = await startHarness(t);
  target.read = () => Promise.resolve(quorumNotMet);
  using client = new RetryingClient({ host: '127.0.0.1', port }, 0);
  const options = { folder: backup, manifest, client, task: new LongTask(), firstPartition: 0 };
  const { report, refused } = await mergeBackup({ ...options, overwrite: true });
  assert.deepEqual([refused.lines, await target.records.keys()], [[], ['cart']]);
  assert.match(
    report.format({ isDryRun: false }),
    /1 key replaced: "cart"\n {2}1 that the cluster could not read/,
  );
});

test('a backup names its partitioner, and merges into a cluster with another one [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder, partitioner: 'redis-slots' });
  const keys = Array.from({ length: 40 }, (_, index) => `key ${index}`);
  for (const [index, key] of keys.entries()) {
    const record = decodeRecord(createRecord({ key, value: key }).bytes, source.store.partitioner);
    await (index % 4 === 0 ? source.store.putHint('n2' as NodeId, record) : source.store.merge(record));
  }
  const { backup, manifest } = await backUpNodes(folder, [source]);
  assert.match(
    await readFile(join(backup, 'backup.json'), 'utf8'),
    /^\{"format":2,"partitioner":"redis-slots"/,
  );

  const { port, node: target } = await startHarness(t);
  using client = new RetryingClient({ host: '127.0.0.1', port });
  await mergeBackup({
    folder: backup,
    manifest,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: false,
  });
  assert.deepEqual(await target.records.keys(), keys.toSorted());
});

test('the newest version of each key on any node is written, hints included, and an interrupted merge resumes [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const nodes = [
    await startStoredNode(t, { id: 'n1', folder }),
    await startStoredNode(t, { id: 'n2', folder }),
  ];
  const [one, two] = nodes.map(({ store }) => store);
  assert.ok(one !== undefined && two !== undefined);
  const put = async (store: typeof one, sketch: RecordFields): Promise<unknown> =>
    store.merge(createRecord(sketch));
  await put(one, { key: 'a', value: 'old', wallMs: 1_000 });
  await put(two, { key: 'a', value: 'new', wallMs: 2_000, contentType: 'text/x' });
  await put(one, { key: 'gone', value: 'old', wallMs: 1_000 });
  await put(two, { key: 'gone', tombstone: true, wallMs: 2_000 });
  await put(one, { key: 'past', value: 'x', expiresAtMs: 5 });
  for (const [store, value] of [
    [one, 'milk'],
    [two, 'bread'],
  ] as const) {
    const dot = { wallMs: 1_000, counter: 0, actor: `${value}.test` };
    const sibling = { dot, contentType: '', expiresAtMs: 0, value: Buffer.from(value) };
    const state = { siblings: [sibling], causalContext: contextForDot(dot) };
    await store.merge(
      siblingRecord(
        { key: Buffer.from('cart/1'), token: murmurHash(Buffer.from('cart/1')) },
        state,
        deriveJoinedDot(state, undefined),
        crc32,
      ),
    );
  }
  await two.putHint('n3' as NodeId, createRecord({ key: 'hinted', value: 'x' }));
  const many = Array.from({ length: 2_500 }, (_, index) =>
    createRecord({ key: `key ${index}`, value: `${index}` }),
  );
  await Promise.all(many.map((record) => one.merge(record)));
  const { backup, manifest } = await backUpNodes(folder, nodes);

  const {
    port,
    node: target,
    request,
  } = await startHarness(t, {
    siblings: [{ prefix: 'cart/', redis: 'refuse' }],
  });
  using client = new RetryingClient({ host: '127.0.0.1', port });
  const merge = (task: LongTask, firstPartition: number): ReturnType<typeof mergeBackup> =>
    mergeBackup({ folder: backup, manifest, client, task, firstPartition, overwrite: false });
  const task = new LongTask();
  // Interrupts the task like Ctrl+C, once the first keys are written.
  task.progress = () => void (task.isInterrupted ||= target.records.size > 0);
  const first = await merge(task, 0);
  assert.ok(first.next !== undefined && first.next > 0 && target.records.size < 2_500);
  const second = await merge(new LongTask(), first.next);
  assert.equal(second.next, undefined);
  assert.equal(
    first.counts.written + second.counts.written,
    target.records.size,
    'the delete of nothing aside',
  );

  const valueOf = (key: string): string | undefined => {
    const version = target.records.get(key)?.version;
    return version && Buffer.from(version.value).toString();
  };
  assert.equal(valueOf('a'), 'new');
  assert.equal(target.records.get('a')?.version.contentType, 'text/x');
  assert.equal(valueOf('hinted'), 'x');
  assert.match(String((await request('GET', '/kv/cart/1')).body), /"value":"bread".*"value":"milk"/);
  assert.equal(target.records.has('gone'), false);
  assert.equal(target.records.has('past'), false);
  for (let index = 0; index < 2_500; index++) assert.equal(valueOf(`key ${index}`), `${index}`);
});

test('a key with one sibling is restored into a cluster without siblings, also over an existing value', async (t) => {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder });
  const dot = { wallMs: 1_000, counter: 0, actor: 'n1.test' };
  const sibling = { dot, contentType: 'text/x', expiresAtMs: 0, value: Buffer.from('milk') };
  const state = { siblings: [sibling], causalContext: contextForDot(dot) };
  await source.store.merge(
    siblingRecord(
      { key: Buffer.from('cart/1'), token: murmurHash(Buffer.from('cart/1')) },
      state,
      deriveJoinedDot(state, undefined),
      crc32,
    ),
  );
  const { backup, manifest } = await backUpNodes(folder, [source]);
  for (const overwrite of [false, true]) {
    const { port, node } = await startHarness(t);
    using client = new RetryingClient({ host: '127.0.0.1', port });
    const options = { folder: backup, manifest, client, task: new LongTask(), firstPartition: 0, overwrite };
    const { counts, refused } = await mergeBackup(options);
    assert.deepEqual([counts.written, refused.lines], [1, []]);
    const { value = '', contentType } = node.records.get('cart/1')?.version ?? {};
    assert.deepEqual([Buffer.from(value).toString(), contentType], ['milk', 'text/x']);
  }
});

test('the keys of a key group are written one by one, and keys that migrated into it are kept [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder });
  const group = Buffer.from('{shop}');
  const dot = { wallMs: 1_000, counter: 0, actor: 'n1.test' };
  const put = (key: string, value: string): KeyMutation => ({
    key: Buffer.from(key),
    mutation: { kind: 'put', value: Buffer.from(value), contentType: 'text/x' },
  });
  const names = Array.from({ length: 300 }, (_, index) => `{shop}${index}`);
  const change = GroupTree.open(undefined, group, pageLimits, { written: dot }).applyMutations(
    [
      ...names.map((name) => put(name, `value of ${name}`)),
      { key: Buffer.from('{shop}deleted'), mutation: { kind: 'delete' } },
    ],
    { dot, nowMs: 0 },
  );
  assert.ok(change.kind === 'put-trees');
  await source.store.mergeRun(buildBTreeRun(group, dot, change), 'write');
  // The tombstone that a migration leaves is a consensus version.
  const moved = { key: Buffer.from('{shop}7'), dot: { ...dot, wallMs: 2_000 }, tombstone: true };
  await source.store.merge(
    encodeRecord({ ...moved, history: nextHistory(undefined, false) }, crc32, murmur3),
  );
  // Late writes: a delete that is newer than the group's entry and one that is older, a write that is older than a delete in the group,
  // and a write of the key with the group's name.
  await source.store.putHint(
    'n2' as NodeId,
    createRecord({ key: '{shop}8', tombstone: true, wallMs: 2_000 }),
  );
  await source.store.putHint('n2' as NodeId, createRecord({ key: '{shop}9', tombstone: true, wallMs: 500 }));
  await source.store.merge(createRecord({ key: '{shop}deleted', value: 'late', wallMs: 500 }));
  await source.store.putHint('n2' as NodeId, createRecord({ key: '{shop}', value: 'late', wallMs: 2_000 }));
  const { backup, manifest } = await backUpNodes(folder, [source]);

  const { port, node: target } = await startHarness(t);
  using client = new RetryingClient({ host: '127.0.0.1', port });
  const record = { ...manifest.record, settings: { groups: ['{}'] } };
  const grouped = { ...manifest, record };
  const options = {
    folder: backup,
    manifest: grouped,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: false,
  };
  const selection = new KeySelection({
    keys: ['{shop}1', '{shop}deleted'],
    scope: KeyScope.parse({ prefix: ['{shop}299'] }),
  });
  await mergeBackup({ ...options, selection });
  assert.deepEqual(await target.records.keys(), ['{shop}1', '{shop}299']);
  assert.deepEqual(selection.listUnmatched(), ['--key "{shop}deleted"']);
  await target.records.reset();
  const { counts, refused } = await mergeBackup(options);
  assert.deepEqual([counts, refused.lines], [{ ...zeroCounts, written: names.length }, []]);
  for (const name of names.filter((each) => each !== '{shop}8')) {
    const { version } = target.records.get(name) ?? {};
    assert.deepEqual(
      [version && Buffer.from(version.value).toString(), version?.contentType],
      [`value of ${name}`, 'text/x'],
    );
  }
  assert.deepEqual([target.records.has('{shop}8'), target.records.has('{shop}')], [false, true]);
});

test('a version that the cache of any node has evicted is not merged, since its delete may be evicted too [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const nodes = [
    await startStoredNode(t, { id: 'n1', folder }),
    await startStoredNode(t, { id: 'n2', folder }),
  ];
  const [one, two] = nodes.map(({ store }) => store);
  assert.ok(one !== undefined && two !== undefined);
  await one.putHint('n3' as NodeId, createRecord({ key: 'cache:hinted', value: 'deleted', wallMs: 1_000 }));
  await one.merge(createRecord({ key: 'cache:stale', value: 'deleted', wallMs: 1_000 }));
  await one.putHint('n3' as NodeId, createRecord({ key: 'cache:later', value: 'x', wallMs: 3_000 }));
  await one.merge(createRecord({ key: 'kept', value: 'x', wallMs: 1_000 }));
  const { backup, manifest } = await backUpNodes(folder, nodes);
  const state = { cuts: [{ prefix: 'cache:', cutMs: 2_000 }], settings: { caches: [], setAtMs: 0 } };
  await writeChecksummed(new FileDisk({ root: join(backup, 'n2') }), cacheFile, JSON.stringify(state));

  const { port, node: target } = await startHarness(t);
  using client = new RetryingClient({ host: '127.0.0.1', port });
  await mergeBackup({
    folder: backup,
    manifest,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: false,
  });
  assert.deepEqual(await target.records.keys(), ['cache:later', 'kept']);
});

/** Merges a backup of three replicas, of which only `holderIds` have the key, and of which `syncedIds` have a floor above its version. */
async function isMerged(
  t: TestContext,
  {
    holderIds,
    syncedIds,
    rebuildingId,
    hint,
  }: { holderIds: string[]; syncedIds: string[]; rebuildingId?: string; hint?: StoredRecord },
): Promise<boolean> {
  const folder = await temporaryFolder(t);
  const nodes = await Promise.all(['n1', 'n2', 'n3'].map((id) => startStoredNode(t, { id, folder })));
  const floors = Array.from({ length: 16 }, (_, partition) => ({ partition, floorMs: 2_000 }));
  for (const { name, store } of nodes) {
    if (holderIds.includes(name)) await store.merge(createRecord({ key: 'a', value: 'x', wallMs: 1_000 }));
    if (name === 'n1' && hint !== undefined) await store.putHint('n2' as NodeId, hint);
    if (syncedIds.includes(name)) await store.raiseFloors(floors);
    if (name === rebuildingId) await store.recordLoss('lost');
  }
  const { backup, manifest } = await backUpNodes(folder, nodes);
  const { port, node } = await startHarness(t);
  using client = new RetryingClient({ host: '127.0.0.1', port });
  await mergeBackup({
    folder: backup,
    manifest,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: false,
  });
  return node.records.has('a');
}

test('a deleted value that survives only on an outdated disk is not merged [slow]', async (t) => {
  assert.equal(await isMerged(t, { holderIds: ['n3'], syncedIds: ['n1', 'n2'] }), false);
  assert.equal(await isMerged(t, { holderIds: ['n3'], syncedIds: ['n1', 'n2', 'n3'] }), false);
});

test('a hinted expiry update is not merged if the replicas have purged its key [slow]', async (t) => {
  const record = createRecord({ key: 'a', value: 'x', wallMs: 1_000 });
  const { key, token, version } = record;
  const [dot, writeTimes] = [{ ...version.dot, wallMs: 3_000 }, computeExpiryUpdateTimes(record, 3_000)];
  const hint = encodeRecord({ key, dot, value: version.value, writeTimes }, crc32, token);
  assert.equal(await isMerged(t, { holderIds: [], syncedIds: ['n1', 'n2', 'n3'], hint }), false);
  assert.equal(await isMerged(t, { holderIds: ['n3'], syncedIds: ['n1', 'n2'], hint }), false);
  assert.ok(await isMerged(t, { holderIds: [], syncedIds: [], hint }));
  assert.ok(await isMerged(t, { holderIds: ['n2', 'n3'], syncedIds: ['n1', 'n2', 'n3'], hint }));
});

test('a value that replicas lack is merged unless a majority proves that it was deleted [slow]', async (t) => {
  const syncedIds = ['n1', 'n2', 'n3'];
  assert.ok(await isMerged(t, { holderIds: ['n3'], syncedIds: ['n1'] }));
  assert.ok(await isMerged(t, { holderIds: ['n2', 'n3'], syncedIds }));
  assert.ok(await isMerged(t, { holderIds: ['n3'], syncedIds, rebuildingId: 'n2' }));
});

test('a deleted value on an outdated disk is not merged although its key has a later record [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const nodes = await Promise.all(['n1', 'n2', 'n3'].map((id) => startStoredNode(t, { id, folder })));
  const [cart, lock] = [Buffer.from('cart/1'), Buffer.from('lock')];
  const createCart = (value: string, wallMs: number): StoredRecord => {
    const dot = { wallMs, counter: 0, actor: `${value}.test` };
    const sibling = { dot, contentType: '', expiresAtMs: 0, value: Buffer.from(value) };
    const state = { siblings: [sibling], causalContext: contextForDot(dot) };
    const key = { key: cart, token: murmurHash(cart) };
    return siblingRecord(key, state, deriveJoinedDot(state, undefined), crc32);
  };
  // The tombstone that a round stores when it leaves an absent key unchanged.
  const history = { ...nextHistory(undefined), written: { wallMs: 0, counter: 0 } };
  const dot = { wallMs: 3_000, counter: 0, actor: 'n1.test' };
  const rewrite = encodeRecord({ key: lock, dot, tombstone: true, history }, crc32, murmur3);
  const floors = Array.from({ length: 16 }, (_, partition) => ({ partition, floorMs: 2_000 }));
  for (const { name, store } of nodes) {
    const records =
      name === 'n3'
        ? [createCart('deleted', 1_000), createRecord({ key: lock, value: 'deleted', wallMs: 1_000 })]
        : [createCart('milk', 3_000), rewrite];
    for (const record of records) await store.merge(record);
    if (name !== 'n3') await store.raiseFloors(floors);
  }
  const { backup, manifest } = await backUpNodes(folder, nodes);

  const { port, node } = await startHarness(t);
  using client = new RetryingClient({ host: '127.0.0.1', port });
  await mergeBackup({
    folder: backup,
    manifest,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: true,
  });
  const values = (await node.records.list()).map(({ key, version }) => [
    Buffer.from(key).toString(),
    Buffer.from(version.value).toString(),
  ]);
  assert.deepEqual(values, [['cart/1', 'milk']]);
});

test('a version that a round rewrote unchanged is merged with its write time, not with its ballot', async (t) => {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder });
  const [dot, written] = [
    { wallMs: 3_000, counter: 0, actor: 'n1.test' },
    { wallMs: 1_000, counter: 0 },
  ];
  const [value, history] = [Buffer.from('old'), { ...nextHistory(undefined), written }];
  await source.store.merge(encodeRecord({ key: Buffer.from('value'), dot, value, history }, crc32, murmur3));
  await source.store.merge(
    encodeRecord({ key: Buffer.from('absent'), dot, tombstone: true, history }, crc32, murmur3),
  );
  const group = Buffer.from('{shop}');
  const migration = GroupTree.open(undefined, group, pageLimits).putMigrated(
    Buffer.from('{shop}1'),
    createCurrentValue({ value, contentType: '', expiresAtMs: 0, dot }),
    dot,
    { written },
  );
  assert.ok(migration.kind === 'put-trees');
  await source.store.mergeRun(buildBTreeRun(group, dot, migration), 'write');
  const { backup, manifest } = await backUpNodes(folder, [source]);

  const { port, node } = await startHarness(t);
  for (const key of ['value', 'absent', '{shop}1'])
    await node.records.set(createRecord({ key, value: 'new', wallMs: 2_000 }));
  using client = new RetryingClient({ host: '127.0.0.1', port });
  const { counts } = await mergeBackup({
    folder: backup,
    manifest,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: false,
  });
  assert.deepEqual(counts, { ...zeroCounts, newer: 3 });
});
