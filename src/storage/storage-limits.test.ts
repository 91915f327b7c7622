import assert from 'node:assert/strict';
import { test } from 'node:test';

import { limits } from '../core/limits.ts';
import { recordBytesMax } from '../core/record/record.ts';
import { segmentBytesForDisk } from './log/segment.ts';
import { storageLimits } from './storage-limits.ts';

test('the log queue holds hints of the largest value for two replicas at once', () => {
  const { valueBytesCeiling, logQueueBytesMax } = storageLimits;
  const longest = recordBytesMax({ keyBytes: limits.keyBytesMax, valueBytes: valueBytesCeiling });
  assert.ok(2 * longest + limits.batchBytesMax <= logQueueBytesMax);
});

test('a small disk gets smaller segments, so that it still holds many', () => {
  assert.equal(segmentBytesForDisk(undefined), storageLimits.segmentBytesDefault);
  assert.equal(segmentBytesForDisk(1e12), storageLimits.segmentBytesDefault);
  assert.equal(segmentBytesForDisk(320 * 1024 * 1024), 10 * 1024 * 1024);
  assert.equal(segmentBytesForDisk(1), storageLimits.segmentBytesMin);
});
