import assert from 'node:assert/strict';
import test from 'node:test';
import { crc32 } from '../../core/bytes/crc32.ts';
import { lastWriteTime } from '../../core/record/history.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { latestLevel, featureLevels } from '../../core/ring/cluster-level.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { KeyState } from './key-state.ts';

const name = new TextEncoder().encode('cache:a');
const key = { ...keyBytes(name), token: murmurHash(name) };

test('the rewrite of an absent key counts as written at the eviction cutoff, at every compatibility level', () => {
  for (const level of [featureLevels.recordFields - 1, latestLevel]) {
    const state = new KeyState({ newest: undefined, floorMs: 0, cutoffMs: 70 }, 100);
    const dot = { wallMs: 100, counter: 0, actor: 'n1.a' };
    const { record } = state.encode(key, dot, {
      checksum: crc32,
      partitioner: murmur3,
      placement: { level },
    });
    assert.deepEqual([record.tombstone, lastWriteTime(record)], [true, { wallMs: 70, counter: 0 }]);
  }
});
