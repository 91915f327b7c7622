import assert from 'node:assert/strict';
import { test } from 'node:test';

import { parseNodesFile } from './nodes-file.ts';

function warningsFor(fields: object): string {
  const nodes = [1, 2, 3].map((number) => ({ id: `n${number}`, addr: `127.0.0.1:900${number}` }));
  return parseNodesFile(JSON.stringify({ nodes, ...fields }), 'nodes.json').warnings.join('\n');
}

test('every list of prefixes warns of a prefix that looks like a list, or has white space around it', () => {
  for (const toFields of [
    (prefix: string) => ({ redisUnordered: [prefix] }),
    (prefix: string) => ({ groups: [prefix] }),
    (prefix: string) => ({ siblings: [prefix] }),
    (prefix: string) => ({ caches: { [prefix]: '2 GB' } }),
  ]) {
    assert.match(warningsFor(toFields('rl:, cache:')), /one literal prefix.*"rl:", "cache:" its own entry/);
    assert.match(warningsFor(toFields(' cache:')), /white space.*"cache:"/);
    for (const prefix of ['rl:', 'row,', 'my app:']) assert.equal(warningsFor(toFields(prefix)), '');
  }
});
