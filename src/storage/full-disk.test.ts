/** A disk that fills up and never grows: deletes alone make it writable again. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { crc32 } from '../core/bytes/crc32.ts';
import type { NodeId } from '../core/config.ts';
import { errorCodeOf, StoreError } from '../core/errors.ts';
import { NewPages, encodeVersionId } from '../core/btree/page-id.ts';
import { noPages, BTree } from '../core/btree/btree.ts';
import { formatTreeName } from '../core/btree/tree-name.ts';
import { encodeTreeValue } from '../core/btree/tree-value.ts';
import { buildRun } from '../core/record/entry-run.ts';
import { encodeRecord, type StoredRecord } from '../core/record/record.ts';
import { murmur3 } from '../core/ring/partitioner.ts';
import { SimDisk } from '../sim/disk/sim-disk.ts';
import { SimRandom } from '../sim/kernel/sim-random.ts';
import { openTestStore, testClock, type TestOptions } from '../../test/support/storage/log-store-harness.ts';
import { finishesBeforePowerCut } from '../../test/support/storage/power-cut.ts';
import { assertStored, createRecord, wholeRing } from '../../test/support/storage/store-contract-records.ts';
import type { LogStore } from './log-store.ts';
import { replenishReserve } from './node-files/reserve.ts';
import { storageLimits } from './storage-limits.ts';
import type { MergeResult } from './store.ts';

const small = { segmentBytesMax: 16_000 } satisfies TestOptions;
/** Includes the reserve for the node's state files. */
const capacityBytes = 200_000 + storageLimits.reserveBytes;

/** A store on a full disk, with a clock that the test moves. */
class FullDisk {
  readonly disk: SimDisk;
  nowMs = 0;

  constructor(disk = new SimDisk({ capacityBytes })) {
    this.disk = disk;
  }

  async open(): Promise<LogStore> {
    await replenishReserve(this.disk);
    const clock = { ...testClock, monotonicNow: () => this.nowMs };
    return await openTestStore(this.disk.session(), { ...small, clock });
  }

  /** Does the work of the node's heartbeats. */
  async beat(store: LogStore, count = 1): Promise<void> {
    for (let beat = 0; beat < count && store.status().state !== 'open'; beat++) {
      this.nowMs += 6_000;
      await store.probeDisk();
    }
  }
}

const valueOf = (number: number, wallMs = 1_000): StoredRecord =>
  createRecord({ key: `key ${number}`, value: `${number}`.padEnd(600, '.'), wallMs });

const deleteOf = (number: number): StoredRecord =>
  createRecord({ key: `key ${number}`, tombstone: true, wallMs: 2_000 });

/** Writes values until one is refused; returns their number. */
async function fill(store: LogStore, from = 0): Promise<number> {
  for (let number = from; ; number++) {
    const error = await store.merge(valueOf(number)).then(
      () => undefined,
      (refusal: unknown) => refusal,
    );
    if (error === undefined) continue;
    assert.ok(error instanceof Error && 'code' in error && error.code === 'DISK_FULL');
    return number;
  }
}

