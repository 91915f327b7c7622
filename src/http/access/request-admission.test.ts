/** Tests HTTP permissions, on the direct path and through `node:http`. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { createAccess, createUsers } from '../../../test/support/access/known-users.ts';
import {
  startClusterHarness,
  startHarness,
  type Harness,
  type Reply,
} from '../../../test/support/frontends/test-harness.ts';
import { murmurHash, formatToken } from '../../core/ring/token.ts';
import { permissionForKey } from '../../serving/access/permission.ts';
import type { BackupCopyStore } from '../admin/backup-routes.ts';
import { reportSampleStatus } from '../../../test/support/frontends/sample-status.ts';

const permissions = {
  alice: { read: ['shared/'], write: ['cart/', 'Ä'] },
  ops: { isAdmin: true },
};

function basic(name: string, secret = `${name}-token`): string {
  return `Basic ${Buffer.from(`${name}:${secret}`).toString('base64')}`;
}

type SendRequest = (method: string, target: string, authorization?: string) => Promise<Reply>;

const noCopies: BackupCopyStore = {
  create: () => Promise.resolve({ name: '', folder: '', files: [] }),
  read: () => Promise.resolve(new Uint8Array(0)),
  remove: () => Promise.resolve(),
  recordBackup: () => Promise.resolve(),
};

async function startWithUsers(
  context: TestContext,
  given: Parameters<typeof createAccess>[0] = permissions,
): Promise<Harness & ReturnType<typeof createAccess> & { readonly ask: SendRequest }> {
  const door = createAccess(given);
  const harness = await startHarness(context, { access: door.access, backupSnapshots: noCopies });
  const ask: SendRequest = (method, target, authorization) =>
    harness.request(method, target, {
      headers: authorization === undefined ? {} : { Authorization: authorization },
      ...(method === 'PUT' ? { body: 'x' } : {}),
    });
  return { ...harness, ...door, ask };
}

test('no route answers without its declared permission [slow]', async (context) => {
  const { access, frontend, ask, node } = await startWithUsers(context);
  const keys = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'].map(
    (method) => [`${method} /kv/ab/1`, permissionForKey(method)] as const,
  );
  const routes = frontend.routes.map(({ name, permission }) => [name, permission] as const);
  assert.ok(routes.length > 40, String(routes.length));
  const prefixes = fc.subarray(['', 'a', 'b', 'ab/']);
  const who = fc.constantFrom('stranger', 'user', 'monitor', 'admin');
  const property = fc.property(
    ...[fc.constantFrom(...keys, ...routes), prefixes, prefixes, who],
    async ([route, permission], read, write, who) => {
      access.users = createUsers({
        eve: { read, write, isMonitor: who === 'monitor', isAdmin: who === 'admin' },
      });
      const asked = node.gets.length + node.puts.length;
      const [method = '', path = ''] = route.split(' ');
      const { status } = await ask(method, path, who === 'stranger' ? undefined : basic('eve'));
      assert.ok(permission !== undefined, route);
      const isOne = (prefixes: readonly string[]): boolean =>
        prefixes.some((prefix) => 'ab/1'.startsWith(prefix));
      const has = {
        none: true,
        user: true,
        read: isOne([...read, ...write]),
        write: isOne(write),
        script: false,
        flush: false,
        monitor: who === 'monitor',
        admin: false,
      };
      const isAllowed = permission === 'none' || who === 'admin' || (who !== 'stranger' && has[permission]);
      const refusal = who === 'stranger' ? 401 : 403;
      assert.equal(status === refusal, !isAllowed, `${route}: ${status}`);
      if (!isAllowed) assert.equal(node.gets.length + node.puts.length, asked);
    },
  );
  await fc.assert(property, { numRuns: 500 });
});

test('an unknown route is not found, and an unsupported method is reported as not allowed', async (context) => {
  const { ask } = await startWithUsers(context);
  assert.equal((await ask('PATCH', '/kv/a', basic('alice'))).status, 405);
  assert.equal((await ask('GET', '/nothing', basic('alice'))).status, 404);
  assert.equal((await ask('DELETE', '/metrics', basic('alice'))).status, 405);
  assert.equal((await ask('GET', '/kv/', basic('alice'))).status, 400);
  assert.equal((await ask('GET', '/nothing')).status, 401);
});

test('a password or a token gives access to the keys of its user [slow]', async (context) => {
  const { ask, logged } = await startWithUsers(context);
  assert.equal((await ask('PUT', '/kv/cart/1', basic('alice'))).status, 204);
  assert.equal((await ask('GET', '/kv/cart%2F1', 'Bearer alice-token')).body.toString(), 'x');
  assert.equal((await ask('GET', '/kv/cart%2F1', 'bearer ops-token')).status, 200);
  assert.equal((await ask('PUT', '/kv/%C3%84pfel', basic('alice'))).status, 204);
  assert.equal((await ask('GET', '/kv/shared/1', basic('alice'))).status, 404);
  const refused = await ask('PUT', '/kv/shared/1', basic('alice'));
  assert.equal(refused.status, 403);
  assert.equal(refused.body.toString(), 'alice may not write this key\n');
  for (const wrong of [
    basic('alice', 'guess'),
    'Bearer guess',
    'Digest a',
    'Basic',
    'Basic !',
    basic('nobody'),
  ]) {
    const reply = await ask('GET', '/kv/cart/1', wrong);
    assert.equal(reply.status, 401, wrong);
    assert.equal(reply.headers['www-authenticate'], 'Basic realm="mini-dynamo", charset="UTF-8"');
  }
  assert.match(logged.join('\n'), /"alice" was refused: PUT \/kv\/ without permission/);
  assert.doesNotMatch(logged.join('\n'), /guess|token/);
});

test('an unauthenticated client that tries many names and paths does not fill the log', async (context) => {
  const { ask, logged } = await startWithUsers(context);
  for (let time = 0; time < 20; time++) {
    await ask('GET', `/nothing/${time}`);
    await ask('GET', '/kv/a', `Bearer ${time}`);
    await ask('GET', `/kv/${time}`);
  }
  assert.equal(logged.length, 3, logged.join('\n'));
});

test('a list of keys leaves out those that the user may not read', async (context) => {
  const { ask } = await startWithUsers(context);
  for (const key of ['cart/1', 'shared/1', 'other']) await ask('PUT', `/kv/${key}`, basic('ops'));
  const keysOf = async (name: string): Promise<unknown> => {
    const { keys }: { readonly keys: readonly { readonly key: string }[] } = JSON.parse(
      (await ask('GET', '/keys', basic(name))).body.toString(),
    );
    return keys.map(({ key }) => key).toSorted();
  };
  assert.deepEqual(await keysOf('ops'), ['cart/1', 'other', 'shared/1']);
  assert.deepEqual(await keysOf('alice'), ['cart/1', 'shared/1']);
  const isPartial = async (name: string, prefix: string): Promise<boolean> =>
    (await ask('GET', `/keys?prefix=${prefix}`, basic(name))).body.toString().includes('"partial":true');
  assert.deepEqual(
    [await isPartial('ops', ''), await isPartial('alice', ''), await isPartial('alice', 'cart/')],
    [false, true, false],
  );
});

test('a cursor does not reveal whether a forbidden key exists', async (context) => {
  const { ask } = await startWithUsers(context);
  for (const key of ['cart/1', 'cart/2', 'secret/1']) await ask('PUT', `/kv/${key}`, basic('ops'));
  const cursorAt = async (name: string, key: string, after = 0n): Promise<unknown> => {
    const place = BigInt(`0x${formatToken(murmurHash(Buffer.from(key)))}`) + after;
    const target = `/keys?limit=1&cursor=${place.toString(16).padStart(16, '0')}`;
    const page: { readonly cursor: unknown } = JSON.parse(
      (await ask('GET', target, basic(name))).body.toString(),
    );
    return page.cursor;
  };
  for (const key of ['secret/1', 'secret/2']) {
    assert.equal(await cursorAt('alice', key), await cursorAt('alice', key, 1n), key);
  }
  // For a user who may read all keys, the pages depend on all keys in the store.
  assert.notEqual(await cursorAt('ops', 'secret/1'), await cursorAt('ops', 'secret/1', 1n));
});

test('the monitor permission reveals no key names', async (context) => {
  const { ask, node } = await startWithUsers(context, { ...permissions, prometheus: { isMonitor: true } });
  reportSampleStatus(node);
  const damaged = async (name: string): Promise<readonly [number, number]> => {
    const { unreadable } = JSON.parse((await ask('GET', '/debug/ae', basic(name))).body.toString());
    return [unreadable.count, unreadable.keys.length];
  };
  assert.deepEqual(await damaged('ops'), [1, 1]);
  assert.deepEqual(await damaged('prometheus'), [1, 0]);
});

test('an unauthenticated client has the permissions of "default", and must authenticate for anything else', async (context) => {
  const { ask } = await startWithUsers(context, { ...permissions, default: { read: ['public/'] } });
  assert.equal((await ask('GET', '/kv/public/1')).status, 404);
  assert.equal((await ask('PUT', '/kv/public/1')).status, 401);
  assert.equal((await ask('GET', '/keys')).status, 200);
  assert.equal((await ask('GET', '/debug/cluster')).status, 401);
});

test('a page of another origin is refused although its browser knows the password', async (context) => {
  const { request } = await startWithUsers(context);
  const headers = { Authorization: basic('ops'), 'Accept-Language': 'en', 'Sec-Fetch-Site': 'cross-site' };
  assert.equal((await request('PUT', '/kv/a', { headers, body: 'x' })).status, 403);
  const own = { ...headers, 'Sec-Fetch-Site': 'same-origin' };
  assert.equal((await request('PUT', '/kv/a', { headers: own, body: 'x' })).status, 204);
});

test("statistics are fetched from the other members with the client's credentials", async (context) => {
  const { access } = createAccess(permissions);
  const asked: (string | undefined)[] = [];
  const peerClient = {
    urlOf: () => undefined,
    getStats: (_: string, authorization?: string) => {
      asked.push(authorization);
      return Promise.resolve(undefined);
    },
    fetchJson: () => Promise.resolve(undefined),
  };
  const { request } = await startClusterHarness(context, { access, peerClient });
  await request('GET', '/debug/cluster', { headers: { Authorization: 'Bearer ops-token' } });
  assert.ok(asked.length > 0 && asked.every((authorization) => authorization === 'Bearer ops-token'));
});
