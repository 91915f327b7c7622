import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createAccess } from '../../test/support/access/known-users.ts';
import { collect, connectObserved, startClientHarness } from '../../test/support/frontends/client-harness.ts';
import { createBudget, exhaust } from '../../test/support/frontends/reply-budgets.ts';
import { waitTimeoutMs } from '../../test/e2e/wait-timeout.ts';
import { until } from '../../test/support/wait.ts';
import { connect, type Client, type Key, type ListOptions } from './client.ts';
import { startTestNode } from '../../test/support/node/test-node.ts';

async function listPages(db: Client, options: ListOptions): Promise<Key[][]> {
  const { entries, cursor } = await db.list(options);
  return [
    entries.map(({ key }) => key),
    ...(cursor === undefined ? [] : await listPages(db, { ...options, cursor })),
  ];
}

async function putAll(db: Client, keys: readonly Key[], value: unknown = 1): Promise<void> {
  for (const key of keys) await db.put(key, value);
}

test('list pages through a prefix in byte order, in both directions, from start and before end', async (t) => {
  const { db } = await startClientHarness(t);
  const prefix = '{zoë}o/';
  const binary = Uint8Array.of(...Buffer.from(prefix), 255, 255);
  const keys = [...['', '\0', ' &+%', '10', '9', 'é', '\uFFFD', '😀'].map((name) => prefix + name), binary];
  await putAll(db, [...keys.toReversed(), '{zoë}o', '{zoë}o0', '{bob}o/1', 'a{zoë}o/1']);
  assert.deepEqual(await listPages(db, { prefix, limit: 3 }), [
    keys.slice(0, 3),
    keys.slice(3, 6),
    keys.slice(6),
  ]);
  assert.deepEqual((await listPages(db, { prefix, limit: 1 })).flat(), keys);
  assert.deepEqual((await listPages(db, { prefix, limit: 1, reverse: true })).flat(), keys.toReversed());
  const range = { prefix, start: keys[2], end: keys[5], limit: 2 };
  assert.deepEqual((await listPages(db, range)).flat(), keys.slice(2, 5));
  assert.deepEqual((await listPages(db, { ...range, reverse: true })).flat(), keys.slice(2, 5).reverse());
  assert.deepEqual(
    await listPages(db, { prefix, start: 'a', end: '~' }),
    [keys],
    'bounds never widen the prefix',
  );
  assert.deepEqual(await listPages(db, { prefix, start: keys[5], end: keys[2] }), [[]]);
  assert.deepEqual(await listPages(db, { prefix: binary.subarray(0, -1) }), [[binary]]);
  assert.deepEqual(await listPages(db, { prefix: '{nobody}' }), [[]]);
});

test('an entry is what get returns, also for collections, and expired keys do not count', async (t) => {
  const { db, node } = await startClientHarness(t);
  await db.put('{a}0', 1, { ttlMs: 1_000 });
  await db.put('{a}1', { n: 1 }, { ttlMs: 60_000 });
  await db.put('{a}2', '\uFEFFtext\0');
  await db.put('{a}3', new Uint8Array(100_000).fill(200));
  await db.command('SET', '{a}4', '');
  await db.command('HSET', '{a}5', 'field', 'value');
  await db.command('RPUSH', '{a}6', ...Array.from({ length: 3_000 }, (_, index) => `item ${index}`));
  await db.command('XADD', '{a}7', '*', 'to', 'ada');
  await db.put('{a}8', 1, { ttlMs: 1_000 });
  node.wallMs += 2_000;
  const found = await db.getMany([1, 2, 3, 4, 5, 6, 7].map((number) => `{a}${number}`));
  const entries = found.map(({ key, result }) => ({ key, ...result }));
  assert.deepEqual(await db.list({ prefix: '{a}', limit: 7 }), { entries, cursor: undefined });
  await assert.rejects(db.list({ prefix: '{a}', as: 'json' }), { code: 'VALUE_INVALID', key: '{a}2' });
});

test('a cursor outlives its key, and belongs to its prefix and direction', async (t) => {
  const { db } = await startClientHarness(t);
  await putAll(db, ['{a}2', '{a}4', '{a}6']);
  const { cursor } = await db.list({ prefix: '{a}', limit: 2 });
  await db.delete('{a}4');
  await putAll(db, ['{a}1', '{a}3', '{a}5']);
  assert.deepEqual(await listPages(db, { prefix: '{a}', cursor }), [['{a}5', '{a}6']]);
  assert.deepEqual(await listPages(db, { prefix: '{a}', cursor, start: '{a}6' }), [['{a}6']]);
  for (const wrong of [
    { prefix: '{b}' },
    { reverse: true },
    { cursor: '!' },
    { limit: 0 },
    { limit: 1_001 },
    { limit: 1.5 },
  ])
    await assert.rejects(db.list({ prefix: '{a}', cursor, ...wrong }), { code: 'BAD_REQUEST' });
  await assert.rejects(db.list('{a}' as never), TypeError);
});

