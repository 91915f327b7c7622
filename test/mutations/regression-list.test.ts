/** Checks that the regression list matches the code. `search-regressions.ts` checks that each plan finds its bug. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { repository } from './mutated-tree.ts';
import { mutantsOf, regressions } from './regression-list.ts';

const simulator = path.join(repository, 'src/sim');

test('every recorded plan is in the list', () => {
  assert.deepEqual(
    regressions.map(({ name }) => `${name}.json`),
    readdirSync(path.join(simulator, 'regressions')).filter((file) => file.endsWith('.json')),
  );
});

test('every plan names its mutants, and each of them has a direct test', () => {
  for (const regression of regressions) {
    const tested = mutantsOf(regression).filter(({ tests }) => tests.length > 0);
    assert.ok(tested.length > 0, regression.name);
    assert.deepEqual(new Set(tested.map(({ name }) => name)), new Set(regression.mutants));
  }
});

test('every plan names a guarantee that the simulator knows', () => {
  const sources = readdirSync(simulator, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .map((file) => readFileSync(path.join(simulator, file), 'utf8'))
    .join('');
  for (const { guarantee } of regressions) assert.ok(sources.includes(`'${guarantee}'`), guarantee);
});
