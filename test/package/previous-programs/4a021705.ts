/** A program written against release 4a021705. It must keep compiling and running unchanged, so add to it but never edit existing code. */

import assert from 'node:assert/strict';
import {
  connect,
  type Client,
  type Found,
  type Limited,
  type LimitOptions,
  type OnceOptions,
  type ReadOutcome,
  type Siblings,
  type Storable,
  type Transaction,
} from '../../../src/client/client.ts';

/** In that release, reads returned `Storable` values, so wrappers like this one use the type in their signatures. */
class Repository<Value> {
  readonly #db: Client;

  constructor(db: Client) {
    this.#db = db;
  }

  find(key: string): Promise<Found<Storable<Value>> | undefined> {
    return this.#db.get<Value>(key);
  }

  findAll(keys: readonly string[]): Promise<ReadOutcome<Storable<Value>>[]> {
    return this.#db.getMany<Value>(keys);
  }

  versions(key: string): Promise<Siblings<Storable<Value>>> {
    return this.#db.siblings<Value>(key);
  }

  watch(key: string): AsyncGenerator<Found<Storable<Value>> | undefined, void> {
    return this.#db.watch<Value>(key);
  }

  watchAll(prefix: string): AsyncGenerator<ReadOutcome<Storable<Value>>, void> {
    return this.#db.watchMany<Value>({ prefix });
  }

  copy(from: string, to: string): Promise<Storable<Value> | undefined> {
    return this.#db.transact([from, to], (keys) => {
      const value: Storable<Value> | undefined = keys.get<Value>(from);
      if (value !== undefined) keys.set<Value>(to, value);
      return value;
    });
  }
}

function sell(shop: Transaction): { readonly left: number } {
  const left = (shop.get<number>('stock') ?? 0) - 1;
  shop.set('stock', left, { ttlMs: Infinity });
  return { left };
}

export async function run(url: string): Promise<void> {
  const db = connect(url, { timeoutMs: 120_000 });
  await db.put('stock', 5);
  assert.deepEqual(await db.transact(['stock'], sell), { left: 4 });
  const options: OnceOptions = { ttlMs: 600_000 };
  for (const keys of [['stock', 'order/7f3a'], ['stock']])
    assert.deepEqual(await db.once('order/7f3a', keys, sell, options), { left: 3 });
  const { at } = await db.once('order/2', ['stock'], (shop) => ({ ...sell(shop), at: new Date(5) }));
  assert.equal(at.getTime(), 5);

  const rule: LimitOptions = { count: 1, perMs: 600_000 };
  const uses: Limited[] = [await db.limit('ada', rule), await db.limit('ada', rule)];
  assert.deepEqual(
    uses.map(({ isAllowed }) => isAllowed),
    [true, false],
  );
  assert.deepEqual(await db.tryLock('job', () => 7, { ttlMs: 600_000 }), { result: 7 });

  const counts = new Repository<number>(db);
  assert.equal(await counts.copy('stock', 'count/1'), 2);
  assert.equal((await counts.find('count/1'))?.value, 2);
  assert.equal((await counts.findAll(['count/1']))[0]?.result?.value, 2);
  assert.deepEqual((await counts.versions('notes/none')).siblings, []);
  const [one, all] = [counts.watch('count/1'), counts.watchAll('count/')];
  assert.equal((await one.next()).value?.value, 2);
  assert.equal((await all.next()).value?.key, 'count/1');
  await Promise.all([one.return(), all.return()]);
}