test('large values shorten a page, which waits for the reply budget [slow]', async (t) => {
  const replyBudget = createBudget(32 << 20);
  const { db } = await startClientHarness(t, { replyBudget });
  const keys = [1, 2, 3, 4, 5, 6].map((number) => `{a}${number}`);
  await putAll(db, keys, 'x'.repeat(1_000_000));
  const free = exhaust(replyBudget);
  const pages = listPages(db, { prefix: '{a}', timeoutMs: waitTimeoutMs });
  await until(() => replyBudget.waiterCount > 0);
  free();
  assert.deepEqual(await pages, [keys.slice(0, 4), keys.slice(4)]);
});

test('list needs read permission for the whole prefix', async (t) => {
  const { url } = await startClientHarness(t, {
    access: createAccess({ ada: { read: ['{a}order/'] } }).access,
  });
  const db = connect(url, { user: 'ada', password: 'ada-token' });
  assert.deepEqual(await listPages(db, { prefix: '{a}order/' }), [[]]);
  await assert.rejects(db.list({ prefix: '{a}', start: '{a}order/', end: '{a}order0' }), {
    code: 'PERMISSION_DENIED',
  });
});

test('list is refused unless one group holds every key with the prefix, and says how to get one [slow]', async (t) => {
  const cases: readonly [groups: string[], prefix: string, refusal?: RegExp][] = [
    [[], '{a}', /startCluster\(\{ settings: \{ groups: \['\{\}'\]/],
    [['{}'], '{a', /whole \{tag\}/],
    [['{}', 'jobs/'], 'jobs/', /may have tags/],
    [['jobs/', 'jobs/slow/'], 'jobs/', /one key group/],
    [['{}'], '{s}', /keep siblings/],
    [['{}'], '{s}orders/'],
    [['jobs/', 'jobs/slow/'], 'jobs/fast/'],
    [[''], 'any'],
  ];
  for (const [groups, prefix, message] of cases) {
    const node = await startTestNode(t, { groups, siblings: [{ prefix: '{s}notes/', redis: 'newest' }] });
    const { db } = await startClientHarness(t, { node });
    await db.put(`${prefix}1`, 1);
    if (message === undefined) assert.deepEqual(await listPages(db, { prefix }), [[`${prefix}1`]]);
    else await assert.rejects(db.list({ prefix }), { code: 'BAD_REQUEST', message });
  }
});

test('entries walks all pages, requests them as needed, and its limit is the total', async (t) => {
  const { db, url } = await startClientHarness(t);
  const prefix = '{a}';
  const keys = Array.from({ length: 1_005 }, (_, index) => prefix + String(index).padStart(4, '0'));
  await db.command('MSET', ...keys.flatMap((key) => [key, key]));
  let requestCount = 0;
  const observed = connectObserved(url, (request) => request === 'GET /keys' && requestCount++);
  const walk = async (options: Omit<ListOptions, 'prefix'>): Promise<readonly unknown[]> => {
    requestCount = 0;
    const entries = await collect(observed.entries({ prefix, as: 'text', ...options }));
    assert.ok(entries.every(({ key, value }) => key === value));
    return [entries.map(({ key }) => key), requestCount];
  };
  assert.deepEqual(await walk({}), [keys, 2]);
  assert.deepEqual(await walk({ limit: 1_002, reverse: true }), [keys.slice(3).reverse(), 2]);
  assert.deepEqual(await walk({ limit: 1_000 }), [keys.slice(0, 1_000), 1]);
  assert.deepEqual(await walk({ start: keys[2], end: keys[4], limit: Infinity }), [keys.slice(2, 4), 1]);
  const { cursor } = await db.list({ prefix, limit: 3 });
  assert.deepEqual(await walk({ cursor, limit: 2 }), [keys.slice(3, 5), 1]);
  assert.deepEqual(await walk({ limit: 0 }), [[], 0]);
  await observed.entries({ prefix }).next();
  assert.equal(requestCount, 1);
  for (const limit of [-1, 1.5, NaN]) await assert.rejects(walk({ limit }), RangeError);
});
