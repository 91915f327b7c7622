import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';

import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { startCluster } from '../testing/test-cluster.ts';
import { connect } from './client.ts';

function after(delayMs: number, callback: () => void): () => void {
  const timer = setTimeout(callback, delayMs);
  return () => clearTimeout(timer);
}

test('several keys of a key group are updated atomically, also by concurrent clients', async (t) => {
  const { port } = await startHarness(t, { groups: ['{}'] });
  const db = connect(`http://127.0.0.1:${port}`);
  await db.put('{shop}stock', 12);
  const sell = async (): Promise<readonly unknown[]> =>
    db.updateTogether<[number, number]>(['{shop}stock', '{shop}sold'], ([stock = 0, sold = 0]) => [
      stock - 1,
      sold + 1,
    ]);
  await Promise.all(Array.from({ length: 8 }, sell));
  assert.deepEqual(await sell(), [3, 9]);
  const left = await db.updateTogether<[number, string]>(['{shop}stock', '{shop}note'], () => [
    undefined,
    'closed',
  ]);
  assert.deepEqual(left, [undefined, 'closed']);
  assert.deepEqual(
    [await db.get('{shop}stock'), (await db.get('{shop}note'))?.value, (await db.get('{shop}sold'))?.value],
    [undefined, 'closed', 9],
  );
  assert.deepEqual(await db.updateTogether(['{shop}a', '{bank}a', 'c'], () => [1, 2, 3]), [1, 2, 3]);
  assert.deepEqual([(await db.get('{bank}a'))?.value, (await db.get('c'))?.value], [2, 3]);
});

test('a transaction returns the result of its function, and changes all of its keys or none', async (t) => {
  const { port } = await startHarness(t);
  const db = connect(`http://127.0.0.1:${port}`);
  await db.putMany([
    ['stock', 2],
    ['cart', { apples: 2 }],
  ]);
  const order = async (name: string): Promise<string> =>
    db.transact(['stock', 'cart', name, 'cart'], async (shop) => {
      const count = shop.get<{ apples: number }>('cart')?.apples ?? 0;
      const left = (shop.get<number>('stock') ?? 0) - count;
      shop.set('stock', left);
      assert.equal(shop.get('stock'), left, 'it sees what it has set');
      if (count === 0) throw new Error('the cart is empty');
      shop.delete('cart');
      assert.equal(shop.get('cart'), undefined);
      shop.set(name, { apples: count }, { ttlMs: 60_000 });
      return `${left} left`;
    });
  assert.equal(await order('order/1'), '0 left');
  await assert.rejects(order('order/2'), /the cart is empty/);
  const found = await db.getMany(['stock', 'cart', 'order/1', 'order/2']);
  assert.deepEqual(
    found.map(({ result }) => result?.value),
    [0, undefined, { apples: 2 }, undefined],
  );
  await assert.rejects(
    db.transact(['a'], (keys) => keys.get('b')),
    /b is not one of the keys/,
  );
  assert.equal(await db.transact(['stock', 'cart'], (keys) => keys.get<number>('stock')), 0);
});

test('once applies a transaction once, however often it is sent, even if the response is lost', async (t) => {
  const { port } = await startHarness(t);
  let loses = false;
  const proxied = connect(`http://127.0.0.1:${port}`, {
    environment: {
      fetch: async (url, init) => {
        const response = await fetch(url, init);
        if (!loses || init.method !== 'POST') return response;
        loses = false;
        throw new TypeError('fetch failed', { cause: new Error('other side closed') });
      },
      now: () => performance.now(),
      after,
      random: () => 0,
    },
  });
  await proxied.put('stock', 5);
  const buy = async (id: string): Promise<number> =>
    proxied.once(`order/${id}`, ['stock'], (shop) => {
      const left = (shop.get<number>('stock') ?? 0) - 1;
      if (left >= 0) shop.set('stock', left);
      return left;
    });
  assert.deepEqual([await buy('1'), await buy('1')], [4, 4]);
  loses = true;
  assert.equal(await buy('2'), 3, 'the repetition finds what the first attempt has done');
  assert.deepEqual(await Promise.all(['3', '3', '4', '5'].map(buy)), [2, 2, 1, 0]);
  assert.equal(await buy('6'), -1);
  assert.equal(await proxied.has('order/6'), false, 'nothing was done that could not be done later');
  assert.equal((await proxied.get('stock'))?.value, 0);
});

test('a transaction that a redirect turns into a read fails', async (t) => {
  const { port } = await startHarness(t, { groups: ['{}'] });
  const proxy = createServer(({ url }, response) => {
    response.writeHead(301, { Location: `http://127.0.0.1:${port}${url}` }).end();
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    proxy.closeAllConnections();
    proxy.close();
  });
  const db = connect(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  const changing = db.updateTogether(['{shop}a', '{shop}b'], () => [1, 2]);
  await assert.rejects(changing, { code: 'HTTP_200', outcome: 'not-applied' });
});

test('clients of several processes queue for a contended key, and seldom conflict [slow]', async () => {
  await using cluster = await startCluster({ nodes: 1, settings: { timing: { requestTimeoutMs: 30_000 } } });
  const url = cluster.url('n1');
  const buyers = 12;
  await connect(url).put('stock', buyers);
  let attempts = 0;
  let goOn = (): void => undefined;
  const allHaveRead = new Promise<void>((resolve) => (goOn = resolve));
  const buy = (): Promise<number> => {
    // A separate environment keeps a client out of this process's queue.
    const environment = { fetch, now: () => performance.now(), after, random: () => 0 };
    return connect(url, { environment, timeoutMs: 120_000 }).transact(['stock'], async (shop) => {
      if (++attempts === buyers) goOn();
      await allHaveRead;
      const left = (shop.get<number>('stock') ?? 0) - 1;
      shop.set('stock', left);
      return left;
    });
  };
  const left = await Promise.all(Array.from({ length: buyers }, buy));
  assert.equal(new Set(left).size, buyers);
  // With the queue this takes 23 attempts. Without it, each wave of attempts has one winner, for up to 78.
  assert.ok(attempts < 4 * buyers, `${attempts} attempts`);
});
