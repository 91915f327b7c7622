/**
 * Cuts the power at every disk operation of a workload that writes, checkpoints, compacts, stores and drops hints, closes and
 * reopens. Afterwards no acknowledged write is missing, and no dropped hint is back.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { isNodeId, type NodeId } from '../core/config.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { SimulatedCrash } from '../sim/disk/disk-faults.ts';
import { SimDisk } from '../sim/disk/sim-disk.ts';
import type { UnsyncedPolicy } from '../sim/disk/sim-inode.ts';
import { SimRandom } from '../sim/kernel/sim-random.ts';
import { openTestStore, testClock, type TestOptions } from '../../test/support/storage/log-store-harness.ts';
import type { LogStore } from './log-store.ts';
import { keyText, createRecord } from '../../test/support/storage/store-contract-records.ts';

const target = nodeId('n2');

/** Segments, checkpoints and batches so small that a short workload has many of each. */
const options: TestOptions = {
  segmentBytesMax: 700,
  preallocatedBytes: 90,
  checkpointAfterBytes: 1_500,
  compactionDeadBytesMin: 0,
  // The CPU throttle pauses maintenance after slow work. On a busy machine, the workload could then end before its first compaction.
  clock: { ...testClock, monotonicNow: () => 0 },
};

/** Acknowledged writes, and all writes that were begun. */
class Guarantees {
  readonly newest = new Map<string, StoredRecord>();
  readonly begun = new Map<string, StoredRecord[]>();
  readonly hints = new Map<string, 'kept' | 'dropped' | 'unsure'>();
  compactions = 0;

  async merge(store: LogStore, record: StoredRecord): Promise<void> {
    const name = keyText(record.key);
    this.begun.set(name, [...(this.begun.get(name) ?? []), record]);
    await store.merge(record);
    this.newest.set(name, record);
  }

  async hint(store: LogStore, record: StoredRecord): Promise<void> {
    this.hints.set(keyText(record.key), 'unsure');
    await store.putHint(target, record);
    this.hints.set(keyText(record.key), 'kept');
  }

  async drop(store: LogStore, record: StoredRecord): Promise<void> {
    this.hints.set(keyText(record.key), 'unsure');
    await store.removeHint(target, record);
    this.hints.set(keyText(record.key), 'dropped');
  }

  async check(store: LogStore): Promise<void> {
    for (const [name, record] of this.newest) {
      const stored = await store.get(record.key, record.token);
      assert.ok(stored !== undefined, 'an acknowledged record is there');
      const written = this.begun
        .get(name)
        ?.find((other) => other.version.checksum === stored.version.checksum);
      assert.deepEqual(Buffer.from(stored.bytes), Buffer.from(written?.bytes ?? []));
      assert.ok(stored.version.dot.wallMs >= record.version.dot.wallMs, 'and it is not an older one');
    }
    const hints = await store.readHints(target, 1_000);
    const stored = new Set(hints.map((hint) => keyText(hint.key)));
    for (const [name, state] of this.hints) {
      if (state === 'kept') assert.ok(stored.has(name), 'an acknowledged hint is there');
      if (state === 'dropped') assert.ok(!stored.has(name), 'a dropped hint is gone');
    }
    const status = store.status();
    assert.equal(status.lossReason, 'fresh', JSON.stringify(status.quarantined));
    for (const range of status.quarantined) assert.match(range.reason, /torn tail|failed write/);
  }
}

/** The workload: open, write, close, open again, write. */
async function live(disk: SimDisk, guarantees: Guarantees, more: TestOptions): Promise<void> {
  for (let start = 0; start < 2; start++) {
    const store = await openTestStore(disk.session(), { ...options, ...more });
    for (let batch = 0; batch < 8; batch++) {
      const wallMs = 1_000 + start * 100 + batch;
      await Promise.all([
        guarantees.merge(store, createRecord({ key: 'hot', value: `hot ${wallMs}`, wallMs })),
        guarantees.merge(store, createRecord({ key: `warm ${batch % 3}`, value: `${wallMs}`, wallMs })),
        guarantees.merge(store, createRecord({ key: `cold ${start} ${batch}`, wallMs })),
        guarantees.hint(store, createRecord({ key: `hint ${start} ${batch}`, wallMs })),
      ]);
      if (batch % 4 === 3) {
        const hinted = [batch - 1, batch - 2].map((number) => `hint ${start} ${number}`);
        await Promise.all(hinted.map((key) => guarantees.drop(store, createRecord({ key, wallMs: 5_000 }))));
      }
      if (batch === 5) await store.checkpoint();
    }
    await store.checkpoint();
    guarantees.compactions += store.status().compactions;
    await store.close();
  }
}

