/** The loss of the log's last files is reported, and a crash or a failed write is not mistaken for it. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import {
  openOnDisk,
  openTestStore,
  type TestOptions,
} from '../../../test/support/storage/log-store-harness.ts';
import { finishesBeforePowerCut } from '../../../test/support/storage/power-cut.ts';
import { assertStored, createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { silentObserver, type Observer } from '../../ports/observer.ts';
import type { SimDisk } from '../../sim/disk/sim-disk.ts';
import type { LogStore } from '../log-store.ts';
import { refuseNewerFormats } from '../recovery/format-check.ts';
import { logBoundFile } from './log-bound.ts';

/** Each record fills a segment. */
const options: TestOptions = { segmentBytesMax: 32_768 };
const recordOf = (key: string): ReturnType<typeof createRecord> =>
  createRecord({ key, value: 'x'.repeat(20_000) });
const records = ['a', 'b', 'c'].map(recordOf);

const segmentsOf = (disk: SimDisk): string[] => disk.paths().filter((path) => path.endsWith('.seg'));
const lastSegmentOf = (disk: SimDisk): string => segmentsOf(disk).at(-1) ?? assert.fail();

const damages: Readonly<Record<string, (disk: SimDisk) => void>> = {
  'the last segment is deleted': (disk) => disk.removeNow(lastSegmentOf(disk)),
  'the last segment is emptied': (disk) => disk.truncateNow(lastSegmentOf(disk), 0),
  'two segments are deleted': (disk) => {
    for (const path of segmentsOf(disk).slice(-2)) disk.removeNow(path);
  },
  'all segments and checkpoints are deleted': (disk) => {
    for (const path of disk.paths()) if (/\.(?:seg|ckpt)$/.test(path)) disk.removeNow(path);
  },
  'all segments are emptied': (disk) => {
    for (const path of segmentsOf(disk)) disk.truncateNow(path, 0);
  },
};

/** Opens a store that has the records, each in its own segment, and reports no loss. */
async function openFilled(
  more: TestOptions = {},
): Promise<{ readonly disk: SimDisk; readonly store: LogStore }> {
  const { disk, store } = await openOnDisk({ ...options, ...more });
  await store.clearLoss();
  for (const record of records) await store.merge(record);
  await store.sync();
  assert.equal(segmentsOf(disk).length, records.length);
  return { disk, store };
}

/** Cuts the power, damages the disk, and opens the store again. */
async function restart(disk: SimDisk, damage?: (disk: SimDisk) => void): Promise<LogStore> {
  disk.crash();
  damage?.(disk);
  await refuseNewerFormats(disk);
  return await openTestStore(disk.session(), options);
}

const deleteLastSegment = (disk: SimDisk): void => disk.removeNow(lastSegmentOf(disk));

for (const [name, damage] of Object.entries(damages)) {
  describe(`if ${name}`, () => {
    for (const mode of ['always', 'never'] as const) {
      test(`under durability ${mode}, the loss is reported until it is cleared`, async () => {
        const { disk } = await openFilled({ durability: { mode } });
        assert.equal((await restart(disk, damage)).status().lossReason, 'damaged');
        const restarted = await restart(disk);
        assert.equal(restarted.status().lossReason, 'damaged');
        await restarted.clearLoss();
        assert.equal((await restart(disk)).status().lossReason, false);
      });
    }

    test('the loss is reported although an earlier checkpoint is usable', async () => {
      const { disk, store } = await openFilled();
      await store.close();
      const reopened = await restart(disk);
      for (const key of ['d', 'e']) await reopened.merge(recordOf(key));
      assert.equal((await restart(disk, damage)).status().lossReason, 'damaged');
    });
  });
}

test('the operator is told what is missing', async () => {
  const { disk } = await openFilled();
  disk.crash();
  deleteLastSegment(disk);
  const logged: unknown[] = [];
  const observer: Observer = {
    ...silentObserver,
    log: (level, event, _message, fields) => void logged.push([level, event, fields]),
  };
  await openTestStore(disk.session(), { ...options, observer });
  assert.deepEqual(logged[0], ['error', 'log.end-missing', { entries: 2, entriesMin: 3 }]);
});

