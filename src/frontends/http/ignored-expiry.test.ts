import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startClientHarness } from '../../../test/support/frontends/client-harness.ts';

const set = ['SET', 'k', 'v'];
const bodies = {
  '/keys/batch': { method: 'PUT', requests: [{ path: '/kv/k', value: 'v' }] },
  '/keys': { changes: [{ key: 'k', value: 'v' }] },
  '/commands': { commands: [set] },
  '/redis': set,
  '/redis/pipeline': [set],
  '/redis/multi-exec': [set],
};

async function post(url: string, body?: unknown, headers: Record<string, string> = {}): Promise<string> {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body), headers });
  return `${response.status} ${await response.text()}`;
}

test('a route refuses an expiry that it would ignore, and accepts other parameters', async (t) => {
  const { db, url } = await startClientHarness(t);
  for (const [path, body] of Object.entries(bodies)) {
    for (const query of ['ttl=5', 'a=1&expires_at=5', 'TTL=5', '%74tl=5', 'EX=5', 'pxat=5'])
      assert.match(await post(`${url}${path}?${query}`, body), /^400 .*is not valid for POST/s, path + query);
    assert.equal(await db.get('k'), undefined);
    assert.match(await post(`${url}${path}?trace=ttl&next=%&w=3`, body), /^20/, path);
    assert.equal(await db.command('DEL', 'k'), 1);
  }
  assert.match(
    await post(`${url}/kv/k?ttl=5`, [], { 'Content-Range': 'items 1-1/2' }),
    /^400 .*an append keeps/s,
  );
});

test('an expiry applies in the path of a batched request, and in the query of a Redis command', async (t) => {
  const { db, url } = await startClientHarness(t);
  await post(`${url}/keys/batch`, { method: 'PUT', requests: [{ path: '/kv/a?ttl=60000', value: 'v' }] });
  await post(`${url}/redis/set/b?EX=60`, 'v');
  assert.deepEqual([await db.command('TTL', 'a'), await db.command('TTL', 'b')], [60, 60]);
});
