/** Preallocated zeros never overwrite a batch, and are truncated when the segment is finished. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { storageLimits } from '../storage-limits.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { openTestStore, type TestOptions } from '../../../test/support/storage/log-store-harness.ts';
import { Preallocator } from './preallocator.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';

/** A file whose writes finish when the test says so. */
class SlowFile {
  readonly writes: { readonly from: number; readonly end: (error?: Error) => void }[] = [];

  write(_chunks: readonly Uint8Array[], from: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.writes.push({ from, end: (error) => (error === undefined ? resolve() : reject(error)) });
    });
  }
}

function preallocate(endMax = 10_000): { readonly file: SlowFile; readonly ahead: Preallocator } {
  const file = new SlowFile();
  return { file, ahead: new Preallocator({ file, end: 36, zeros: new Uint8Array(1_000), endMax }) };
}

describe('preallocated zeros', () => {
  test('are written from where a batch ends, and a batch that reaches into them waits', async () => {
    const { file, ahead } = preallocate();
    assert.equal(ahead.beforeWrite(36, 100), undefined);
    assert.deepEqual(
      file.writes.map(({ from }) => from),
      [100],
    );
    const waiting = ahead.beforeWrite(100, 200);
    assert.ok(waiting !== undefined);
    file.writes[0]?.end();
    await waiting;
    assert.equal(ahead.beforeWrite(100, 200), undefined);
    assert.equal(file.writes.length, 1, 'there is enough');
    assert.equal(ahead.beforeWrite(200, 700), undefined);
    assert.equal(file.writes[1]?.from, 1_100, 'the next piece follows the first');
    assert.equal(ahead.beforeWrite(700, 1_100), undefined, 'what is before it need not wait');
    assert.ok(ahead.beforeWrite(1_100, 1_101) !== undefined);
  });

  test('do no harm when they cannot be written', async () => {
    const { file, ahead } = preallocate();
    assert.equal(ahead.beforeWrite(36, 100), undefined);
    file.writes[0]?.end(new Error('the disk is full'));
    assert.equal(await ahead.extendsPast(100), true, 'a part may be there');
    assert.equal(ahead.beforeWrite(100, 200), undefined);
  });

  test('are skipped for large batches, and where the segment is almost full', () => {
    const { file, ahead } = preallocate(storageLimits.preallocationBatchBytesMax + 2_000);
    assert.equal(ahead.beforeWrite(36, 37 + storageLimits.preallocationBatchBytesMax), undefined);
    assert.equal(
      ahead.beforeWrite(
        37 + storageLimits.preallocationBatchBytesMax,
        storageLimits.preallocationBatchBytesMax + 1_100,
      ),
      undefined,
    );
    assert.equal(file.writes.length, 0);
  });

  test('are truncated from a finished segment, and ignored by recovery', async () => {
    const options: TestOptions = { segmentBytesMax: 2_000, preallocatedBytes: 500 };
    const records = Array.from({ length: 50 }, (_, index) =>
      createRecord({ key: `key ${index}`, value: 'v'.repeat(50) }),
    );
    const lengths = new Map<string, number[]>();
    for (const preallocatedBytes of [500, 0]) {
      const disk = new SimDisk();
      const store = await openTestStore(disk.session(), { ...options, preallocatedBytes });
      for (const record of records) await store.merge(record);
      disk.crash({ unsynced: 'keep' });
      for (const path of disk.paths().filter((name) => name.endsWith('.seg'))) {
        lengths.set(path, [...(lengths.get(path) ?? []), disk.readNow(path)?.length ?? 0]);
      }
      const restarted = await openTestStore(disk.session(), options);
      assert.equal(restarted.status().keys, records.length);
      assert.deepEqual(restarted.status().quarantined, []);
      await restarted.close();
    }
    const [last, ...finished] = [...lengths.values()].reverse();
    assert.ok(finished.length > 2 && finished.every(([withZeros, without]) => withZeros === without));
    assert.ok((last?.[0] ?? 0) > (last?.[1] ?? 0));
  });
});
