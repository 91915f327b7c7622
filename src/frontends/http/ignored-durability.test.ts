import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startClientHarness } from '../../../test/support/frontends/client-harness.ts';
import { MemoryNode } from '../../../test/support/frontends/memory-node.ts';

function commandBodies(...commands: readonly (readonly string[])[]): Record<string, unknown> {
  return {
    '/commands': { commands },
    '/redis': commands.at(-1),
    '/redis/pipeline': commands,
    '/redis/multi-exec': commands,
  };
}

const writes = {
  '/keys/batch': { method: 'PUT', requests: [{ path: '/kv/k', value: 'v' }] },
  '/keys': { changes: [{ key: 'k', value: 'v' }] },
  ...commandBodies(['GET', 'k'], ['SET', 'k', 'v']),
};

async function post(url: string, body: unknown): Promise<string> {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) });
  return `${response.status} ${await response.text()}`;
}

test('a route that writes refuses a `w` or `regions` that it would not meet', async (t) => {
  const { db, url } = await startClientHarness(t);
  for (const [path, body] of [
    ...Object.entries(writes),
    ...Object.entries(commandBodies(['EVAL', "redis.call('SET', KEYS[1], 'v')", '1', 'k'])),
    ['/keys', { changes: [], operations: [{ key: 'k', add: 1 }] }] as const,
  ]) {
    for (const query of ['w=3', 'w=2&w=3', 'W=3', '%77=3', 'w=all', 'regions=2'])
      assert.match(await post(`${url}${path}?${query}`, body), /^400 .*always writes with/s, path + query);
    assert.equal(await db.get('k'), undefined);
    assert.match(await post(`${url}${path}?w=1&w=2&regions=1&width=3`, body), /^20/, path);
    assert.equal(await db.command('DEL', 'k'), 1);
  }
});

test('a batch may repeat the `w` of all its paths, and a function library counts as a write', async (t) => {
  const { url } = await startClientHarness(t);
  const postBatch = (...paths: readonly string[]): Promise<string> =>
    post(`${url}/keys/batch?w=3`, { method: 'PUT', requests: paths.map((path) => ({ path, value: 'v' })) });
  assert.match(await postBatch('/kv/a?w=3', '/kv/b?ttl=5&w=3'), /^200/);
  for (const path of ['/kv/b', '/kv/b?w=1']) assert.match(await postBatch('/kv/a?w=3', path), /^400/);
  assert.match(await post(`${url}/redis?w=3`, ['FUNCTION', 'FLUSH']), /^400 .*always writes with/s);
  assert.match(await post(`${url}/redis?w=3`, ['FUNCTION', 'LIST']), /^200/);
});

test('a request that only reads may have any `w`', async (t) => {
  const { url } = await startClientHarness(t);
  const reads = {
    '/keys/batch': { method: 'GET', requests: [{ path: '/kv/k' }] },
    '/keys': { changes: [{ key: 'k', if_absent: true }] },
    ...commandBodies(['PING'], ['GET', 'k']),
  };
  for (const [path, body] of Object.entries(reads))
    assert.match(await post(`${url}${path}?w=3&regions=2`, body), /^20/, path);
});

test('a transaction meets the accept quorum, although the configured W is lower', async (t) => {
  const node = new MemoryNode();
  const ring = { ...node.ring(), quorum: { n: 3, r: 2, w: 1 } };
  node.ring = () => ring;
  const { url } = await startClientHarness(t, { node });
  for (const [path, body] of Object.entries(writes))
    assert.match(await post(`${url}${path}?w=2`, body), path === '/keys' ? /^204/ : /^400/, path);
});
