import assert from 'node:assert/strict';
import { test } from 'node:test';
import { childEnvironment } from './compile-cache.ts';
import { allocatorEnvironment } from './process-flags.ts';

for (const name of ['MALLOC_MMAP_THRESHOLD_', 'MALLOC_ARENA_MAX', 'GLIBC_TUNABLES'] as const) {
  test(`processes of this program have ${name} for the allocator, unless the caller sets it`, () => {
    const before = process.env[name];
    try {
      delete process.env[name];
      assert.equal(childEnvironment()[name], allocatorEnvironment[name]);
      process.env[name] = 'of the caller';
      assert.equal(childEnvironment()[name], 'of the caller');
    } finally {
      if (before === undefined) delete process.env[name];
      else process.env[name] = before;
    }
  });
}
