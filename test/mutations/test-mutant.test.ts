import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';
import { testMutant } from './test-mutant.ts';

test('a mutant whose test never ends counts as timed out, not as caught [slow]', async (context) => {
  const root = mkdtempSync(path.join(tmpdir(), 'mutants-'));
  context.after(() => rmSync(root, { recursive: true }));
  mkdirSync(path.join(root, 'scripts/test'), { recursive: true });
  writeFileSync(path.join(root, 'scripts/test/worker-process.mjs'), 'setInterval(() => {}, 1_000);');
  writeFileSync(path.join(root, 'mutant.mjs'), '');
  const mutation = {
    name: 'hangs',
    guarantee: '',
    file: 'mutant.mjs',
    find: '',
    replace: '',
    tests: ['any.test.ts'],
  };
  assert.equal((await testMutant(root, mutation, 1_000)).kind, 'timed-out');
});
