/** A program that follows the client library's manual of the last release. It must keep compiling and running unchanged. */

import assert from 'node:assert/strict';
import { connect, StoreError, type Client, type Held } from '../../src/client/client.ts';

export async function run(url: string): Promise<void> {
  const db = connect([url], { keysAs: 'text' });
  await readAndWrite(connect(url));
  await updateAtomically(db);

  const keys: string[] = [];
  for await (const key of db.keys({ prefix: 'stock/' })) keys.push(key);
  assert.deepEqual(keys, ['stock/apples']);

  const fence = await db.lock('job/7', (held: Held) => Promise.resolve(held.fence));
  assert.equal(typeof fence, 'string');
  assert.equal((await db.limit('limit/ada', { count: 2, perMs: 60_000 })).left, 1);

  await db.command('ZINCRBY', 'board', 1, 'ada');
  assert.deepEqual(await db.command<string[]>('ZRANGE', 'board', 0, 9, 'REV'), ['ada']);

  for await (const { key, result } of db.watchMany<number>({ prefix: 'stock/' })) {
    assert.deepEqual([key, result?.value], ['stock/apples', 3]);
    break;
  }
  let receive: (text: string) => void;
  const received = new Promise<string>((resolve) => (receive = resolve));
  const news = await db.subscribe('news', ({ text }) => receive(text));
  await db.publish('news', { headline: 'Apples are back' });
  assert.equal(await received, '{"headline":"Apples are back"}');
  news.end();
}

async function readAndWrite(db: Client): Promise<void> {
  await db.put('cart/1', { apples: 1 }, { ttlMs: 60_000 });
  assert.equal((await db.get<{ apples: number }>('cart/1'))?.value.apples, 1);
  await assert.rejects(
    db.put('cart/1', { apples: 2 }, { ifAbsent: true }),
    (error) => error instanceof StoreError && error.outcome === 'conflict',
  );
  await db.delete('cart/1');
  assert.equal(await db.get('cart/1'), undefined);
}

async function updateAtomically(db: Client): Promise<void> {
  await db.update<string[]>('team', (names = []) => [...names, 'Ada']);
  assert.deepEqual((await db.get('team'))?.value, ['Ada']);
  await db.put('stock/apples', 5);
  assert.equal((await db.add('stock/apples', -2, { least: 0 })).value, 3);
  await assert.rejects(db.add('stock/apples', 8, { most: 10 }), StoreError);

  await db.put('{shop}stock', 12);
  const sell = (): Promise<number> =>
    db.once('once/order/7f3a', ['{shop}stock'], (shop) => {
      const left = (shop.get<number>('{shop}stock') ?? 0) - 1;
      shop.set('{shop}stock', left);
      return left;
    });
  assert.deepEqual([await sell(), await sell()], [11, 11]);
  await db.transact(['order/7'], (tx) => {
    tx.set('order/7', { apples: 2 });
    tx.add('sold/apples', 2);
    tx.command('RPUSH', 'to-pack', 'order/7');
  });
  assert.equal(await db.command('LPOP', 'to-pack'), 'order/7');
}
