import assert from 'node:assert/strict';
import { test } from 'node:test';
import { equalBytes } from '../../core/bytes/bytes.ts';
import { finishesBeforePowerCut } from '../../../test/support/storage/power-cut.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import { writeAtomically } from './atomic-write.ts';

const oldContent = new Uint8Array(3_000).fill(1);
const newContent = new Uint8Array(5_000).fill(2);

function withOldFile(seed: number): SimDisk {
  const disk = new SimDisk({ random: new SimRandom(seed) });
  disk.writeNow('folder/file', oldContent);
  return disk;
}

/** Publishes new content, and cuts the power before operation number `operation`. */
async function publishUntilCrash(disk: SimDisk, operation: number): Promise<'published' | 'crashed'> {
  disk.unsyncedPolicy = 'tear';
  const publish = (): Promise<void> =>
    writeAtomically(disk, 'folder/file', (file) => file.write([newContent], 0));
  return (await finishesBeforePowerCut(disk, operation, publish)) ? 'published' : 'crashed';
}

test('a power cut leaves the old or the new content, and the new content once the call has resolved', async () => {
  const seen = new Set<string>();
  for (let seed = 0; seed < 20; seed++) {
    for (let operation = 0; ; operation++) {
      const disk = withOldFile(seed);
      const outcome = await publishUntilCrash(disk, operation);
      if (outcome === 'published') disk.crash({ unsynced: 'lose' });
      const content = disk.readNow('folder/file');
      const isNew = content?.[0] === 2;
      assert.ok(
        content !== undefined && equalBytes(content, isNew ? newContent : oldContent),
        `seed ${seed}, crash before operation ${operation}: neither the old content nor the new`,
      );
      seen.add(`${outcome} ${isNew ? 'new' : 'old'}`);
      if (outcome === 'published') break;
    }
  }
  assert.deepEqual([...seen].sort(), ['crashed new', 'crashed old', 'published new']);
});
