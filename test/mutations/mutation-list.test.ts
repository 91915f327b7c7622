/** Checks that the mutation list matches the code. `npm run mutants` checks that each mutant is caught. */

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { gateFiles } from '../../scripts/test/gate.mjs';
import { listSuite } from '../../scripts/test/suites.mjs';
import { occurrences, repository } from './mutated-tree.ts';
import { mutations } from './mutation-list.ts';

test('every safety line is still in its file, exactly once', () => {
  const stale = mutations.filter((mutation) => occurrences(mutation) !== 1);
  assert.deepEqual(
    stale.map(({ name, file }) => `${name} in ${file}`),
    [],
  );
});

test('every mutation changes its file, has a unique name, and lists a test file that must catch it', () => {
  assert.ok(mutations.length >= 30);
  assert.equal(new Set(mutations.map(({ name }) => name)).size, mutations.length);
  for (const { name, find, replace, tests } of mutations) {
    assert.notEqual(find, replace, name);
    assert.ok(tests.length > 0, `${name} names no test file`);
    for (const file of tests) assert.ok(existsSync(path.join(repository, file)), `${name}: ${file}`);
  }
});

test('the gate runs the whole of every test file that a mutant names, and lists no file that is gone', () => {
  const named = new Set(mutations.flatMap(({ tests }) => tests));
  const systemFiles = new Set([...listSuite('unit', 'system'), ...listSuite('e2e', 'system')]);
  const missing = [...named.intersection(systemFiles).difference(gateFiles)];
  const stale = [...gateFiles].filter((file) => !existsSync(path.join(repository, file)));
  assert.deepEqual(missing, [], `add to scripts/test/gate-files.txt: ${missing.join(' ')}`);
  assert.deepEqual(stale, [], `remove from scripts/test/gate-files.txt: ${stale.join(' ')}`);
});