describe('a full disk of constant size', () => {
  test('gives no reserved space to a write that was admitted before the reserve was released', async () => {
    const full = new FullDisk();
    const store = await full.open();
    for (let number = 0; number < 20; number++) await store.merge(valueOf(number));
    await store.checkpoint();
    full.disk.capacityBytes = full.disk.usedBytes;
    let queued: Promise<unknown> | undefined;
    full.disk.beforeOperation = (operation) => {
      if (operation === 'write') queued ??= store.merge(createRecord({ key: 'new' })).catch(errorCodeOf);
    };
    await store.merge(deleteOf(0));
    assert.equal(await queued, 'DISK_FULL');
  });

  test('replaces a corrupt version while its reserve is in use', async () => {
    const full = new FullDisk();
    const store = await full.open();
    const [older, newer] = [valueOf(-1, 1_500), valueOf(-1, 1_600)];
    await store.merge(newer);
    await fill(store);
    for (let number = 0; number < 15; number++) await store.merge(deleteOf(number));
    const path = full.disk.paths().find((each) => each.endsWith('.seg')) ?? assert.fail();
    const offset = Buffer.from(full.disk.readNow(path) ?? []).indexOf(Buffer.from(newer.bytes));
    full.disk.corrupt(path, offset + newer.bytes.length - 1, 1);
    await assert.rejects(async () => await store.get(newer.key, newer.token), { code: 'RECORD_CORRUPT' });
    const [corrupt = assert.fail()] = await store.listCorrupt(wholeRing, 1);
    full.disk.capacityBytes += 1_000;
    // The checkpoint that follows the replacement finds no space.
    await assert.rejects(
      store.replaceCorrupt(corrupt, [older]),
      /not enough disk space to write a checkpoint/,
    );
    await assertStored(store, older);
  });

  test('removes hints although its reserve is too small for all removals at once', async () => {
    const full = new FullDisk();
    const store = await full.open();
    const target = 'n2' as NodeId;
    const hints: StoredRecord[] = [];
    while (store.status().state === 'open') {
      const hint = valueOf(hints.length);
      await store.putHint(target, hint).then(
        () => hints.push(hint),
        () => undefined,
      );
    }
    for (let pass = 0; pass < 40 && store.hints().length > 0; pass++) {
      await Promise.allSettled(hints.map((hint) => store.removeHint(target, hint)));
      await full.beat(store);
    }
    await full.beat(store, 5);
    assert.deepEqual([store.hints(), store.status().state], [[], 'open']);
    await store.close();
  });

  test('accepts deletes while it refuses values, and deletes alone make it writable again', async () => {
    const full = new FullDisk();
    const store = await full.open();
    const count = await fill(store);
    assert.ok(count > 150, `only ${count} values fitted`);
    assert.equal(store.status().state, 'full');
    for (let number = 10; number < 20; number++) await store.merge(deleteOf(number));
    for (let number = 20; number < 30; number++) {
      await store.merge(deleteOf(number));
      // A value is refused even if it would fit into the space that the reserve leaves for deletes.
      await assert.rejects(store.merge(createRecord({ key: 'short' })), {
        code: 'DISK_FULL',
        retryable: true,
      });
    }
    for (let number = 30; number < count; number++) {
      await store.merge(deleteOf(number));
      if (number % 20 === 0) await full.beat(store);
    }
    await full.beat(store, 5);
    assert.equal(store.status().state, 'open', store.status().reason);
    const again = (await fill(store, 1_000)) - 1_000;
    assert.ok(again > count / 3, `${again} values fit again after ${count}`);
    await assertStored(store, ...Array.from({ length: 10 }, (_, number) => valueOf(number)));
  });

  test('frees segments of which only every second entry is dead', async () => {
    const full = new FullDisk();
    const store = await full.open();
    const count = await fill(store);
    for (let number = 0; number < count; number += 2) {
      await store.merge(deleteOf(number));
      if (number % 20 === 0) await full.beat(store);
    }
    await full.beat(store, 5);
    assert.equal(store.status().state, 'open', store.status().reason);
    await store.merge(valueOf(1_000));
    const kept = Array.from({ length: Math.floor(count / 2) }, (_, number) => valueOf(2 * number + 1));
    await assertStored(store, ...kept);
  });

  test('recovers its space and loses nothing, whenever the power fails [slow]', async () => {
    const filled = new FullDisk();
    const before = await filled.open();
    const count = await fill(before);
    await before.sync();
    const content = filled.disk.snapshot();
    for (let cut = 5; cut < 600; cut += 67) {
      const random = new SimRandom(cut);
      const full = new FullDisk(new SimDisk({ capacityBytes, random }));
      full.disk.replace(content);
      full.disk.unsyncedPolicy = cut % 2 === 0 ? 'tear' : 'keep';
      const deleted = new Set<number>();
      const empty = async (store: LogStore): Promise<void> => {
        for (let number = 10; number < count; number++) {
          if (deleted.has(number)) continue;
          await store.merge(deleteOf(number));
          deleted.add(number);
          if (number % 20 === 0) await full.beat(store);
        }
      };
      const store = await full.open();
      await finishesBeforePowerCut(full.disk, cut, () => fill(store, 1_000).then(() => empty(store)));
      full.disk.crash();
      const restarted = await full.open();
      await fill(restarted, 2_000);
      await empty(restarted);
      await full.beat(restarted, 5);
      assert.equal(restarted.status().state, 'open', `cut at ${cut}: ${restarted.status().reason}`);
      await restarted.merge(valueOf(3_000));
      await assertStored(restarted, ...Array.from({ length: 10 }, (_, number) => valueOf(number)));
      for (const number of deleted) await assertStored(restarted, deleteOf(number));
    }
  });

  test('recovers its space even if other files have taken the space of the reserve', async () => {
    const full = new FullDisk();
    const store = await full.open();
    const count = await fill(store);
    await store.close();
    full.disk.removeNow('log/reserve');
    full.disk.capacityBytes = full.disk.usedBytes + 5_000;
    const reopened = await full.open();
    await fill(reopened, 1_000);
    // A few deletes fit, and free space for further deletes.
    for (let number = 0, refusals = 0; number < count;) {
      const isTaken = await reopened.merge(deleteOf(number)).then(
        () => true,
        () => false,
      );
      if (isTaken) number++;
      else await full.beat(reopened);
      assert.ok(isTaken || refusals++ < 50, `${number} deletes were taken`);
    }
    await full.beat(reopened, 5);
    assert.equal(reopened.status().state, 'open', reopened.status().reason);
  });

  test('accepts a tree and its pages only if the tree loses an entry', async () => {
    const full = new FullDisk();
    const store = await full.open();
    await treeOf(store, { entries: 40, wallMs: 1_000 });
    await fill(store);
    await store.merge(deleteOf(0));
    const used = store.status().logEntries;
    for (const entries of [41, 40]) {
      const refusal = await treeOf(store, { entries, wallMs: 2_000 });
      assert.equal(refusal instanceof StoreError && refusal.code, 'DISK_FULL', `${entries} entries`);
    }
    assert.equal(store.status().logEntries, used, 'pages of what was refused take no space');
    assert.deepEqual(await treeOf(store, { entries: 39, wallMs: 2_000 }), { changed: true });
  });

  test('collects tombstones below the floor, and then removes their log entries', async () => {
    const full = new FullDisk();
    const store = await full.open();
    const count = await fill(store);
    for (let number = 0; number < count; number++) {
      await store.merge(deleteOf(number));
      if (number % 20 === 0) await full.beat(store);
    }
    full.disk.capacityBytes = full.disk.usedBytes;
    await store.raiseFloors(Array.from({ length: 16 }, (_, partition) => ({ partition, floorMs: 3_000 })));
    assert.equal(store.status().keys, 0);
  });

  test('removes a file only once no checkpoint refers to it', async () => {
    const full = new FullDisk();
    const store = await full.open();
    for (let number = 0; number < 40; number++) await store.merge(valueOf(number));
    await store.checkpoint();
    const count = await fill(store, 40);
    let removed = 0;
    full.disk.beforeOperation = (operation, path) => {
      if (operation !== 'remove' || !path.endsWith('.seg')) return;
      removed++;
      const newest = full.disk.paths().findLast((name) => name.endsWith('.ckpt')) ?? '';
      const names = Buffer.from(full.disk.readDurable(newest) ?? []);
      assert.ok(!names.includes(path.slice('log/'.length)), `${newest} names ${path}`);
    };
    for (let number = 0; number < count; number++) {
      await store.merge(deleteOf(number));
      if (number % 20 === 0) await full.beat(store);
    }
    assert.ok(removed > 0);
  });
});

