import assert from 'node:assert/strict';
import { test } from 'node:test';

import { openTestStore } from '../../../test/support/storage/log-store-harness.ts';
import { countReads } from '../../../test/support/storage/store-listing.ts';
import { defaultTiming } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { exactTime } from '../../core/clock/time-bounds.ts';
import { StoreError } from '../../core/errors.ts';
import { NewPages, encodeVersionId, type PageId } from '../../core/btree/page-id.ts';
import { noPages, pageLimits, BTree } from '../../core/btree/btree.ts';
import { formatTreeName, type TreeName } from '../../core/btree/tree-name.ts';
import { encodeTreeValue } from '../../core/btree/tree-value.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import type { CancelTimer } from '../../ports/clock.ts';
import { silentObserver } from '../../ports/observer.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import type { LogStore } from '../../storage/log-store.ts';
import { createReplica } from '../../../test/support/node/replica-harness.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { Replica } from '../replica/replica.ts';
import { PageSweep } from './page-sweep.ts';
import { TreeCompleteness } from '../pages/tree-completeness.ts';
import { TaskList } from '../base/background-task.ts';

const key = new TextEncoder().encode('board');
const began = encodeVersionId({ wallMs: 1, counter: 0, actor: 'n1.a' });

/** Writes a version whose pages are all new. */
async function write(store: LogStore, wallMs: number, limits = pageLimits): Promise<StoredRecord> {
  const dot = { wallMs, counter: 0, actor: 'n1.a' };
  const entries = Array.from({ length: 3_000 }, (_, number) => {
    const value = new TextEncoder().encode(`${wallMs} ${number}`);
    return { key: new Uint8Array(0), value, expiresAtMs: 0 };
  });
  const added = new NewPages(dot);
  const value = encodeTreeValue(began, [BTree.of(entries, noPages, limits).write(added)]);
  const history = { ancestors: [], isComplete: true, isRewrite: false };
  const root = encodeRecord({ key, dot, value, history, isTree: true }, crc32, murmur3);
  const pages = added.pages.map(({ id, bytes }) => ({
    tree: formatTreeName(root.token, began),
    record: encodeRecord({ key: id, dot, value: bytes }, crc32, murmur3),
  }));
  await store.mergeRun(buildRun([root], crc32, pages), 'write');
  return root;
}

/** A rewrite of a version, as a round makes it to confirm the newest version. */
function recordAt({ version }: StoredRecord, wallMs: number): StoredRecord {
  const history = { ancestors: [], isComplete: true, isRewrite: true };
  const dot = { wallMs, counter: 0, actor: 'n1.a' };
  return encodeRecord({ key, dot, value: version.value, history, isTree: true }, crc32, murmur3);
}

const owner = { owns: () => true, isReceivingTree: () => false };

async function sweep(
  store: LogStore,
  decided: StoredRecord | undefined,
  options?: Parameters<typeof sweepOf>[2],
): Promise<void> {
  await sweepOf(store, () => decided, options).sweep(new AbortController().signal);
}

/** A sweep whose round chooses `decided` as the newest version. `meanwhile` runs while this node waits for it. */
function sweepOf(
  store: LogStore,
  decided: () => StoredRecord | undefined,
  {
    meanwhile = () => Promise.resolve(),
    replica = owner,
    fetch = () => Promise.resolve([]),
  }: {
    readonly fetch?: (tree: TreeName, ids: readonly PageId[]) => Promise<StoredRecord[]>;
    readonly meanwhile?: () => Promise<unknown>;
    readonly replica?: Pick<Replica, 'owns' | 'isReceivingTree'>;
  } = {},
): PageSweep {
  const clock = {
    startTimer: (_: number, callback: () => void): CancelTimer => {
      void meanwhile().then(callback);
      return () => undefined;
    },
  };
  const nodeContext = {
    clock,
    nodeClock: { timeBounds: () => exactTime(0) },
    config: { timing: { ...defaultTiming, requestTimeoutMs: 100 } },
    observer: silentObserver,
    tasks: new TaskList(),
    placement: { partitions: 16 },
    pages: {},
    replica,
    siblingKeys: new SiblingKeys(),
    consensus: { settle: () => Promise.resolve(decided()) },
  } as unknown as NodeContext;
  const exchange = { store: store.pages, fetch };
  const completeness = new TreeCompleteness({ exchange, checksum: crc32 });
  return new PageSweep({ nodeContext, store, completeness, isAuthoritative: () => true });
}

test('pages are deleted only up to a chosen version that this node holds', async () => {
  const store = await openTestStore(new SimDisk().session());
  const [first, second, last] = [await write(store, 10), await write(store, 20), await write(store, 30)];
  const pages = (): number => store.pages.stored()[0]?.pages ?? 0;
  const ofVersion = pages() / 3;
  await sweep(store, undefined);
  assert.equal(pages(), 3 * ofVersion, 'the owners did not agree');
  await sweep(store, recordAt(last, 40));
  assert.equal(pages(), 3 * ofVersion, 'this node holds an earlier version');
  await sweep(store, first);
  assert.equal(pages(), 3 * ofVersion, 'later ones may be made from it');
  // Version 30 is here, and may never take effect: the next one is then made from version 20.
  await sweep(store, second);
  assert.equal(pages(), 2 * ofVersion);
  await sweep(store, last);
  assert.equal(pages(), ofVersion);
});

