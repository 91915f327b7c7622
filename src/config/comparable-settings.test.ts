import assert from 'node:assert/strict';
import { test } from 'node:test';

import { listComparableSettings } from './comparable-settings.ts';
import { parseNodesFile } from './nodes-file.ts';
import { fileSchema } from './nodes-schema.ts';

function list(fields: object): Readonly<Record<string, string>> {
  const nodes = [1, 2, 3].map((number) => ({ id: `n${number}`, addr: `127.0.0.1:${number}` }));
  return listComparableSettings(parseNodesFile(JSON.stringify({ nodes, ...fields }), 'nodes.json')).values;
}

test('every field of the nodes file is compared, except those that may differ', () => {
  const compared = new Set(Object.keys(list({})).map((name) => name.split('.')[0]));
  const others = Object.keys(fileSchema.shape).filter((name) => !compared.has(name));
  assert.equal(
    others.toSorted().join(' '),
    'caches engine groups nodes partitions peerTls siblings tls users vnodes',
  );
});

test('a default that is spelled out, and the order of a list, make no difference', () => {
  const spelledOut = { w: 2, scrubDays: 7, partitioner: 'murmur3', redisUnordered: ['b:', 'a:'] };
  assert.deepEqual(list(spelledOut), list({ redisUnordered: ['a:', 'b:'] }));
  assert.equal(list({ timing: { heartbeatMs: 300 } })['timing.heartbeatMs'], '300');
});
