import assert from 'node:assert/strict';
import { test } from 'node:test';

import { withoutLinux } from '../../test/support/skips.ts';
import { readCpuSeconds, parseTicks } from './process-stats.ts';

test('the CPU fields are found after a name with spaces and brackets', () => {
  const stat = '42 (a ) name (x) S 1 42 42 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 11 0 100 1000 1';
  assert.equal(parseTicks(stat), 300);
});

test('the CPU time of a process grows with its work', { skip: withoutLinux }, () => {
  const before = readCpuSeconds([process.pid]) ?? Number.NaN;
  const start = process.cpuUsage();
  while (process.cpuUsage(start).user < 60_000);
  assert.ok((readCpuSeconds([process.pid]) ?? Number.NaN) >= before + 0.04);
});

test('a process that is gone has no CPU time', () => {
  assert.equal(readCpuSeconds([2 ** 30]), undefined);
  assert.equal(readCpuSeconds([]), undefined);
});