test('the segment that is written after a loss is covered too', async () => {
  const { disk } = await openFilled();
  const store = await restart(disk, deleteLastSegment);
  await store.clearLoss();
  await store.merge(recordOf('d'));
  assert.equal((await restart(disk, deleteLastSegment)).status().lossReason, 'damaged');
});

test('a loss is not forgotten if the power fails during recovery', async () => {
  for (let at = 0, isFinished = false; !isFinished; at++) {
    const { disk } = await openFilled();
    disk.crash();
    deleteLastSegment(disk);
    isFinished = await finishesBeforePowerCut(disk, at, () => openTestStore(disk.session(), options));
    assert.equal((await restart(disk)).status().lossReason, 'damaged', `at operation ${at}`);
  }
});

test('a loss is not forgotten if its marker file cannot be written', async () => {
  const { disk } = await openFilled();
  const cancel = disk.failNext({ operation: 'write', pathIncludes: 'quarantine', times: Infinity });
  assert.equal((await restart(disk, deleteLastSegment)).status().lossReason, 'damaged');
  cancel();
  assert.equal((await restart(disk)).status().lossReason, 'damaged');
});

test('a power cut at any point of a rotation is no loss, and what survives it is covered', async () => {
  for (let at = 0, isFinished = false; !isFinished; at++) {
    const { disk, store } = await openFilled();
    isFinished = await finishesBeforePowerCut(disk, at, () => store.merge(recordOf('d')));
    const restarted = await restart(disk);
    assert.equal(restarted.status().lossReason, false, `at operation ${at}`);
    await assertStored(restarted, ...records);
    assert.equal(
      (await restart(disk, deleteLastSegment)).status().lossReason,
      'damaged',
      `at operation ${at}`,
    );
  }
});

for (const code of ['DISK_WRITE_FAILED', 'DISK_FULL'] as const) {
  test(`a batch is refused if the bound fails with ${code}, and does not return`, async () => {
    const { disk, store } = await openFilled();
    const [filling, refused] = [
      createRecord({ key: 'd', value: 'x'.repeat(40_000) }),
      createRecord({ key: 'e' }),
    ];
    await store.merge(filling);
    const cancel = disk.failNext({
      operation: 'write',
      pathIncludes: logBoundFile.path,
      code,
      times: Infinity,
    });
    await assert.rejects(store.merge(refused), { code });
    cancel();
    const restarted = await restart(disk);
    assert.equal(restarted.status().lossReason, false);
    await assertStored(restarted, ...records, filling);
    assert.equal(await restarted.get(refused.key, refused.token), undefined);
  });
}

test('a failed fsync of the bound stops all writes', async () => {
  const { disk, store } = await openFilled();
  disk.failNext({ operation: 'sync', pathIncludes: logBoundFile.path });
  for (const key of ['d', 'e'])
    await assert.rejects(store.merge(recordOf(key)), { code: 'DISK_SYNC_FAILED' });
});

for (const [name, damage] of Object.entries<(disk: SimDisk) => void>({
  'missing, as after an upgrade': (disk) => disk.removeNow(logBoundFile.path),
  corrupt: (disk) => disk.corrupt(logBoundFile.path, 37, 4),
  'corrupt in its format number': (disk) => disk.corrupt(logBoundFile.path, 10, 2),
  unreadable: (disk) => void disk.failNext({ operation: 'read', pathIncludes: logBoundFile.path }),
})) {
  test(`a bound that is ${name} is no loss, and is written again`, async () => {
    const { disk } = await openFilled();
    assert.equal((await restart(disk, damage)).status().lossReason, false);
    assert.equal((await restart(disk, deleteLastSegment)).status().lossReason, 'damaged');
  });
}

test('a store that starts with an unwritable bound sets it with its next write', async () => {
  const { disk } = await openFilled();
  const store = await restart(disk, () => {
    disk.removeNow(logBoundFile.path);
    disk.failNext({ operation: 'write', pathIncludes: logBoundFile.path });
  });
  await store.merge(createRecord({ key: 'small' }));
  assert.equal((await restart(disk, deleteLastSegment)).status().lossReason, 'damaged');
});
