import assert from 'node:assert/strict';
import { test } from 'node:test';

import { readSocketBufferBytes } from './socket-buffers.ts';

const files = new Map([
  ['/sys/fs/cgroup/memory.stat', 'anon 1\nsock 900\n'],
  ['/sys/fs/cgroup/a/memory.stat', 'anon 1\nsock 500\nsock_throttled 7\n'],
  ['/sys/fs/cgroup/a/b/memory.stat', 'anon 1\nsock 300\n'],
]);

function readBytes(membership: string, workerCount = 1): number | undefined {
  const read = (path: string): string =>
    path === '/proc/self/cgroup' ? membership : (files.get(path) ?? '');
  return readSocketBufferBytes(read, workerCount);
}

test('socket buffers come from the nearest cgroup that accounts for memory, and workers share them', () => {
  assert.deepEqual(
    ['0::/a/b\n', '0::/a/other\n', '0::/\n'].map((membership) => readBytes(membership)),
    [300, 500, 900],
  );
  assert.equal(readBytes('0::/a/b\n', 2), 150);
});

test('socket buffers do not count under cgroup v1, or without cgroups', () => {
  for (const membership of ['4:memory:/a\n0::/a\n', '']) assert.equal(readBytes(membership), undefined);
});
