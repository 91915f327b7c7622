import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  connectObserved,
  connectThrough,
  startClientHarness,
} from '../../test/support/frontends/client-harness.ts';
import { StoreError, type Client, type Transaction } from './client.ts';
import { BufferedTransaction } from './transaction.ts';

const range = (length: number): number[] => Array.from({ length }, (_, index) => index);

/** A client whose first transaction reads the key `a` before `interfere` runs, and the key `b` after it. */
function connectTearing(url: string, interfere: () => Promise<unknown>): Client {
  let onFirstRead = (): void => undefined;
  const interference = new Promise<void>((resolve) => (onFirstRead = resolve)).then(interfere);
  return connectThrough(url, async (target, init) => {
    if (target.includes('/kv/b')) await interference;
    const response = await fetch(target, init);
    if (target.includes('/kv/a')) onFirstRead();
    return response;
  });
}

test('an error that half of a transfer has caused never reaches the caller', async (t) => {
  const { db, url } = await startClientHarness(t);
  await db.updateTogether(['a', 'b'], () => [0, 10]);
  const torn = connectTearing(url, () => db.updateTogether(['a', 'b'], () => [10, 0]));
  const sums: number[] = [];
  await torn.transact(['a', 'b'], (tx) => {
    sums.push(Number(tx.get('a')) + Number(tx.get('b')));
    if (sums.at(-1) === 0) throw new RangeError('insufficient funds');
  });
  assert.deepEqual(sums, [0, 10]);
});

test('a repeated once that sees the effect of the first, but not its record, returns the stored result', async (t) => {
  const { db, url } = await startClientHarness(t);
  const buy = (client: Client): Promise<string> =>
    client.once('a', ['b'], (tx) => {
      if (tx.get('b') !== undefined) throw new RangeError('sold out');
      tx.set('b', 'sold');
      return 'bought';
    });
  assert.equal(await buy(connectTearing(url, () => buy(db))), 'bought');
});

test('an error from a valid state is rethrown as it is, after one run and without a write', async (t) => {
  const { db } = await startClientHarness(t);
  for (const error of [
    new RangeError('no'),
    new StoreError('CONDITION_FAILED', 'no', { outcome: 'conflict' }),
  ]) {
    let runCount = 0;
    const call = db.transact(['a', 'b'], (tx) => {
      tx.set('a', [tx.get('a'), tx.get('b'), ++runCount]);
      tx.add('c');
      throw error;
    });
    await assert.rejects(call, (thrown) => thrown === error);
    assert.deepEqual([runCount, await db.has('a'), await db.has('c')], [1, false, false]);
  }
});

test("if the reads cannot be validated, the function's error is only the cause", async (t) => {
  const { url } = await startClientHarness(t);
  const db = connectThrough(url, async (target, init) =>
    init.method === 'POST' ? new Response('', { status: 405 }) : await fetch(target, init),
  );
  const cause = new RangeError('no');
  const call = db.updateTogether(['a', 'b'], () => Promise.reject(cause));
  await assert.rejects(call, { code: 'HTTP_405', outcome: 'not-applied', cause });
});

test('a declared key that keeps changing does not hide the error of a function that has not read it', async (t) => {
  const { db } = await startClientHarness(t);
  for (const readKeys of [[], ['a'], ['a', 'b']]) {
    const error = new RangeError('the address is invalid');
    let runCount = 0;
    const refuse = async (tx: Transaction): Promise<never> => {
      runCount++;
      tx.set(
        'busy',
        readKeys.map((key) => tx.get(key) ?? 0),
      );
      await db.add('busy');
      throw error;
    };
    await assert.rejects(db.transact(['busy', 'a', 'b'], refuse), (thrown) => thrown === error);
    await assert.rejects(db.once('id', ['busy', 'a', 'b'], refuse), (thrown) => thrown === error);
    assert.equal(runCount, 2);
  }
});

test('a commit and a result validate a declared hash that the function reads with a command', async (t) => {
  const { db } = await startClientHarness(t);
  for (const writes of [true, false]) {
    await db.command('HSET', 'stock', 'apples', 1);
    const apples = await db.transact(['stock', 'order'], async (tx) => {
      const seen = await db.command('HGET', 'stock', 'apples');
      if (seen === '1') await db.command('HSET', 'stock', 'apples', 0);
      if (writes) tx.set('order', String(seen));
      return seen;
    });
    assert.equal(apples, '0');
  }
});

