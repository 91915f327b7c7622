import assert from 'node:assert/strict';
import test from 'node:test';
import { crc32 } from '../../core/bytes/crc32.ts';
import { adoptLateWrite } from '../../core/consensus/late-write.ts';
import { lastModifiedTime, lastWriteTime } from '../../core/record/history.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { baseLevel, latestLevel } from '../../core/cluster/cluster-level.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { Mutation } from '../requests/api/update-request.ts';
import { KeyState } from './key-state.ts';

const name = new TextEncoder().encode('cache:a');
const key = { ...keyBytes(name), token: murmurHash(name) };
const format = { checksum: crc32, partitioner: murmur3, placement: { level: latestLevel } };

test('the rewrite of an absent key counts as written at the eviction cutoff', () => {
  const state = new KeyState({ newest: undefined, floorMs: 0, cutoffMs: 70 }, 100);
  const dot = { wallMs: 100, counter: 0, actor: 'n1.a' };
  const { record } = state.encode(key, dot, format);
  assert.deepEqual([record.tombstone, lastWriteTime(record)], [true, { wallMs: 70, counter: 0 }]);
});

const dotAt = (wallMs: number) => ({ wallMs, counter: 0, actor: 'n1.a' });

function runRound(
  newest: StoredRecord | undefined,
  nowMs: number,
  mutation: Mutation,
  level = latestLevel,
): StoredRecord {
  const state = new KeyState({ newest, floorMs: 0 }, nowMs);
  state.apply(mutation, dotAt(nowMs));
  return state.encode(key, dotAt(nowMs), { ...format, placement: { level } }).record;
}

test('the delete of a deleted or expired key is no modification, hides none, and still supersedes earlier late writes', () => {
  const expiring = runRound(undefined, 10, { kind: 'put', value: name, expiresAtMs: 25 });
  const deleted = runRound(expiring, 20, { kind: 'delete' });
  assert.equal(lastModifiedTime(deleted).wallMs, 20);
  const neverSet = runRound(runRound(undefined, 10, { kind: 'delete' }), 20, { kind: 'delete' });
  assert.equal(lastModifiedTime(runRound(neverSet, 30, { kind: 'delete' })).wallMs, 0);
  for (const missing of [expiring, deleted]) {
    const repeated = runRound(missing, 30, { kind: 'delete' });
    for (const base of [repeated, runRound(repeated, 40, { kind: 'keep' })]) {
      assert.equal(lastModifiedTime(base).wallMs, missing === deleted ? 20 : 10);
      for (const tombstone of [false, true]) {
        const isAdopted = (wallMs: number): boolean =>
          adoptLateWrite({ dot: dotAt(wallMs), tombstone }, { base, floorMs: 0, cutoffMs: 0 }) !== undefined;
        assert.deepEqual([29, 31].map(isAdopted), [false, true]);
      }
    }
  }
});

test('a key that comes and goes within one batch is modified, also for the later updates of that batch', () => {
  const state = new KeyState({ newest: undefined, floorMs: 0 }, 10);
  state.apply({ kind: 'put', value: name }, dotAt(10));
  state.apply({ kind: 'delete' }, dotAt(11));
  assert.equal(state.writeTimes.modified?.wallMs, 11);
  assert.equal(lastModifiedTime(state.encode(key, dotAt(11), format).record).wallMs, 11);
});

test('the field `modified` is not stored before its compatibility level', () => {
  assert.equal(runRound(undefined, 10, { kind: 'delete' }, baseLevel).history?.modified, undefined);
});
