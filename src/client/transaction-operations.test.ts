/** Tests of `add` and `command` in a transaction. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createAccess } from '../../test/support/access/known-users.ts';
import {
  connectLosing,
  connectObserved,
  startClientHarness,
  collect,
} from '../../test/support/frontends/client-harness.ts';
import { RemoteHome } from '../../test/support/frontends/remote-home.ts';
import { until } from '../../test/support/wait.ts';
import { connect, type Client, type Transaction } from './client.ts';
import { startTestNode } from '../../test/support/node/test-node.ts';

function checkOut(tx: Transaction): void {
  tx.add('sold', 2);
  tx.command('XADD', 'mails', '*', 'to', 'ada');
}

async function readTotals(db: Client): Promise<readonly unknown[]> {
  return [(await db.get('sold'))?.value, await db.command('XLEN', 'mails')];
}

test('additions and commands commit in order with the rest, and read nothing', async (t) => {
  const { db, url, node } = await startClientHarness(t);
  const requests: string[] = [];
  const binary = Uint8Array.of(255, 0);
  await connectObserved(url, (request) => requests.push(request)).transact(['order'], (tx) => {
    tx.set('order', 'apples');
    checkOut(tx);
    tx.command('PEXPIRE', 'sold', 60_000);
    tx.add('sold');
    tx.add(binary, 2n ** 62n);
    tx.command('RPUSH', '{a}list', binary, ...Array.from({ length: 9_000 }, (_, index) => index));
    tx.command('LMOVE', '{a}list', '{b}list', 'LEFT', 'LEFT');
  });
  assert.deepEqual(requests, ['GET /kv/order', 'POST /keys']);
  assert.deepEqual(await readTotals(db), [3, 1]);
  assert.equal((await db.get('sold'))?.expiresAtMs, node.wallMs + 60_000);
  assert.equal((await db.add(binary, 0n)).value, 2n ** 62n);
  assert.deepEqual(
    [await db.command('LLEN', '{a}list'), await db.command('LPOP', '{b}list')],
    [9_000, binary],
  );
});

test('only committed operations raise keyspace events', async (t) => {
  const { db } = await startClientHarness(t);
  await db.command('CONFIG', 'SET', 'notify-keyspace-events', 'KA');
  const names: string[] = [];
  const events = await db.subscribe('__keyspace@0__:k', ({ text }) => names.push(text));
  await assert.rejects(db.transact([], (tx) => (tx.command('RPUSH', 'k', 1), tx.add('k'))));
  await db.transact([], (tx) => tx.add('k'));
  await until(() => names.length > 0).finally(() => events.end());
  assert.deepEqual(names, ['incrby']);
});

test('a conflict discards the operations, and a key that is only read may have one', async (t) => {
  const { db } = await startClientHarness(t);
  await db.transact(['sold'], async (tx) => {
    if (tx.get('sold') === undefined) await db.put('sold', 10);
    checkOut(tx);
  });
  assert.deepEqual(await readTotals(db), [12, 1]);
});

test('any error of an operation aborts everything, and names its key', async (t) => {
  const { db } = await startClientHarness(t);
  await db.put('text', 'a');
  const cases: readonly [code: string, key: string, run: (tx: Transaction) => void][] = [
    ['WRONGTYPE', 'text', (tx) => tx.command('LPUSH', 'text', 1)],
    ['WRONGTYPE', 'mails', (tx) => tx.add('mails')],
    ['NOT_A_NUMBER', 'text', (tx) => tx.add('text')],
    ['ERR', 'sold', (tx) => tx.add('sold', 2n ** 63n - 1n)],
    ['ERR', 'mails', (tx) => tx.command('XADD', 'mails', '1-1', 'a', 'b')],
    ['ERR', 'text', (tx) => tx.command('MOVE', 'text', 1)],
    ['ERR', 'text', (tx) => tx.command('COPY', 'text', 'copy', 'DB', 1)],
  ];
  for (const [code, key, run] of cases) {
    const order = db.once('once/1', ['order'], (tx) => (tx.set('order', 1), checkOut(tx), run(tx)));
    await assert.rejects(order, { code, key, outcome: 'not-applied' });
  }
  assert.deepEqual(await collect(db.keys()), ['text']);
});

test('only non-blocking writes to named keys that the transaction does not set are allowed', async (t) => {
  const { db } = await startClientHarness(t);
  const refused =
    'GET a,BLPOP a 0,EVAL return 1 a,FCALL f 1 a,FLUSHALL,PUBLISH a b,CONFIG RESETSTAT,MULTI,NONE a,INCR,INCR ,INCR order,RENAME a order,INCR gone,INCR once/1';
  for (const [name = '', ...args] of refused.split(',').map((line) => line.split(' '))) {
    const order = db.once('once/1', ['order', 'gone'], (tx) => {
      tx.command(name, ...args);
      tx.set('order', 1);
      tx.delete('gone');
    });
    await assert.rejects(order, { code: 'BAD_REQUEST', outcome: 'not-applied' }, name);
  }
  await assert.rejects(
    db.transact([], (tx) => tx.add('a', 0.5)),
    TypeError,
  );
  assert.deepEqual(await collect(db.keys()), []);
});

test('operations need write permission for their keys, and cannot read others, also in the home region', async (t) => {
  const [node, homeNode] = [await startTestNode(t), await startTestNode(t)];
  const link = new RemoteHome(node, homeNode);
  const { access } = createAccess({ ada: { write: ['a/'], read: ['sold'] } });
  const { url } = await startClientHarness(t, { node, access });
  const home = await startClientHarness(t, { node: homeNode });
  const db = connect(url, { user: 'ada', password: 'ada-token' });
  await home.db.put('secret/1', 'x');
  const denied = { code: 'PERMISSION_DENIED', key: 'sold' };
  await assert.rejects(
    db.transact([], (tx) => (tx.add('a/n'), tx.add('sold'))),
    denied,
  );
  await assert.rejects(
    db.transact([], (tx) => tx.command('RENAME', 'a/n', 'sold')),
    denied,
  );
  assert.equal(link.sent.length, 0);
  await db.transact([], (tx) => tx.command('RPUSH', 'a/ids', 1));
  const copySecret = db.transact([], (tx) =>
    tx.command('SORT', 'a/ids', 'GET', 'secret/*', 'STORE', 'a/out'),
  );
  await assert.rejects(copySecret, { code: 'ERR', message: /only the keys that it names/ });
});

test('a region waits only for the keys that its home region has changed', async (t) => {
  const [node, homeNode] = [await startTestNode(t), await startTestNode(t)];
  const link = new RemoteHome(node, homeNode);
  const { db } = await startClientHarness(t, { node });
  await startClientHarness(t, { node: homeNode });
  const watch = t.mock.method(node, 'watch');
  await db.transact(['only read'], (tx) => (tx.add('sold', 2), tx.command('SREM', 'none', 1)));
  assert.deepEqual([(await db.get('sold'))?.value, link.sent.length, watch.mock.callCount()], [2, 1, 0]);
});

test('operations count as changes for once, which survives a lost reply', async (t) => {
  const { db, url } = await startClientHarness(t);
  assert.equal(
    await connectLosing(url, 'POST /keys').once('once/1', [], (tx) => (checkOut(tx), 'first')),
    'first',
  );
  assert.equal(await db.once('once/1', [], (tx) => (checkOut(tx), 'second')), 'first');
  assert.deepEqual(await readTotals(db), [2, 1]);
});

test('a commit whose reply is lost is never applied twice', async (t) => {
  const { db, url } = await startClientHarness(t);
  await db.put('cart', 1);
  const others: readonly ((tx: Transaction) => unknown)[] = [
    (tx) => tx.get('cart'),
    (tx) => tx.command('PERSIST', 'cart'),
    (tx) => tx.delete('none'),
    (tx) => tx.set('cart', 1),
    (tx) => tx.delete('cart'),
  ];
  for (const [index, run] of others.entries()) {
    const order = connectLosing(url, 'POST /keys').transact(
      ['cart', 'none'],
      (tx) => (run(tx), checkOut(tx)),
    );
    await assert.rejects(order, { outcome: 'unknown', code: /^(?:UNKNOWN|UNREACHABLE)$/ });
    assert.deepEqual(await readTotals(db), [2 * (index + 1), index + 1]);
  }
});

test('the TTL of an addition applies only to the counter that it creates', async (t) => {
  const { db, node } = await startClientHarness(t);
  const createdAtMs = node.wallMs;
  await db.put('lasting', 1);
  const keys = ['new', '{a}grouped', 'lasting', 'second', 'forever'];
  const count = (tx: Transaction): void => {
    tx.add('second');
    tx.add('forever', 1, { ttlMs: Infinity });
    for (const key of keys) tx.add(key, 1, { ttlMs: 999.5 });
    tx.add('new', 0, { ttlMs: 5 });
    tx.command('RPUSH', 'log', 1);
  };
  const read = async (): Promise<unknown[]> =>
    (await db.getMany(keys)).map(({ result }) => [
      result?.value,
      result?.expiresAtMs && result.expiresAtMs - createdAtMs,
    ]);
  await db.once('once/1', [], count);
  node.wallMs += 600;
  await db.transact([], count);
  assert.deepEqual(await read(), [
    [2, 1_000],
    [2, 1_000],
    [3, undefined],
    [4, undefined],
    [4, undefined],
  ]);
  assert.equal(await db.command('PTTL', 'log'), -1);
  node.wallMs += 600;
  await db.transact([], count);
  assert.deepEqual((await read()).slice(0, 2), [
    [1, 2_200],
    [1, 2_200],
  ]);
});

test('an addition refuses other options, an invalid TTL, and a TTL beside a command on its key', async (t) => {
  const { db } = await startClientHarness(t);
  const add = (options: unknown): Promise<void> => db.transact([], (tx) => tx.add('n', 1, options as object));
  for (const options of [{ least: 0 }, { most: 5 }, { ttl: 5 }, 5])
    await assert.rejects(add(options), TypeError);
  for (const ttlMs of [0, -1, NaN, '5']) await assert.rejects(add({ ttlMs }), RangeError);
  await assert.rejects(add({ ttlMs: 1e15 }), { code: 'BAD_REQUEST', message: /ttl: must be <=/ });
  const withCommand = db.transact(
    [],
    (tx) => (tx.command('DEL', 'other', 'n'), tx.add('n', 1, { ttlMs: 5 })),
  );
  await assert.rejects(withCommand, { code: 'BAD_REQUEST', message: /cannot also run a command/ });
  assert.deepEqual(await collect(db.keys()), []);
});

test('add refuses a sum above most, also beside least and beyond 53 bits', async (t) => {
  const { db } = await startClientHarness(t);
  const conflict = { code: 'CONDITION_FAILED', outcome: 'conflict' };
  await assert.rejects(db.add('n', 1, { most: 0 }), { ...conflict, message: /above the maximum 0/ });
  assert.equal(await db.has('n'), false);
  const bounds = { least: 0, most: 3 };
  const sums = await Promise.allSettled(Array.from({ length: 5 }, () => db.add('n', 1, bounds)));
  assert.equal(sums.filter(({ status }) => status === 'fulfilled').length, 3);
  await assert.rejects(db.add('n', -4, bounds), conflict);
  assert.equal((await db.get('n'))?.value, 3);
  assert.equal((await db.add('large', 2n ** 60n, { most: 2n ** 60n })).value, 2n ** 60n);
  await assert.rejects(db.add('large', 1n, { most: 2n ** 60n }), conflict);
});
