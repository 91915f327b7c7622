import assert from 'node:assert/strict';
import { test } from 'node:test';

import { toDiskSpace } from './disk-space.ts';

test('blocks are counted in frsize, and in bsize only if frsize is unknown', () => {
  for (const sizes of [{ bsize: 2 ** 20, frsize: 4_096 }, { bsize: 4_096, frsize: 0 }, { bsize: 4_096 }])
    assert.deepEqual(toDiskSpace({ blocks: 10, bavail: 2, ...sizes }), {
      sizeBytes: 40_960,
      freeBytes: 8_192,
    });
});
