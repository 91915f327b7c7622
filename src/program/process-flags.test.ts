import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

import { runtimeHeapFlags } from './process-flags.ts';
import { chooseHeapOptions } from './semi-space.ts';

test('this runtime knows the flags that a node is started with', () => {
  const known = execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8', maxBuffer: 4 << 20 });
  for (const flag of [...chooseHeapOptions(1).flags, ...runtimeHeapFlags]) {
    assert.ok(known.includes(flag.replace(/^--no-/, '--').replace(/=.*/, '')), flag);
  }
});