test('an error validates a single key that the function has compared with a declared hash', async (t) => {
  const { db } = await startClientHarness(t);
  let runCount = 0;
  const count = await db.transact(['count', 'seats'], async (tx) => {
    if (++runCount === 1)
      await db.command(
        'EVAL',
        "redis.call('INCR', KEYS[1]) redis.call('HSET', KEYS[2], 1, 'ada')",
        2,
        'count',
        'seats',
      );
    const seen = Number(tx.get('count', 'text') ?? 0);
    if ((await db.command('HLEN', 'seats')) !== seen) throw new RangeError('the count is wrong');
    return seen;
  });
  assert.equal(count, 1);
});

test('a repeated once that finds the effect of the first in a hash returns the stored result', async (t) => {
  const { db, url } = await startClientHarness(t);
  const buy = (client: Client, beforeRead?: () => Promise<unknown>): Promise<string> =>
    client.once('id', ['sold'], async (tx) => {
      await beforeRead?.();
      if ((await db.command('HLEN', 'sold')) !== 0) throw new RangeError('sold out');
      tx.command('HSET', 'sold', 'seat', 'ada');
      return 'bought';
    });
  assert.equal(await buy(connectThrough(url, fetch), () => buy(db)), 'bought');
});

test("however a transaction gives up, the function's last error is the cause", async (t) => {
  const { db: other, url } = await startClientHarness(t);
  for (const code of ['BUSY', 'HTTP_405']) {
    const errors: Error[] = [];
    let skippedMs = 0;
    const send: Parameters<typeof connectThrough>[1] = async (target, init) => {
      if (code !== 'BUSY' && errors.length === 2 && target.includes('/kv/'))
        return new Response('', { status: 405 });
      const response = await fetch(target, init);
      if (code === 'BUSY' && errors.length === 2) skippedMs = 3_600_000;
      return response;
    };
    const db = connectThrough(url, send, { timeoutMs: 600_000 }, () => performance.now() + skippedMs);
    const call = db.updateTogether(['busy', 'order'], async () => {
      await other.add('busy');
      errors.push(new RangeError(`run ${errors.length}`));
      throw errors.at(-1);
    });
    await assert.rejects(call, { code, outcome: 'not-applied', cause: new RangeError('run 1') });
  }
});

test('transactions that only read a key run together, also after it has changed, and report no hot key [slow]', async (t) => {
  const { db: other, url } = await startClientHarness(t);
  const mentions: string[] = [];
  const send: Parameters<typeof connectThrough>[1] = (target, init) => {
    if (new Headers(init.headers).has('X-Queued-Updates')) mentions.push('queue');
    if (target.includes('/keys/turn') && JSON.stringify(init.body).includes('members'))
      mentions.push('lease');
    return fetch(target, init);
  };
  const db = connectThrough(url, send, { timeoutMs: 30_000 });
  let onAllRun = (): void => undefined;
  const changed = new Promise<void>((resolve) => (onAllRun = resolve)).then(() =>
    other.put('{r}members', 'ada'),
  );
  let runCount = 0;
  const post = (index: number): Promise<unknown> =>
    db.transact(['{r}members', `{r}${index}`], async (tx) => {
      if (++runCount === 40) onAllRun();
      if (index > 0) await changed;
      tx.set(`{r}${index}`, index);
      return tx.get('{r}members');
    });
  const [, ...seen] = await Promise.all(range(40).map(post));
  assert.deepEqual([[...new Set(seen)], mentions], [['ada'], []]);
});

test('a transaction whose read key keeps changing leases that key too', async (t) => {
  const { db: other, url } = await startClientHarness(t);
  let isLeased = false;
  const db = connectThrough(url, (target, init) => {
    isLeased ||= target.includes('/keys/turn') && JSON.stringify(init.body).includes('hot');
    return fetch(target, init);
  });
  await db.transact(['hot'], async (tx) => {
    if (!isLeased) await other.add('hot');
    tx.set('copy', tx.get('hot') ?? 0);
  });
  assert.equal((await db.get('copy'))?.value, 3);
});

test('one transaction draws a number and stores a message under it, also behind a reader [slow]', async (t) => {
  const { db } = await startClientHarness(t);
  const post = (index: number): Promise<void> =>
    db.transact(['{r}last'], (tx) => {
      const number = (tx.get<number>('{r}last') ?? 0) + 1;
      tx.set('{r}last', number);
      tx.set(`{r}message/${number}`, index);
      assert.equal(tx.get(`{r}message/${number}`), index);
      tx.delete(`{r}message/${number - 8}`);
    });
  await Promise.all([db.transact(['{r}last'], () => undefined), ...range(9).map(post)]);
  const { entries } = await db.list({ prefix: '{r}message/' });
  assert.deepEqual(
    entries.map(({ key }) => key),
    range(8).map((index) => `{r}message/${index + 2}`),
  );
  assert.equal(new Set(entries.map(({ value }) => value)).size, 8);
});

