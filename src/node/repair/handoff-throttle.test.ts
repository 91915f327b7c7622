import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limits } from '../../core/limits.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { HandoffThrottle } from './handoff-throttle.ts';

const pace = (): HandoffThrottle => new HandoffThrottle({ min: 200, max: 10_000 });

test('a fast target gets growing batches, up to the limit', () => {
  const deciding = pace();
  let before = deciding.batchSize;
  while (before < limits.hintReplayBatchMax) {
    deciding.onDelivered({ bytes: 1_000, elapsedMs: 5 });
    assert.ok(deciding.batchSize > before);
    before = deciding.batchSize;
  }
  deciding.onDelivered({ bytes: 1_000, elapsedMs: 5 });
  assert.equal(deciding.batchSize, limits.hintReplayBatchMax);
});

test('a slow target gets half the batch each time, and a pause as long as its work', () => {
  const deciding = pace();
  for (let batch = deciding.batchSize; batch > replicaLimits.hintReplayBatchMin; batch = deciding.batchSize) {
    assert.equal(deciding.onDelivered({ bytes: 1_000, elapsedMs: 300 }), 300);
    assert.ok(deciding.batchSize <= Math.max(replicaLimits.hintReplayBatchMin, batch / 2));
  }
});

test('the byte rate never exceeds the limit, however fast the target', () => {
  const bytes = replicaLimits.hintReplayBytesPerSecond / 10;
  assert.equal(pace().onDelivered({ bytes, elapsedMs: 1 }), 99);
});

test('each consecutive failure doubles the pause up to the maximum, and a success resets it', () => {
  const deciding = pace();
  const pauses = Array.from({ length: 8 }, () => deciding.onFailed());
  assert.deepEqual(pauses, [200, 400, 800, 1_600, 3_200, 6_400, 10_000, 10_000]);
  deciding.onDelivered({ bytes: 1, elapsedMs: 1 });
  assert.equal(deciding.onFailed(), 200);
  deciding.onFailed();
  deciding.onTargetUp();
  assert.equal(deciding.onFailed(), 200);
});
