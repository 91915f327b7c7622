import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startClientHarness } from '../../test/support/frontends/client-harness.ts';
import { buildRequest, startHarness } from '../../test/support/frontends/test-harness.ts';
import { startRedisHarness } from '../../test/support/redis/test-harness.ts';
import { keyPaths, routeDescriptions, type RouteDescription } from './openapi/route-descriptions.ts';
import { startTestCluster, startTestNode } from '../../test/support/node/test-node.ts';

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

function declaredNames(description: RouteDescription | undefined): readonly string[] {
  return Object.keys(description?.query?.shape ?? {});
}

const keyRoutes = Object.entries(keyPaths['/kv/{key}'] ?? {});
const apiNames = new Set(
  [...Object.values(routeDescriptions), ...keyRoutes.map(([, each]) => each)].flatMap(declaredNames),
);

function undeclaredNames(description: RouteDescription | undefined): readonly string[] {
  return [...apiNames].filter((name) => !declaredNames(description).includes(name));
}

test('every route refuses every parameter of the API that it does not declare', async (t) => {
  const node = await startTestNode(t);
  const redis = (await startRedisHarness(t, { node })).frontend.gateway;
  const refuse = (): never => assert.fail('a refused request must not run');
  const backupSnapshots = { create: refuse, read: refuse, remove: refuse, recordBackup: refuse };
  const { frontend, connect } = await startHarness(t, { node, redis, backupSnapshots });
  const bodies: Record<string, unknown> = writes;
  const client = await connect();
  assert.ok(frontend.routes.length > 60 && apiNames.size > 30);
  for (const { name: routeName } of frontend.routes) {
    if (routeName.endsWith(' /redis/*')) continue;
    const [method = '', path = ''] = routeName.split(' ');
    const body = method === 'POST' ? { body: JSON.stringify(bodies[path] ?? {}) } : {};
    for (const name of undeclaredNames(routeDescriptions[routeName])) {
      client.send(buildRequest(method, `${path}?${name}=9`, body));
      const reply = await client.reply();
      assert.match(
        `${reply.status} ${reply.body.toString()}`,
        /^400 .*query parameter/,
        `${routeName}?${name}`,
      );
    }
  }
});

test('/kv refuses the same on its direct path and on its ordinary path', async (t) => {
  const { request } = await startHarness(t);
  // A read meets any `w`, and a plain write any `r`.
  const metNames: Record<string, string> = { get: 'w', put: 'r', delete: 'r' };
  for (const headers of [{}, { 'X-Not-Direct': '1' }]) {
    for (const [method, description] of keyRoutes) {
      for (const name of undeclaredNames(description).filter((each) => each !== metNames[method])) {
        const { status, body } = await request(method.toUpperCase(), `/kv/k?${name}=1`, { headers });
        assert.match(`${status} ${body.toString()}`, /^400 .*query parameter/, `${method} ${name}`);
      }
    }
    for (const query of ['regions=2', '%72egions=2', 'regions=%32']) {
      const { body } = await request('PUT', `/kv/k?${query}`, { headers, body: 'v' });
      assert.match(body.toString(), /requires a second region/, query);
    }
    for (const name of ['add', 'least', 'most']) {
      const append = { headers: { ...headers, 'Content-Range': 'items 1-1/2' }, body: 'v' };
      const { body } = await request('POST', `/kv/k?${name}=0`, append);
      assert.match(body.toString(), /not valid for an append/);
    }
  }
});

test('a route accepts foreign names, and refuses a misspelling of its own', async (t) => {
  const { request } = await startHarness(t);
  for (const target of ['/health?_=17&cb=x', '/ready?keys=most&_token=x', '/metrics?t=%'])
    assert.equal((await request('GET', target)).status, 200, target);
  assert.equal((await request('GET', '/ready?KEYS=most')).status, 400);
});

test('a write accepts only the quorum mode in which it runs', async (t) => {
  for (const quorumMode of ['strict', 'sloppy'] as const) {
    const node = await startTestNode(t);
    const ring = { ...node.ring(), quorumMode };
    node.ring = () => ring;
    const { url } = await startClientHarness(t, { node });
    for (const [path, body] of Object.entries(writes)) {
      for (const mode of ['strict', 'sloppy']) {
        const isMet = mode === (path === '/keys' ? 'strict' : quorumMode);
        const expected = isMet ? /^20/ : /^400 .*would run with mode=/;
        assert.match(
          await post(`${url}${path}?mode=${mode}`, body),
          expected,
          `${quorumMode} ${path} ${mode}`,
        );
      }
    }
  }
});

test('a read accepts only the quorum that it meets', async (t) => {
  const [node] = await startTestCluster(t);
  const { url } = await startClientHarness(t, { node });
  const reads = {
    '/keys/batch': { method: 'GET', requests: [{ path: '/kv/k' }] },
    '/keys': { changes: [{ key: 'k', if_absent: true }] },
    ...commandBodies(['GET', 'k']),
  };
  for (const [path, body] of Object.entries(reads)) {
    assert.match(await post(`${url}${path}?r=2&mode=strict&read=home`, body), /^20/, path);
    for (const query of ['r=3', 'mode=sloppy', 'timeout=5'])
      assert.match(await post(`${url}${path}?${query}`, body), /^400/, path + query);
  }
});

test('a route that writes refuses a `w` or `regions` that it would not meet', async (t) => {
  const [node] = await startTestCluster(t);
  const { db, url } = await startClientHarness(t, { node });
  for (const [path, body] of [
    ...Object.entries(writes),
    ...Object.entries(commandBodies(['EVAL', "redis.call('SET', KEYS[1], 'v')", '1', 'k'])),
    ['/keys', { changes: [], operations: [{ key: 'k', add: 1 }] }] as const,
  ]) {
    for (const query of ['w=3', 'w=2&w=3', 'W=3', '%77=3', 'w=all', 'regions=2'])
      assert.match(await post(`${url}${path}?${query}`, body), /^400 .*would run with/s, path + query);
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
  const weaker = { method: 'PUT', requests: [{ path: '/kv/a?w=1', value: 'v' }] };
  assert.match(await post(`${url}/keys/batch?w=2`, weaker), /^400 .*w=1/);
  assert.match(await post(`${url}/redis?w=3`, ['FUNCTION', 'FLUSH']), /^400 .*would run with/s);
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
  const node = await startTestNode(t);
  const ring = { ...node.ring(), quorum: { n: 3, r: 2, w: 1 } };
  node.ring = () => ring;
  const { url } = await startClientHarness(t, { node });
  for (const [path, body] of Object.entries(writes))
    assert.match(await post(`${url}${path}?w=2`, body), path === '/keys' ? /^204/ : /^400/, path);
});

test('a route refuses an expiry that it would ignore, and accepts other parameters', async (t) => {
  const [node] = await startTestCluster(t);
  const { db, url } = await startClientHarness(t, { node });
  for (const [path, body] of Object.entries(writes)) {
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
