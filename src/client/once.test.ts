import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { idleClock } from '../../test/support/sim/idle-clock.ts';
import { lostConnection } from '../../test/support/sim/simulated-fetch.ts';
import { connect, type Client, type Transaction } from './client.ts';

async function createClient(t: TestContext): Promise<Client> {
  return connect(`http://127.0.0.1:${(await startHarness(t)).port}`);
}

const sell = (shop: Transaction): void => shop.set('sold', (shop.get<number>('sold') ?? 0) + 1);

test('once rejects a transaction that writes its id, and writes nothing', async (t) => {
  const db = await createClient(t);
  for (const keys of [['sold'], ['sold', 'order/1']]) {
    const order = db.once('order/1', keys, (shop) => {
      sell(shop);
      shop.set('order/1', { item: 'pears' });
    });
    await assert.rejects(order, { name: 'TypeError', message: /such as once\/order\/1/ });
  }
  assert.deepEqual([await db.has('order/1'), await db.has('sold')], [false, false]);
});

test('once rejects an id that holds data, and leaves the data unchanged', async (t) => {
  const db = await createClient(t);
  const values = [
    { item: 'apples' },
    { result: 1, item: 'a' },
    {},
    [],
    7,
    null,
    '{"result":1}',
    Uint8Array.of(255),
  ];
  for (const value of values) {
    await db.put('order/2', value);
    await assert.rejects(db.once('order/2', ['sold'], sell), {
      code: 'VALUE_INVALID',
      outcome: 'not-applied',
    });
    assert.deepEqual((await db.get('order/2'))?.value, value);
  }
  assert.equal(await db.has('sold'), false);
});

test('once reads the records of earlier clients, and stores a plain result in their format', async (t) => {
  const db = await createClient(t);
  await db.put('once/1', { result: { left: 4 } }, { ttlMs: 60_000 });
  await db.put('once/2', {}, { ttlMs: 60_000 });
  await db.put('once/3', {});
  assert.deepEqual(await db.once('once/1', ['sold'], sell), { left: 4 });
  assert.equal(await db.once<unknown>('once/2', ['sold'], sell), undefined);
  assert.equal(await db.once<unknown>('once/3', ['sold'], sell, { ttlMs: Infinity }), undefined);
  assert.equal(await db.has('sold'), false);
  await db.once('once/4', ['sold', 'once/4'], (shop) => {
    sell(shop);
    return ['sold'];
  });
  assert.deepEqual((await db.get('once/4'))?.value, { result: ['sold'] });
});

test('a repeated call returns the same values and types as the first call', async (t) => {
  const db = await createClient(t);
  const at = new Date(86_400_000);
  const nested = { at, list: [undefined, NaN, -Infinity, 2n ** 70n], none: undefined, ['__proto__']: at };
  const kept: readonly unknown[] = [
    undefined,
    null,
    'text',
    at,
    Uint8Array.of(255),
    Buffer.from('a'),
    nested,
  ];
  const results = [...kept, new Map([[at, new Set([1n])]])].map((result) => [result, result]);
  class Price {
    readonly cents = 5;
  }
  results.push([
    [new Price(), new URL('http://a/')],
    [{ cents: 5 }, 'http://a/'],
  ]);
  for (const [index, [result, expected]] of results.entries()) {
    const call = (): Promise<unknown> =>
      db.once(`once/${index}`, ['sold'], (shop) => {
        sell(shop);
        return result;
      });
    assert.deepEqual([await call(), await call()], [expected, expected]);
  }
  assert.equal((await db.get('sold'))?.value, results.length);
});

test('the outcome of once stays unknown if no node replies after its write was lost', async () => {
  let isSent = false;
  const fetch = async (_: string, { method }: RequestInit): Promise<Response> => {
    if (isSent) throw lostConnection('not-sent');
    isSent = method === 'POST';
    if (isSent) throw lostConnection('lost');
    return new Response('', { status: 404, headers: { 'X-Replicas-Answered': '2' } });
  };
  const db = connect('http://a', { environment: { fetch, ...idleClock(), random: () => 0 } });
  await assert.rejects(db.once('once/1', new Set(['sold']).values(), sell), { outcome: 'unknown' });
});
