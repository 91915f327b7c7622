/** A program written against release db3acec4. It must keep compiling and running unchanged, so add to it but never edit existing code. */

import assert from 'node:assert/strict';
import {
  connect,
  lastWriter,
  stamp,
  StoreError,
  unionOfSets,
  type Client,
  type Found,
  type ReadOutcome,
  type Siblings,
  type Stamped,
  type Storable,
  type Written,
} from '../../../src/client/client.ts';

class Money {
  readonly cents: bigint;

  constructor(cents: bigint) {
    this.cents = cents;
  }

  toJSON(): string {
    return String(this.cents);
  }
}

interface Order {
  readonly id: number;
  readonly at: string | Date;
  readonly total?: Money | string;
}

class Repository<Value> {
  readonly #db: Client;

  constructor(db: Client) {
    this.#db = db;
  }

  async load(key: string): Promise<Value | undefined> {
    return (await this.#db.get<Value>(key))?.value;
  }

  find(key: string): Promise<Found<Value> | undefined> {
    return this.#db.get<Value>(key);
  }

  findAll(keys: readonly string[]): Promise<ReadOutcome<Value>[]> {
    return this.#db.getMany<Value>(keys);
  }

  versions(key: string): Promise<Siblings<Value>> {
    return this.#db.siblings<Value>(key);
  }

  save(key: string, value: Value): Promise<Written> {
    return this.#db.put(key, value);
  }

  saveChecked(key: string, value: Storable<Value>): Promise<Written> {
    return this.#db.put<Value>(key, value);
  }

  async change(key: string, change: (value: Value | undefined) => Value): Promise<Value> {
    return (await this.#db.update<Value>(key, change)).value;
  }

  async *values(key: string): AsyncGenerator<Value | undefined> {
    for await (const found of this.#db.watch<Value>(key)) yield found?.value;
  }
}

export async function run(url: string): Promise<void> {
  const config = { urls: [url], timeoutMs: 120_000, port: 8080, logLevel: 'info' };
  const db = connect(config.urls, config);
  const quorum = { r: 1, w: 1, timeoutMs: 120_000, signal: new AbortController().signal };
  await db.put('name', 'Ada', quorum);
  assert.equal((await db.get<string | undefined>('name', quorum))?.value?.length, 3);
  assert.equal(await db.has('name', quorum), true);
  await db.putMany([['price/1', 1]], quorum);
  assert.equal((await db.getMany<number | undefined>(['price/1'], quorum))[0]?.result?.value?.toFixed(), '1');
  assert.equal((await db.add('visits', 2, quorum)).value, 2);
  assert.equal((await db.update<number>('visits', (count = 0) => count + 1, quorum)).value, 3);
  assert.deepEqual(await db.updateTogether<[number, Order]>(['a', 'b'], () => [1, undefined], quorum), [
    1,
    undefined,
  ]);
  assert.equal(await db.lock('job', () => 'done', quorum), 'done');
  for await (const key of db.keys({ ...quorum, prefix: 'price/' })) assert.equal(key, 'price/1');
  assert.equal(await db.publish('news', { at: new Date(0) }, quorum), 0);
  (await db.subscribe('news', () => undefined, quorum)).end();
  await db.delete('name', quorum);

  await db.put('order', { id: 1, at: new Date(0), total: new Money(5n) });
  await db.put('money', new Money(5n));
  await db.put('date', new Date(0));
  const order = await db.get<Order>('order');
  assert.deepEqual([order?.value.id, order?.value.total], [1, '5']);
  await db.update<Order>('order', () => ({ id: 2, at: new Date(0) }));
  const taken = await db.put('order', 1, { ifAbsent: true }).catch((error: unknown) => error);
  assert.ok(taken instanceof StoreError && taken.outcome === 'conflict');

  const orders = new Repository<Order>(db);
  await orders.save('order', { id: 3, at: new Date(0) });
  await orders.saveChecked('order', { id: 4, at: new Date(0) });
  await orders.change('order', (former) => ({ id: (former?.id ?? 0) + 1, at: '' }));
  assert.equal((await orders.load('order'))?.id, 5);
  assert.equal((await orders.find('order'))?.value.id, 5);
  assert.equal((await orders.findAll(['order']))[0]?.result?.value.id, 5);
  const values = orders.values('order');
  assert.deepEqual((await values.next()).value, { id: 5, at: '' });
  await values.return(undefined);

  for (const tag of ['b', 'a']) await db.put('notes/1', [tag]);
  assert.equal((await new Repository<string[]>(db).versions('notes/1')).siblings.length, 2);
  assert.deepEqual((await db.merge<string[]>('notes/1', unionOfSets, quorum)).value, ['a', 'b']);
  await db.put('notes/2', stamp('text'));
  assert.equal((await db.merge<Stamped<string>>('notes/2', lastWriter))?.value.value, 'text');
}
