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
    assert.match(await post(`${url}${path}?trace=ttl&next=%&w=2`, body), /^20/, path);
    assert.equal(await db.command('DEL', 'k'), 1);
  }
});

test('an upload may repeat its TTL in each part, but an append cannot add one', async (t) => {
  const { db, url } = await startClientHarness(t);
  await db.command('RPUSH', 'source', 'a');
  const part = await fetch(`${url}/kv/source`, { headers: { Accept: 'application/vnd.mini-dynamo.list' } });
  const [body, type] = [await part.arrayBuffer(), { 'Content-Type': part.headers.get('content-type') ?? '' }];
  const append = (key: string): Promise<Response> =>
    fetch(`${url}/kv/${key}?ttl=60000`, {
      method: 'POST',
      body,
      headers: { ...type, 'Content-Range': 'items 1-1/2' },
    });
  await fetch(`${url}/kv/copy?ttl=60000`, { method: 'PUT', body, headers: type });
  assert.equal((await append('copy')).status, 204);
  assert.ok(Number(await db.command('TTL', 'copy')) > 0);
  const refused = await append('source');
  assert.match(`${refused.status} ${await refused.text()}`, /^400 .*an append keeps/s);
  assert.deepEqual([await db.command('LLEN', 'copy'), await db.command('LLEN', 'source')], [2, 1]);
});

test('an expiry applies in the path of a batched request, and in the query of a Redis command', async (t) => {
  const { db, url } = await startClientHarness(t);
  await post(`${url}/keys/batch`, { method: 'PUT', requests: [{ path: '/kv/a?ttl=60000', value: 'v' }] });
  await post(`${url}/redis/set/b?EX=60`, 'v');
  assert.deepEqual([await db.command('TTL', 'a'), await db.command('TTL', 'b')], [60, 60]);
});
