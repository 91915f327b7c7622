/** A user who is confined to databases, through every interface that takes a user. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { createAccess, createUsers } from '../../../test/support/access/known-users.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import {
  call,
  startRedisHarness,
  type RawRedisClient,
  type RedisHarness,
} from '../../../test/support/redis/test-harness.ts';
import type { ScanRequest } from '../../node/requests/api/request-outcomes.ts';
import { findDatabase, toKeyName } from '../../redis/command/database.ts';
import { User } from './users.ts';

const application = { write: [''], channels: [''], mayFlush: true };
const keyNames = ['plain', '{tag}a', 'bull:a'];
const groups = ['{}', 'bull:'];
const refused = /NOPERM/;

interface Store {
  readonly node: RedisHarness['node'];
  /** Opens a connection as this user, and selects the database. */
  readonly open: (user: string, database: number) => Promise<RawRedisClient>;
  readonly send: (user: string, request: string, body?: object) => Promise<Response>;
}

/** Databases 0, 3 and 13 each have `keyNames`, and a key that names the database. Every value is the number of its database. */
async function startStore(context: TestContext): Promise<Store> {
  const { access } = createAccess({
    ops: { isAdmin: true },
    zero: { ...application, databases: [0], isMonitor: true },
    three: { ...application, databases: [3] },
    jobs: { databases: [3], write: ['bull:1'] },
    carts: { databases: [0, 3], write: ['cart:'], read: [''], mayFlush: true },
  });
  const redis = await startRedisHarness(context, { access, mayFlush: true, groups });
  const { port } = await startHarness(context, {
    node: redis.node,
    groups,
    access,
    redis: redis.frontend.gateway,
  });
  const open: Store['open'] = async (user, database) => {
    const client = await redis.connect();
    assert.equal(await call(client, `AUTH ${user} ${user}-token`), 'OK');
    assert.equal(await call(client, `SELECT ${database}`), 'OK');
    return client;
  };
  for (const database of [0, 3, 13]) {
    const ops = await open('ops', database);
    for (const name of [...keyNames, `{tag}only${database}`]) await call(ops, `SET ${name} ${database}`);
  }
  const send: Store['send'] = (user, request, body) => {
    const [method = '', path = ''] = request.split(' ');
    return fetch(`http://127.0.0.1:${port}${path}`, {
      method,
      headers: { authorization: `Bearer ${user}-token`, 'content-type': 'application/json' },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
  };
  return { node: redis.node, open, send };
}

const fragments = fc.array(fc.constantFrom('@', 'db', '@db', '0', '1', '3', '6', '/', 'a'), { maxLength: 6 });
const keys = fragments.map((parts) => Buffer.from(parts.join('')));
const confinements = fc.record({
  databases: fc.subarray([0, 1, 3, 13], { minLength: 1 }),
  read: fc.subarray(['', 'a', '1/']),
  write: fc.subarray(['', 'a', '1/']),
});

test('a confined user has a key exactly if its database is listed, and its name there has a granted prefix', async () => {
  const property = fc.property(confinements, keys, keys, (confinement, key, suffix) => {
    const user = createUsers({ eve: confinement }).findByName('eve') ?? assert.fail();
    const database = findDatabase(key);
    const isGranted = (prefixes: readonly string[]): boolean =>
      database !== undefined &&
      confinement.databases.includes(database.index) &&
      prefixes.some((prefix) =>
        Buffer.from(toKeyName(database, key) ?? [])
          .toString()
          .startsWith(prefix),
      );
    assert.equal(user.mayWrite(key), isGranted(confinement.write));
    assert.equal(user.mayRead(key), isGranted([...confinement.read, ...confinement.write]));
    if (user.mayReadPrefix(key)) assert.ok(user.mayRead(Buffer.concat([key, suffix])));
    assert.equal(user.mayReadAll, false);
  });
  await fc.assert(property, { seed: 1, numRuns: 2_000 });
});

test('another region confines the user too, and one that cannot do so allows no key', () => {
  const { rights } =
    createUsers({ eve: { ...application, databases: [0] } }).findByName('eve') ?? assert.fail();
  const { confinement: _unknownField, ...knownFields } = rights;
  const listWritable = (user: User): readonly string[] =>
    ['a', '@db3/a'].filter((key) => user.mayWrite(Buffer.from(key)));
  assert.deepEqual(listWritable(new User(structuredClone(rights))), ['a']);
  assert.deepEqual(listWritable(new User(knownFields)), []);
  assert.equal(new User(knownFields).mayFlushAny, false);
});

test('no command or script reaches a key of another database', async (context) => {
  const { open } = await startStore(context);
  for (const [user, own] of [
    ['zero', 0],
    ['three', 3],
  ] as const) {
    const [home, away] = [await open(user, own), await open(user, 13)];
    for (const name of keyNames) {
      assert.equal(await call(home, `GET ${name}`), String(own));
      assert.equal(await call(home, `EVAL "return(redis.call('SET',KEYS[1],${own}))" 1 ${name}`), 'OK');
      for (const request of [`MOVE ${name} 13`, `COPY ${name} ${name} DB 13 REPLACE`])
        assert.match(String(await call(home, request)), refused, request);
      for (const request of [
        ...[
          `GET ${name}`,
          `DEL ${name}`,
          `WATCH ${name}`,
          `MOVE ${name} ${own}`,
          `COPY ${name} stolen DB ${own}`,
        ],
        `EVAL "return(redis.call('GET','${name}'))" 0`,
      ])
        assert.match(String(await call(away, request)), refused, request);
      const script = `redis.call('SELECT',13);return(redis.call('GET',KEYS[1]))`;
      assert.match(String(await call(home, `EVAL "${script}" 1 ${name}`)), /NOPERM|ERR/);
    }
    assert.match(String(await call(home, `SWAPDB ${own} 13`)), /ERR/);
    assert.match(
      String(await call(away, 'GET plain')),
      new RegExp(`uses database 13, but ${user} is confined to database ${own}$`),
    );
  }
  const zero = await open('zero', 0);
  await call(zero, 'RPUSH list 1');
  for (const key of ['@db13/plain', '@db13/{tag}a', '@db0/scripts']) {
    for (const request of [
      ...[`GET ${key}`, `MGET {tag}a ${key}`, `RENAME plain ${key}`, `SORT list STORE ${key}`],
      `EVAL "return(redis.call('GET','${key}'))" 1 {tag}a`,
    ])
      assert.match(String(await call(zero, request)), refused, request);
  }
  assert.match(String(await call(zero, 'SORT list GET @db*3/plain')), refused);
  assert.equal(await call(zero, 'SET @db16/a x'), 'OK');
  const three = await open('three', 3);
  assert.equal(await call(three, 'SET @db13/plain x'), 'OK');
  assert.deepEqual(await call(await open('ops', 13), `MGET ${keyNames.join(' ')}`), ['13', '13', '13']);
});

test('listings and counts show the databases of the user, and no other', async (context) => {
  const { open } = await startStore(context);
  for (const [user, own] of [
    ['zero', [0]],
    ['three', [3]],
    ['carts', [0, 3]],
  ] as const) {
    for (const database of [0, 3, 13]) {
      const client = await open(user, database);
      const isOwn = own.some((index) => index === database);
      const expected = new Set(isOwn ? [...keyNames, `{tag}only${database}`] : []);
      const list = async (request: string): Promise<Set<unknown>> =>
        new Set([await call(client, request)].flat(2));
      assert.deepEqual(await list('KEYS *'), expected);
      assert.deepEqual(await list('SCAN 0 COUNT 100'), new Set(['0', ...expected]));
      assert.deepEqual(await list(`EVAL "return(redis.call('KEYS','*'))" 0`), expected);
      assert.deepEqual(await list('KEYS @db*'), new Set());
      assert.equal(await call(client, 'DBSIZE'), expected.size);
      assert.equal((await call(client, 'RANDOMKEY')) !== null, isOwn);
      const info = String(await call(client, 'INFO keyspace'));
      assert.deepEqual(
        info.match(/^(?:db\d+:keys=\d+|keys_on_this_node)/gm),
        own.map((index) => `db${index}:keys=4`),
      );
    }
  }
});

test('a large key group is listed in pages, whose cursors name no key of another database', async (context) => {
  const { open, send } = await startStore(context);
  const names = Array.from({ length: 40 }, (_, index) => `bull:${index}`);
  for (const database of [0, 3, 13]) await call(await open('ops', database), `MSET ${names.join(' x ')} x`);
  const client = await open('three', 3);
  const listed: string[] = [];
  let cursor = '0';
  do {
    const [next, page] = (await call(client, `SCAN ${cursor} COUNT 7`)) as [string, string[]];
    assert.ok(page.length <= 7, page.join());
    listed.push(...page);
    cursor = next;
  } while (cursor !== '0');
  assert.deepEqual(listed.toSorted(), [...names, ...keyNames, '{tag}only3'].toSorted());
  const afterKeys: string[] = [];
  for (let query: string | undefined = ''; query !== undefined;) {
    const page = (await (await send('three', `GET /keys?limit=1${query}`)).json()) as {
      cursor: string | null;
    };
    const [, afterKey] = page.cursor?.split('.') ?? [];
    if (afterKey !== undefined) afterKeys.push(Buffer.from(afterKey, 'hex').toString());
    query = page.cursor === null ? undefined : `&cursor=${page.cursor}`;
  }
  assert.equal(afterKeys.length, names.length + 1);
  assert.ok(
    afterKeys.every((key) => key.startsWith('@db3/')),
    afterKeys.join(),
  );
});

test('the estimate for a large store counts no database but those of the user', async (context) => {
  const { node, open } = await startStore(context);
  const storage = { ...node.storage(), keys: 1_000_000 };
  context.mock.method(node, 'storage', () => storage);
  const estimate = async (user: string): Promise<readonly string[]> =>
    String(await call(await open(user, 0), 'INFO keyspace')).match(/^db\d+:keys=\d+/gm) ?? [];
  const all = await estimate('ops');
  assert.equal(all.length, 3);
  assert.deepEqual([await estimate('zero'), await estimate('carts')], [all.slice(0, 1), all.slice(0, 2)]);
});

test('INFO counts a large key group without listing it, unless the user has only some keys of a database [slow]', async (context) => {
  const { node, open } = await startStore(context);
  const names = Array.from({ length: 1_100 }, (_, index) => `bull:${index}`);
  for (const database of [0, 3, 13]) await call(await open('ops', database), `MSET ${names.join(' x ')} x`);
  const scan = context.mock.method(node, 'scan');
  const count = async (user: string): Promise<string> => {
    scan.mock.resetCalls();
    const info = String(await call(await open(user, 0), 'INFO keyspace'));
    const requests = scan.mock.calls.map(({ arguments: [request] }): ScanRequest => request);
    const isListed = requests.some(({ summarizesGroupsAbove }) => summarizesGroupsAbove === Infinity);
    return `${info.match(/^db\d+:keys=\d+/gm)?.join()}${isListed ? ' listed' : ''}`;
  };
  assert.deepEqual([await count('zero'), await count('three')], ['db0:keys=1104', 'db3:keys=1104']);
  assert.equal(await count('jobs'), 'db3:keys=211 listed');
  const storage = { ...node.storage(), keys: 1_000_000 };
  context.mock.method(node, 'storage', () => storage);
  assert.equal(await count('zero'), 'db0:keys=1104');
});

test('a user may flush only a database that the user may wholly write', async (context) => {
  const { open } = await startStore(context);
  const countKeys = (): Promise<unknown[]> =>
    Promise.all([0, 3, 13].map(async (database) => call(await open('ops', database), 'DBSIZE')));
  for (const [user, database, request, reason] of [
    ['zero', 0, 'FLUSHALL', /would empty all databases, but zero is confined to database 0$/],
    ['zero', 3, 'FLUSHDB', /would empty database 3, but zero is confined to database 0$/],
    ['three', 0, 'FLUSHDB', /would empty database 0, but three is confined to database 3$/],
    ['carts', 3, 'FLUSHDB', /only for a user who may write all keys of a database/],
  ] as const)
    assert.match(String(await call(await open(user, database), request)), reason);
  assert.deepEqual(await countKeys(), [4, 4, 4]);
  assert.equal(await call(await open('zero', 0), 'FLUSHDB'), 'OK');
  assert.deepEqual(await countKeys(), [0, 4, 4]);
  assert.equal(await call(await open('three', 3), 'FLUSHDB'), 'OK');
  assert.deepEqual(await countKeys(), [0, 0, 4]);
  const rules = [await call(await open('ops', 0), 'ACL LIST')]
    .flat()
    .find((line) => String(line).startsWith('user three '));
  assert.match(String(rules), / ~\* resetchannels &\* db=3 \+@all -flushall (?!.*-flushdb)/);
});

test('keyspace notifications of other databases are neither received nor published', async (context) => {
  const { open, send } = await startStore(context);
  const [subscriber, three, other] = [await open('three', 3), await open('three', 3), await open('ops', 13)];
  assert.equal(await call(other, 'CONFIG SET notify-keyspace-events EA'), 'OK');
  for (const request of ['SUBSCRIBE __keyevent@13__:set', 'PUBLISH __keyspace@0__:plain expired'])
    assert.match(String(await call(three, request)), refused, request);
  await call(subscriber, 'PSUBSCRIBE __key*');
  const stream = await send('three', 'GET /messages?pattern=__key*');
  await call(other, 'SET foreign x');
  await call(three, 'SET own x');
  assert.match(await subscriber.reply(), /__keyevent@3__:set\r\n\$3\r\nown/);
  let events = '';
  for await (const chunk of stream.body ?? [])
    if ((events += Buffer.from(chunk).toString()).includes('own')) break;
  assert.match(events, /own/);
  assert.doesNotMatch(events, /foreign/);
});

test('no HTTP route shows or changes a key of another database to a user of database 0', async (context) => {
  const { open, send } = await startStore(context);
  const key = '@db13/plain';
  assert.equal(await (await send('zero', 'GET /kv/plain')).text(), '0');
  assert.equal(await (await send('three', 'GET /kv/@db3/plain')).text(), '3');
  assert.equal((await send('three', 'GET /kv/plain')).status, 403);
  for (const [request, body] of [
    ...['GET', 'PUT', 'DELETE'].map((method) => [`${method} /kv/${key}`] as const),
    ['GET /kv/%40db13%2F%7Btag%7Da'],
    ['GET /kv/@db0/scripts'],
    [`GET /keys/activity?key=${key}`],
    ...['', '@', '@db1', '@db13/bull:'].map((prefix) => [`GET /keys?order=asc&prefix=${prefix}`] as const),
    ['POST /keys/watch', { keys: [{ key }] }],
    ['POST /keys/watch', { prefixes: ['@db13/'] }],
    ['POST /keys', { changes: [{ key, delete: true }] }],
    ['POST /keys/turn', { keys: [{ key }] }],
  ] as const)
    assert.equal((await send('zero', request, body)).status, 403, request);
  const commands = [['GET', key]];
  assert.match(await (await send('zero', 'POST /commands', { commands })).text(), refused);
  const batch = { method: 'GET', requests: [{ path: `/kv/${key}` }] };
  assert.match(await (await send('zero', 'POST /keys/batch', batch)).text(), /"status":403/);
  const about = await (await send('zero', 'POST /keys/about', { keys: [{ key }, { key: 'plain' }] })).text();
  assert.deepEqual(about.match(/"type":[^,}]+/g), ['"type":null', '"type":"text"']);
  for (const request of [
    'GET /keys',
    'GET /keys?prefix=@d',
    'GET /keys/tree',
    'GET /keys/tree?match=*',
    'GET /debug/traffic/node',
  ]) {
    const response = await send('zero', request);
    assert.equal(response.status, 200, request);
    assert.doesNotMatch(await response.text(), /@db|only1?3/, request);
  }
  assert.match(await (await send('zero', 'GET /keys')).text(), /only0.*"partial":true/);
  assert.doesNotMatch(await (await send('zero', 'GET /keys?prefix=bull:')).text(), /partial/);
  assert.match(await (await send('zero', 'GET /user')).text(), /"reads_all":false/);
  const prefixes = ['@d', 'bull:'].map((prefix) => Buffer.from(prefix).toString('base64url'));
  const traffic = await (await send('zero', `GET /debug/traffic/node?prefixes=${prefixes.join()}`)).text();
  assert.deepEqual(traffic.match(/"prefix":"[^"]*"/g), ['"prefix":"bull:"']);
  assert.equal(await call(await open('ops', 13), 'GET plain'), '13');
});