describe('writes that arrive together and exceed a segment', () => {
  const arrivals = {
    singly: (store: LogStore, records: StoredRecord[]) =>
      Promise.all(records.map((each) => store.merge(each))),
    'as one run': (store: LogStore, records: StoredRecord[]) =>
      store.mergeRun(buildRun(records, crc32), 'handoff'),
  };
  for (const [how, merge] of Object.entries(arrivals)) {
    test(`are reclaimed on a full disk if they arrived ${how}`, async () => {
      const full = new FullDisk();
      const store = await full.open();
      const values = Array.from({ length: 200 }, (_, number) => valueOf(number));
      await merge(store, values);
      await fill(store, values.length);
      for (let number = 0; number < values.length; number += 2) {
        await store.merge(deleteOf(number));
        if (number % 20 === 0) await full.beat(store);
      }
      await full.beat(store, 5);
      assert.equal(store.status().state, 'open', store.status().reason);
      await assertStored(store, ...values.filter((_, number) => number % 2 === 1));
    });
  }

  test('leave no segment beyond its size if they are the pages of one version', async () => {
    const full = new FullDisk();
    const store = await full.open();
    assert.ok(!((await treeOf(store, { entries: 1_000, wallMs: 1_000 })) instanceof StoreError));
    const files = await full.disk.list('log');
    const segments = files.filter(({ name }) => name.endsWith('.seg'));
    const sizes = await Promise.all(
      segments.map(async ({ name }) => await (await full.disk.open(`log/${name}`, 'read')).size()),
    );
    assert.ok(sizes.length > 2 && Math.max(...sizes) <= small.segmentBytesMax, sizes.join());
  });

  test('store no version whose pages the disk has refused', async () => {
    const full = new FullDisk();
    const store = await full.open();
    // The last pages and the version would fit, but not a whole segment of pages.
    full.disk.capacityBytes = full.disk.usedBytes + small.segmentBytesMax - 1_000;
    const outcome = await treeOf(store, { entries: 1_000, wallMs: 1_000 });
    assert.ok(outcome instanceof StoreError && outcome.code === 'DISK_FULL');
    assert.equal(store.status().keys, 0);
  });
});

/** Merges a list with this many entries, all of whose pages are new. */
async function treeOf(
  store: LogStore,
  { entries, wallMs }: { readonly entries: number; readonly wallMs: number },
): Promise<MergeResult | StoreError | undefined> {
  const key = new TextEncoder().encode('list');
  const dot = { wallMs, counter: 0, actor: 'n1.a' };
  const began = encodeVersionId({ ...dot, wallMs: 1 });
  const value = new Uint8Array(10);
  const list = Array.from({ length: entries }, () => ({ key: new Uint8Array(0), value, expiresAtMs: 0 }));
  const added = new NewPages(dot);
  const tree = BTree.of(list, noPages, { pageBytesMax: 64, inlineBytesMax: 16, rootBytesMax: 64 });
  const history = { ancestors: [], isComplete: true, isRewrite: false };
  const root = encodeRecord(
    { key, dot, value: encodeTreeValue(began, [tree.write(added)]), history, isTree: true },
    crc32,
    murmur3,
  );
  const pages = added.pages.map(({ id, bytes }) => ({
    tree: formatTreeName(root.token, began),
    record: encodeRecord({ key: id, dot, value: bytes }, crc32, murmur3),
  }));
  const [outcome] = await store.mergeRun(buildRun([root], crc32, pages), 'handoff');
  return outcome;
}