/** Cuts the power before disk operation `at` of the workload; returns the number of its operations. */
async function liveUntil(at: number, fate: UnsyncedPolicy, more: TestOptions): Promise<number> {
  const disk = new SimDisk({ random: new SimRandom(at) });
  const guarantees = new Guarantees();
  disk.unsyncedPolicy = fate;
  disk.beforeOperation = (_operation, _path, index) => {
    if (index === at) throw new SimulatedCrash();
  };
  const crashed = disk.whenCrashed();
  await Promise.race([live(disk, guarantees, more).catch(() => undefined), crashed]);
  const operations = disk.operationCount;
  // The power also fails during recovery, at a different operation each time, until a recovery completes.
  const second = operations + (at % 17);
  disk.beforeOperation = (_operation, _path, index) => {
    if (index === second) throw new SimulatedCrash();
  };
  const crashedAgain = disk.whenCrashed();
  const firstTry = openTestStore(disk.session(), { ...options, ...more }).catch(() => undefined);
  await Promise.race([firstTry, crashedAgain]);
  disk.beforeOperation = undefined;
  disk.crash({ unsynced: fate });
  const store = await openTestStore(disk.session(), { ...options, ...more });
  await guarantees.check(store);
  await guarantees.merge(store, createRecord({ key: 'hot', value: 'after', wallMs: 9_000 }));
  await store.close();
  const again = await openTestStore(disk.session(), { ...options, ...more });
  await guarantees.check(again);
  await again.close();
  return operations;
}

describe('a power cut', () => {
  // Together they cut at every operation: even operations lose unsynced data, odd ones tear it.
  for (const { fate, first, step } of [
    { fate: 'lose', first: 0, step: 2 },
    { fate: 'tear', first: 1, step: 2 },
    { fate: 'keep', first: 0, step: 7 },
  ] as const) {
    test(`before any disk operation loses nothing (unsynced bytes: ${fate}) [slow]`, async () => {
      const disk = new SimDisk();
      const guarantees = new Guarantees();
      await live(disk, guarantees, {});
      assert.ok(guarantees.compactions >= 2, 'the run is long enough to compact');
      for (let at = first; at < disk.operationCount; at += step) await liveUntil(at, fate, {});
    });
  }

  test('with durability "never" loses nothing that an explicit fsync had made durable [slow]', async () => {
    const relaxed: TestOptions = { ...options, durability: { mode: 'never' } };
    const disk = new SimDisk();
    const compactions = await liveRelaxed(disk, new Map(), relaxed);
    assert.ok(compactions >= 1);
    // The stride is odd, so that lost and torn writes alternate.
    for (let at = 0; at < disk.operationCount; at += 3) {
      const cut = new SimDisk({ random: new SimRandom(at) });
      cut.unsyncedPolicy = at % 2 === 0 ? 'lose' : 'tear';
      cut.beforeOperation = (_operation, _path, index) => {
        if (index === at) throw new SimulatedCrash();
      };
      const synced = new Map<string, StoredRecord>();
      const crashed = cut.whenCrashed();
      await Promise.race([liveRelaxed(cut, synced, relaxed).catch(() => undefined), crashed]);
      cut.beforeOperation = undefined;
      const store = await openTestStore(cut.session(), relaxed);
      for (const record of synced.values()) {
        const stored = await store.get(record.key, record.token);
        assert.ok(stored !== undefined && stored.version.dot.wallMs >= record.version.dot.wallMs);
      }
      await store.close();
    }
  });
});

/** A workload whose writes are guaranteed only after an explicit fsync. Returns the number of compactions. */
async function liveRelaxed(
  disk: SimDisk,
  synced: Map<string, StoredRecord>,
  more: TestOptions,
): Promise<number> {
  const store = await openTestStore(disk.session(), more);
  const written = new Map<string, StoredRecord>();
  for (let batch = 0; batch < 16; batch++) {
    const wallMs = 1_000 + batch;
    const records = ['hot', `warm ${batch % 3}`, `cold ${batch}`].map((key) =>
      createRecord({ key, value: 'x'.repeat(40), wallMs }),
    );
    await Promise.all(records.map((record) => store.merge(record)));
    for (const record of records) written.set(keyText(record.key), record);
    if (batch % 5 !== 2) continue;
    await store.sync();
    for (const [name, record] of written) synced.set(name, record);
  }
  const { compactions } = store.status();
  await store.close();
  return compactions;
}

function nodeId(text: string): NodeId {
  assert.ok(isNodeId(text));
  return text;
}
