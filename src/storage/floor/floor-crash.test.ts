/**
 * Cuts the power at every disk operation of a workload that deletes, raises tombstone floors, checkpoints, and compacts with
 * forgotten entries still in the log. Forgotten versions must not come back, and the floor must refuse older versions.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { errorCodeOf } from '../../core/errors.ts';
import { compareVersions } from '../../core/record/merge.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { isCollectable } from '../../core/floor/tombstone-floor.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { finishesBeforePowerCut } from '../../../test/support/storage/power-cut.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import type { UnsyncedPolicy } from '../../sim/disk/sim-inode.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import { snapshotDirectory } from '../recovery/checkpoint-file.ts';
import { openTestStore, type TestOptions } from '../../../test/support/storage/log-store-harness.ts';
import type { LogStore } from '../log-store.ts';
import { logDirectory } from '../log/segment-name.ts';
import { keyText, createRecord } from '../../../test/support/storage/store-contract-records.ts';

const partitions = 16;
/** FLOOR_CRASH_STEP=1 cuts at every disk operation. By default one of the tests cuts at every seventh. */
const step = Number(process.env['FLOOR_CRASH_STEP'] ?? 21);

/** So small that compactions also start automatically. */
const options: TestOptions = {
  segmentBytesMax: 700,
  compactionDeadBytesMin: 0,
  checkpointAfterBytes: 1_500,
  compactionBytesPerSecond: 1e9,
};

/** The acknowledged changes. */
class Guarantees {
  readonly versions = new Map<string, StoredRecord[]>();
  floorMs = 0;
  waitingBytes = 0;

  async merge(store: LogStore, record: StoredRecord): Promise<void> {
    await store.merge(record);
    const name = keyText(record.key);
    this.versions.set(name, [...(this.versions.get(name) ?? []), record]);
  }

  async raise(store: LogStore, floorMs: number): Promise<void> {
    await store.raiseFloors(Array.from({ length: partitions }, (_, partition) => ({ partition, floorMs })));
    this.floorMs = floorMs;
    this.waitingBytes = Math.max(this.waitingBytes, store.status().collectedBytes);
  }

  async check(store: LogStore): Promise<void> {
    for (const versions of this.versions.values()) {
      const newest = versions.reduce((left, right) =>
        compareVersions(left.version, right.version) > 0 ? left : right,
      );
      await this.#checkKey(store, newest);
      for (const older of versions) await store.merge(older).catch(expectStale);
      await this.#checkKey(store, newest);
    }
    assert.deepEqual(store.status().lossReason, false, JSON.stringify(store.status().quarantined));
  }

  async #checkKey(store: LogStore, newest: StoredRecord): Promise<void> {
    const floorMs = store.partitionFloor(partitionOf(newest.token, partitions));
    assert.ok(floorMs >= this.floorMs, 'a floor that was raised stays');
    const stored = await store.get(newest.key, newest.token);
    const isForgotten = stored === undefined && isCollectable(newest.version, floorMs);
    const isStored = stored !== undefined && compareVersions(stored.version, newest.version) >= 0;
    assert.ok(
      isForgotten || isStored,
      'the newest version is held, or forgotten below a floor that is on the disk',
    );
  }
}

function expectStale(error: unknown): void {
  assert.equal(errorCodeOf(error), 'STALE_VERSION');
}

async function open(disk: SimDisk): Promise<LogStore> {
  const store = await openTestStore(disk.session(), options);
  await store.clearLoss();
  return store;
}

async function live(disk: SimDisk, guarantees: Guarantees): Promise<void> {
  for (let start = 0; start < 2; start++) {
    const store = await open(disk);
    for (let round = 0; round < 3; round++) {
      const wallMs = 1_000 + start * 1_000 + round * 100;
      const names = ['a', 'b', 'c', `d ${start} ${round}`, `e ${start} ${round}`];
      for (const name of names)
        await guarantees.merge(store, createRecord({ key: name, value: name, wallMs }));
      await Promise.all(
        names.map((name) =>
          guarantees.merge(store, createRecord({ key: name, tombstone: true, wallMs: wallMs + 1 })),
        ),
      );
      await guarantees.merge(
        store,
        createRecord({ key: `kept ${start} ${round}`, value: 'k'.repeat(90), wallMs }),
      );
      await Promise.all([guarantees.raise(store, wallMs + 10), store.checkpoint()]);
      await guarantees.merge(store, createRecord({ key: 'b', value: 'again', wallMs: wallMs + 20 }));
    }
    await store.compactNow();
    await store.close();
  }
}

/** Cuts the power before disk operation `at` of the workload, and checks the remaining data, with checkpoints and without. */
async function liveUntil(at: number, fate: UnsyncedPolicy): Promise<void> {
  const disk = new SimDisk({ random: new SimRandom(at) });
  const guarantees = new Guarantees();
  disk.unsyncedPolicy = fate;
  await finishesBeforePowerCut(disk, at, () => live(disk, guarantees));
  disk.crash({ unsynced: fate });
  const store = await open(disk);
  await guarantees.check(store);
  await store.close();
  for (const folder of [snapshotDirectory, logDirectory]) {
    for (const path of disk.paths()) {
      if (path.startsWith(`${folder}/`) && !path.endsWith('.seg')) disk.removeNow(path);
    }
  }
  const rebuilt = await open(disk);
  await guarantees.check(rebuilt);
  await rebuilt.close();
}

describe('a power cut while floors rise and forgotten entries are compacted', () => {
  for (const { fate, first } of [
    { fate: 'lose', first: 0 },
    { fate: 'tear', first: 7 },
    { fate: 'keep', first: 14 },
  ] as const) {
    test(`brings nothing back, before whichever disk operation (unsynced bytes: ${fate}) [slow]`, async () => {
      const disk = new SimDisk();
      const guarantees = new Guarantees();
      await live(disk, guarantees);
      assert.ok(guarantees.waitingBytes > 0, 'forgotten entries wait in the log');
      for (let at = first; at < disk.operationCount; at += step) await liveUntil(at, fate);
    });
  }
});
