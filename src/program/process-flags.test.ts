import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

import { chooseRuntimeHeapFlags } from './process-flags.ts';
import { chooseHeapOptions } from './semi-space.ts';

test('only a process with less than 896 MiB collects its garbage sooner', () => {
  const chooseGrowth = (mebibytes: number): string | undefined =>
    chooseRuntimeHeapFlags({ heapBytes: 2 ** 29, totalBytes: mebibytes * 2 ** 20 })[0]?.split('=')[1];
  assert.deepEqual([895, 896, Infinity].map(chooseGrowth), ['30', '300', '300']);
});

test('this runtime knows the flags that a node is started with', () => {
  const known = execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8', maxBuffer: 4 << 20 });
  for (const flag of [...chooseHeapOptions(1).flags, ...chooseRuntimeHeapFlags()]) {
    assert.ok(known.includes(flag.replace(/^--no-/, '--').replace(/=.*/, '')), flag);
  }
});