test('a node whose disk is the slowest of all replicas deletes pages too', async () => {
  const store = await openTestStore(new SimDisk().session());
  await write(store, 10);
  const decided = recordAt(await write(store, 20), 30);
  const pages = (): number => store.pages.stored()[0]?.pages ?? 0;
  const ofVersion = pages() / 2;
  await sweep(store, decided, { meanwhile: () => store.mergeRun(buildRun([decided], crc32), 'write') });
  assert.equal(pages(), ofVersion);
});

test('a version that the disk refuses to read for a moment keeps its pages', async () => {
  const disk = new SimDisk();
  const store = await openTestStore(disk.session());
  const { token } = await write(store, 10);
  await store.raiseFloors([{ partition: partitionOf(token, 16), floorMs: 20 }]);
  const held = store.pages.stored();
  disk.beforeOperation = (operation) => {
    if (operation === 'read') throw new StoreError('DISK_READ_FAILED', 'i/o error');
  };
  for (const isOwner of [true, false]) {
    await sweep(store, undefined, { replica: { ...owner, owns: () => isOwner } });
    assert.deepEqual(store.pages.stored(), held);
  }
});

test('pages from below the tombstone floor are kept while their version is being received', async () => {
  const giver = await openTestStore(new SimDisk().session());
  const root = await write(giver, 10, { pageBytesMax: 96, inlineBytesMax: 12 });
  const store = await openTestStore(new SimDisk().session());
  await store.raiseFloors([{ partition: partitionOf(root.token, 16), floorMs: 20 }]);
  let sweeps = 0;
  const trees = new TreeCompleteness({
    exchange: {
      store: store.pages,
      fetch: async (tree, names) => {
        if (store.pages.stored().length > 0) {
          sweeps++;
          await sweep(store, undefined, { replica });
        }
        const records = await Promise.all(names.map((name) => giver.pages.get(tree, name)));
        return records.filter((record) => record !== undefined);
      },
    },
    checksum: crc32,
  });
  const replica: Replica = createReplica(store, { trees });
  assert.deepEqual(await replica.putDurably(buildRun([root], crc32), { origin: 0, path: 'hand-back' }), []);
  assert.ok(sweeps > 0);
  assert.deepEqual(store.pages.stored(), giver.pages.stored());
});

test('a tree is read again only after its pages, its key or the floor that it waits for have changed', async () => {
  const disk = new SimDisk();
  const store = await openTestStore(disk.session());
  const task = sweepOf(store, () => decided);
  const readsOfSweep = async (): Promise<number> => {
    const reads = countReads(disk);
    await task.sweep(new AbortController().signal);
    return reads();
  };
  const { token } = await write(store, 10);
  const held = store.pages.stored();
  assert.deepEqual([await readsOfSweep(), await readsOfSweep()], [1, 0]);
  await store.raiseFloors([{ partition: partitionOf(token, 16), floorMs: 5 }]);
  assert.equal(await readsOfSweep(), 0);

  const decided = await write(store, 20);
  await readsOfSweep();
  assert.deepEqual(store.pages.stored(), held, 'the pages of the first version are gone');
  assert.deepEqual([await readsOfSweep(), await readsOfSweep()], [1, 0]);

  // Only the key changes, and the pages wait for the floor.
  await store.removeRecord(decided);
  await store.merge(
    encodeRecord({ key, dot: { wallMs: 30, counter: 0, actor: 'n1.a' }, value: key }, crc32, murmur3),
  );
  assert.deepEqual([await readsOfSweep(), await readsOfSweep()], [1, 0]);
  await store.raiseFloors([{ partition: partitionOf(token, 16), floorMs: 40 }]);
  await readsOfSweep();
  assert.deepEqual(store.pages.stored(), []);
});

for (const moment of ['during', 'just after']) {
  test(`a page that is found corrupt ${moment} the repair of another is repaired too`, async () => {
    const disk = new SimDisk();
    const [store, giver] = [
      await openTestStore(disk.session()),
      await openTestStore(new SimDisk().session()),
    ];
    const [root] = await Promise.all([store, giver].map((each) => write(each, 10)));
    const completeness = new TreeCompleteness({
      exchange: { store: giver.pages, fetch: () => Promise.resolve([]) },
      checksum: crc32,
    });
    const ids = (await completeness.listReachablePages(root ?? assert.fail())) ?? [];
    const { tree } = store.pages.stored()[0] ?? assert.fail();
    const corrupt = async (id: PageId = assert.fail()): Promise<void> => {
      const { bytes } = (await giver.pages.get(tree, id)) ?? assert.fail();
      const path = disk.paths().find((name) => name.endsWith('.seg')) ?? '';
      disk.corrupt(path, Buffer.from(disk.readNow(path) ?? []).indexOf(bytes) + bytes.length - 1, 0x10);
      assert.equal(await store.pages.get(tree, id), undefined);
    };
    let fetchCount = 0;
    const task = sweepOf(store, () => undefined, {
      fetch: async (_, names) => {
        if (fetchCount++ === 0 && moment === 'during') await corrupt(ids.at(-1));
        const records = await Promise.all(names.map((name) => giver.pages.get(tree, name)));
        return records.filter((record) => record !== undefined);
      },
    });
    const { signal } = new AbortController();
    await corrupt(ids.at(-2));
    await task.sweep(signal);
    if (moment === 'just after') await corrupt(ids.at(-1));
    await task.sweep(signal);
    assert.deepEqual([fetchCount, store.pages.stored()[0]?.corruptPages], [2, 0]);
  });
}
