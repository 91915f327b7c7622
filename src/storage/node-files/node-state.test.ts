import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { finishesBeforePowerCut } from '../../../test/support/storage/power-cut.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { loadNodeState, nodeStatePath, saveNodeState, type NodeState } from './node-state.ts';

const state: NodeState = {
  nodeId: 'n1' as NodeId,
  clusterName: 'mini-dynamo',
  partitions: 256,
  generation: 'k3f9xa',
  generationSince: 5,
  incarnation: 7,
  promisedUntilWallMs: 0,
  clockBoundWallMs: 1_795_346_000_000,
};

describe('node state', () => {
  test('is undefined in an empty directory and comes back as it was saved', async () => {
    const disk = new SimDisk();
    assert.equal(await loadNodeState(disk), undefined);
    await saveNodeState(disk, state);
    disk.crash();
    assert.deepEqual(await loadNodeState(disk), state);
  });

  test('omits the start of its first generation, like files from before that field', async () => {
    const disk = new SimDisk();
    const first = { ...state, generationSince: 0 };
    await saveNodeState(disk, first);
    assert.ok(!new TextDecoder().decode(disk.readNow(nodeStatePath)).includes('generationSince'));
    assert.deepEqual(await loadNodeState(disk), first);
  });

  test('is the old or the new one after a power cut at any operation of a save', async () => {
    const next = { ...state, incarnation: 8 };
    let seen = 0;
    for (let at = 0; ; at++) {
      const disk = new SimDisk();
      await saveNodeState(disk, state);
      const isSaved = await finishesBeforePowerCut(disk, at, () => saveNodeState(disk.session(), next));
      const loaded = await loadNodeState(disk);
      assert.ok(loaded?.incarnation === 7 || loaded?.incarnation === 8);
      if (isSaved) {
        assert.equal(loaded.incarnation, 8);
        break;
      }
      seen++;
    }
    assert.ok(seen >= 5, 'open, write, fsync, close, rename and the fsync of the folder');
  });

  test('with any bit changed or truncated at any byte is an error that names the file', async () => {
    const disk = new SimDisk();
    await saveNodeState(disk, state);
    const bytes = disk.readNow(nodeStatePath) ?? new Uint8Array(0);
    for (let offset = 0; offset < bytes.length - 1; offset++) {
      const flipped = Uint8Array.from(bytes);
      flipped[offset] = (flipped[offset] ?? 0) ^ (1 << (offset % 7));
      disk.writeNow(nodeStatePath, flipped);
      await assert.rejects(loadNodeState(disk), /node-state\.json/, `offset ${offset}`);
      disk.writeNow(nodeStatePath, bytes.subarray(0, offset));
      await assert.rejects(loadNodeState(disk), { code: 'LOG_CORRUPT' });
    }
  });

  test('of another format, of the wrong types or far too large is refused', async () => {
    const disk = new SimDisk();
    const texts = ['null', '[]', '{"format":1,"state":{}}', '{"format":1,"state":{"nodeId":"../x"}}'];
    for (const text of texts) {
      disk.writeNow(nodeStatePath, new TextEncoder().encode(text));
      await assert.rejects(loadNodeState(disk), /node-state\.json/, text);
    }
    disk.writeNow(nodeStatePath, new TextEncoder().encode('{"format":2}'));
    await assert.rejects(loadNodeState(disk), { code: 'FORMAT_UNSUPPORTED' });
    disk.writeNow(nodeStatePath, new Uint8Array(20_000));
    await assert.rejects(loadNodeState(disk), { code: 'LOG_CORRUPT' });
  });
});
