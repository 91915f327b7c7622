import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkIndexSurvivesRestarts } from './index-survives-restarts.ts';

test('index-survives-restarts detects index entries that a restart lost or added', () => {
  const before = [{ node: 'n1', lines: ['a 1', 'b 2'] }];
  const toViolations = (...lines: string[]): string[] =>
    checkIndexSurvivesRestarts({
      before,
      after: [{ node: 'n1', lines }],
      recoverySource: 'the log alone',
    }).map(({ message }) => message);
  assert.deepEqual(toViolations('a 1', 'b 2'), []);
  assert.match(toViolations('a 1')[0] ?? '', /lost \[b 2\] and gained \[\]/);
  assert.match(toViolations('a 1', 'b 2', 'c 3')[0] ?? '', /lost \[\] and gained \[c 3\]/);
  const missing = checkIndexSurvivesRestarts({ before, after: [], recoverySource: 'the log alone' });
  assert.equal(missing.length, 1, 'a node that does not start has lost all');
});

test('the keys that a cache evicts after a restart are not missing from the index', () => {
  const [violation] = checkIndexSurvivesRestarts({
    before: [{ node: 'n1', lines: ['cached 1', 'durable 2'] }],
    after: [{ node: 'n1', lines: [] }],
    recoverySource: 'the log alone',
    isEvicted: (line) => line === 'cached 1',
  });
  assert.match(violation?.message ?? '', /lost \[durable 2\]/);
});