test('an undeclared key keeps its expiry, is validated, and must not be a collection', async (t) => {
  const { db, url } = await startClientHarness(t);
  let expiresAtMs: number | undefined;
  const overtaken = connectObserved(url, async (request) => {
    if (request !== 'GET /kv/k' || expiresAtMs !== undefined) return;
    await db.put('k', 1, { ttlMs: 600_000 });
    expiresAtMs = (await db.get('k'))?.expiresAtMs;
  });
  await overtaken.transact([], (tx) => tx.set('k', 2));
  const found = await db.get('k');
  assert.deepEqual([found?.value, found?.expiresAtMs ?? 'none'], [2, expiresAtMs]);
  await db.command('RPUSH', 'list', 'a');
  await assert.rejects(
    db.transact([], (tx) => tx.set('list', 1)),
    { code: 'VALUE_INVALID', key: 'list' },
  );
  await assert.rejects(
    db.transact([], (tx) => tx.get('{r}a/1')),
    /\{r\}a\/1 is not one of the keys/,
  );
});

test('a string gets quotes only where it replaces a JSON string', async (t) => {
  const { db } = await startClientHarness(t);
  const copy = (as: 'json' | 'text') => (tx: Transaction) => tx.set('k', tx.get('k', as));
  const as = 'json';
  const cases: readonly [before: string | undefined, call: () => Promise<unknown>, after: string][] = [
    ['"dark"', () => db.update('k', (theme) => theme, { as }), '"dark"'],
    ['\uFEFF "dark"\r\n', () => db.update('k', () => 'a"b', { as }), '"a\\"b"'],
    ['"dark"', () => db.updateTogether(['k'], () => ['light'], { as }), '"light"'],
    ['"dark"', () => db.transact(['k'], copy('json')), '"dark"'],
    ['"dark"', () => db.transact(['k'], copy('text'), { as }), '"dark"'],
    ['"dark"', () => db.once('id', ['k'], copy('json'), { as }), '"dark"'],
    ['"dark"', () => db.update('k', () => 'light', { as: 'text' }), 'light'],
    ['"dark"', () => db.update('k', () => '"light"', { as, contentType: 'application/json' }), '"light"'],
    ['{"a":1}', () => db.update('k', () => '{"a":2}', { as }), '{"a":2}'],
    ['"torn', () => db.transact([], (tx) => tx.set('k', 'light'), { as }), 'light'],
    [undefined, () => db.update('k', () => 'light', { as }), 'light'],
  ];
  for (const [before, call, after] of cases) {
    await (before === undefined ? db.delete('k') : db.command('SET', 'k', before));
    await call();
    assert.equal(await db.command('GET', 'k'), after, String(call));
  }
  assert.equal(await db.command('GET', 'id'), '{"result_types":{"type":"undefined"}}');
  await db.put('k', '"dark"', { contentType: 'application/json' });
  await db.update('k', () => 'light');
  assert.deepEqual([await db.command('GET', 'k'), (await db.get('k'))?.value], ['"light"', 'light']);
});

test('every method takes a generic object and a fractional TTL', async (t) => {
  const { db } = await startClientHarness(t);
  const options = { ttlMs: 600_000.6 };
  async function save<Value extends object>(value: Value): Promise<Value> {
    await db.put('put', value, options);
    await db.updateTogether<[Value]>(['together'], () => [value], options);
    await db.once('once', [], (tx) => tx.set('set', value, options), options);
    return (await db.update<Value>('update', () => value, options)).value;
  }
  await db.lock('lock', () => save({ apples: 1 }), options);
  await db.add('add', 1, options);
  for (const { key, result } of await db.getMany(['put', 'together', 'once', 'set', 'update', 'add']))
    assert.ok(Number.isInteger(result?.expiresAtMs), String(key));
});

for (const staleIndex of [undefined, 7]) {
  test(`queued transactions that throw are validated together, ${staleIndex === undefined ? 'and keep their errors' : 'and only a stale one reruns'} [slow]`, async (t) => {
    const { db: other, url } = await startClientHarness(t);
    const bodies: string[] = [];
    const send: Parameters<typeof connectThrough>[1] = (target, init) => {
      if (target.endsWith('/keys')) bodies.push(JSON.stringify(init.body));
      return fetch(target, init);
    };
    const db = connectThrough(url, send, { timeoutMs: 30_000 });
    let onAllRun = (): void => undefined;
    const allRun = new Promise<void>((resolve) => (onAllRun = resolve));
    let refusalCount = 0;
    const order = (index: number): Promise<string> =>
      db.transact([`order${index}`, 'stock'], async (tx) => {
        if (tx.get(`order${index}`) !== undefined) return 'placed';
        assert.equal(tx.get('stock'), undefined);
        if (index === staleIndex) await other.put(`order${index}`, 1);
        if (++refusalCount === 12) onAllRun();
        if (index > 0) await allRun;
        throw new Error(String(index));
      });
    assert.deepEqual(
      await Promise.all(range(12).map((index) => order(index).catch(String))),
      range(12).map((index) => (index === staleIndex ? 'placed' : `Error: ${index}`)),
    );
    assert.equal(refusalCount, 12);
    assert.ok(bodies.some((body) => /order.*order/.test(body)));
  });
}

