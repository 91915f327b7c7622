import assert from 'node:assert/strict';
import { test } from 'node:test';

import { memoryWarnings } from './memory-warnings.ts';

const idle = {
  cpu: 0,
  data_bytes: 0,
  disk_free_bytes: null,
  disk_size_bytes: null,
  paused_ms: 0,
  throttled_ms: 0,
};

test('status warns only of members that report a memory limit, and use over 85 % of it', () => {
  const limited = { ...idle, memory_limit_bytes: 512 * 2 ** 20 };
  const reports = [
    { ...limited, memory_bytes: 435 * 2 ** 20 },
    { ...limited, memory_bytes: 460 * 2 ** 20 },
    { ...idle, memory_bytes: 1e12 },
    null,
  ];
  assert.deepEqual(
    memoryWarnings(reports.map((resources, at) => ({ id: `n${at + 1}`, up: true, resources }))),
    [
      'n2: uses 90 % of its memory limit of 512 MiB, and may be killed. Raise the limit of its container or service',
    ],
  );
});

test('socket buffers count toward the limit, and are named if they are large', () => {
  const resources = { ...idle, memory_limit_bytes: 512 * 2 ** 20, memory_bytes: 100 * 2 ** 20 };
  const warn = (mebibytes: number): readonly string[] =>
    memoryWarnings([
      { id: 'n1', up: true, resources: { ...resources, socket_buffer_bytes: mebibytes * 2 ** 20 } },
    ]);
  assert.deepEqual(warn(335), []);
  assert.match(warn(360).join(), /^n1: uses 90 % .* Socket buffers take 360 MiB/);
});