test('queued transactions that throw after reading only their shared key are validated together [slow]', async (t) => {
  const { url } = await startClientHarness(t);
  let commitCount = 0;
  const db = connectObserved(url, (request) => request === 'POST /keys' && commitCount++, {
    timeoutMs: 30_000,
  });
  let onAllRun = (): void => undefined;
  const allRun = new Promise<void>((resolve) => (onAllRun = resolve));
  let runCount = 0;
  const order = (index: number): Promise<void> =>
    db.transact([`order${index}`, 'stock'], async (tx) => {
      if (++runCount === 12) onAllRun();
      if (index > 0) await allRun;
      if (tx.get('stock') === undefined) throw new RangeError('sold out');
    });
  await Promise.all(range(12).map((index) => assert.rejects(order(index), RangeError)));
  assert.ok(commitCount < 12, `${commitCount} validations`);
});

test('queued transactions that return without a write are validated together [slow]', async (t) => {
  const { url } = await startClientHarness(t);
  let commitCount = 0;
  const db = connectObserved(url, (request) => request === 'POST /keys' && commitCount++, {
    timeoutMs: 30_000,
  });
  let onAllRun = (): void => undefined;
  const allRun = new Promise<void>((resolve) => (onAllRun = resolve));
  let runCount = 0;
  const order = (index: number): Promise<number> =>
    db.once(`order${index}`, ['stock'], async () => {
      if (++runCount === 12) onAllRun();
      if (index > 0) await allRun;
      return index;
    });
  assert.deepEqual(await Promise.all(range(12).map(order)), range(12));
  assert.ok(commitCount <= 3, `${commitCount} requests`);
});

test('transactions that share a key commit through a replica of that key', () => {
  const reads = ['own', 'members'].map((key) => ({ key, current: undefined }));
  const transaction = new BufferedTransaction(reads, undefined);
  transaction.set('own', 1);
  assert.equal(
    transaction.chooseRoutingKey(() => 1),
    'own',
  );
  assert.equal(
    transaction.chooseRoutingKey((key) => (key === 'members' ? 2 : 1)),
    'members',
  );
});

test('a transaction runs again if a command has read a declared key that came and went', async (t) => {
  const { db, url } = await startClientHarness(t);
  const other = connectThrough(url, fetch);
  for (const key of ['cart', '{ada}cart']) {
    const seen: unknown[] = [];
    await db.transact([key], async (tx) => {
      if (seen.length === 0) await other.command('HSET', key, 'apples', 1);
      seen.push(await db.command('HGETALL', key));
      await other.command('DEL', key);
      await assert.rejects(db.command('LRANGE', key, 'a', 'b'), { code: 'ERR' });
      tx.set('order', JSON.stringify(seen.at(-1)));
    });
    assert.deepEqual(seen, [['apples', '1'], []]);
    assert.equal((await db.get('order'))?.value, '[]');
  }
});

test('a transaction runs again if any read of its client has found a declared key that came and went', async (t) => {
  const { db, url } = await startClientHarness(t);
  const other = connectThrough(url, fetch);
  const [key, prefix] = ['{ada}cart', '{ada}'];
  const reads = {
    get: async () => (await db.get(key)) !== undefined,
    getMany: async () => (await db.getMany([key, 'another']))[0]?.result !== undefined,
    has: () => db.has(key),
    list: async () => (await db.list({ prefix })).entries.length > 0,
    keys: async () => (await db.keys({ prefix }).next()).done !== true,
  };
  for (const [name, exists] of Object.entries(reads)) {
    const seen: boolean[] = [];
    await db.transact([key], async (tx) => {
      if (seen.length === 0) await other.put(key, 'apples');
      seen.push(await exists());
      await other.delete(key);
      if (seen.at(-1) === true) tx.set(key, 'apples and pears');
    });
    assert.deepEqual([seen, await db.get(key)], [[true, false], undefined], name);
  }
});

test('a command on a declared, missing key may read more keys than a transaction can [slow]', async (t) => {
  const { db } = await startClientHarness(t);
  const keys = Array.from({ length: 10_000 }, (_, index) => `k${index}`);
  assert.equal(await db.transact(['k0'], () => db.command('EXISTS', ...keys), { timeoutMs: 60_000 }), 0);
});
