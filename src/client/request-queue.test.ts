import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';

import { VirtualStore } from '../../test/support/sim/virtual-store.ts';
import type { Client, StoreError } from './client.ts';

/** Makes concurrent calls, and returns the errors of those that fail. */
async function burst(count: number, call: (key: string) => Promise<unknown>): Promise<StoreError[]> {
  const results = await Promise.allSettled(Array.from({ length: count }, (_, index) => call(String(index))));
  return results.flatMap((result) => (result.status === 'rejected' ? [result.reason as StoreError] : []));
}

test('a burst starts with 64 requests, also after an earlier burst has raised the limit', async () => {
  const store = new VirtualStore();
  const db = store.client();
  store.travel = () => store.sleep(100);
  for (const sentBefore of [0, 200]) {
    const errors = burst(200, (key) => db.put(key, 1));
    assert.equal(store.requests.length, sentBefore + 64);
    assert.deepEqual(await store.run(errors), []);
    await store.run(store.sleep(5_000));
  }
});

test('a queued write keeps the bytes and the async context of its call', async () => {
  const store = new VirtualStore();
  const [db, buffer, caller] = [store.client(), Buffer.alloc(3), new AsyncLocalStorage<string>()];
  store.travel = ({ pathname }) => {
    assert.equal(pathname, `/kv/${caller.getStore()}`);
    return store.sleep(5);
  };
  const errors = burst(100, (key) => caller.run(key, () => db.put(key, buffer.fill(key.padEnd(3)))));
  assert.deepEqual(await store.run(errors), []);
  for (const [key, { text }] of store.values) assert.equal(text.trim(), key);
});

test('of 10,000 puts to a node that serves 1,000 a second, none is unknown, and all succeed given 60 s [slow]', async () => {
  for (const timeoutMs of [10_000, 60_000]) {
    const store = new VirtualStore();
    const db = store.client();
    store.travel = () => store.sleep(100 * Math.ceil(1 + store.requests.length / 100) - store.nowMs);
    const errors = await store.run(burst(10_000, (key) => db.put(key, 1, { timeoutMs })));
    assert.equal(errors.length === 0, timeoutMs === 60_000);
    assert.equal(store.values.size, 10_000 - errors.length);
    for (const { code, outcome, message } of errors)
      assert.match(`${code} ${outcome} ${message}`, /^TIMEOUT not-applied .*putMany.*queuedCallsMax/);
  }
});

test('at a round trip of 150 ms, 700 puts a second succeed, and the queue drains [slow]', async () => {
  const store = new VirtualStore();
  const db = store.client();
  store.travel = () => store.sleep(150);
  const errors = burst(4_200, async (key) => {
    await store.sleep(10 * Math.floor(Number(key) / 7));
    await db.put(key, 1, { timeoutMs: 2_000 });
  });
  assert.deepEqual(await store.run(errors), []);
  assert.ok(store.nowMs <= 6_150, String(store.nowMs));
});

test('an aborted call leaves the queue at once, and is never sent', async () => {
  const store = new VirtualStore();
  const [db, controller] = [store.client(), new AbortController()];
  const errors = burst(70, (key) => db.put(key, 1));
  const aborted = db.put('aborted', 1, { signal: controller.signal });
  controller.abort(new RangeError('of the caller'));
  await assert.rejects(aborted, RangeError);
  assert.deepEqual(await store.run(errors), []);
  assert.equal(store.requests.length, 70);
});

for (const [fault, afterMs, sentMax] of [
  ['dies', 5, 64],
  ['freezes', Infinity, 100],
] as const) {
  test(`queued writes fail over when their node ${fault}`, async () => {
    const store = new VirtualStore();
    const db = store.client(['http://a', 'http://b']);
    store.travel = async ({ host }) => {
      const isFaulty = host === store.requests[0]?.url.host;
      await store.sleep(isFaulty ? afterMs : 5);
      if (isFaulty) throw new TypeError('fetch failed');
    };
    const errors = await store.run(burst(250, (key) => db.put(key, 1)));
    assert.ok(errors.length <= sentMax, String(errors.length));
    assert.equal(store.values.size, 250 - errors.length);
  });
}

test('a probe that times out behind a burst does not move the queue from a node that replies', async () => {
  const store = new VirtualStore();
  const db = store.client(['http://a', 'http://b']);
  store.travel = () => store.sleep(1_200);
  assert.deepEqual(await store.run(burst(250, (key) => db.put(key, 1))), []);
  assert.equal(new Set(store.requests.map(({ url }) => url.host)).size, 1);
});

test('locks, blocking commands, messages and streams overtake the queue', async () => {
  const store = new VirtualStore();
  const db = store.client();
  store.travel = ({ pathname }) => store.sleep(/\d$/.test(pathname) ? 1_000 : 0);
  const errors = burst(100, (key) => db.put(key, 1));
  await store.run(db.lock('job', () => undefined));
  await store.run(db.command('BLPOP', 'jobs', 0, { block: true }));
  await store.run(db.command('XREAD', 'BLOCK', 0, 'STREAMS', 'jobs', 0, { block: true }));
  await store.run(db.publish('news', 'text'));
  const controller = new AbortController();
  const subscribing = db.subscribe('news', () => undefined, { signal: controller.signal });
  const { method, url } = store.requests.at(-1) ?? {};
  assert.deepEqual([method, url?.pathname, store.nowMs], ['GET', '/messages', 0]);
  controller.abort();
  await store.run(Promise.allSettled([subscribing, errors]));
});

test('`queuedCallsMax` refuses the excess at once, and sends the other calls in order', async () => {
  const store = new VirtualStore();
  const db = store.client(['http://a', 'http://b'], { queuedCallsMax: 10 });
  const errors = burst(74, (key) => db.put(key, 1));
  const refusal = { code: 'OVERLOADED', message: /increase queuedCallsMax/ };
  await assert.rejects(db.put('excess', 1), { ...refusal, outcome: 'not-applied' });
  await assert.rejects(db.command('EVAL', 'return 1', 0), { ...refusal, outcome: 'not-applied' });
  await assert.rejects(db.get('excess'), refusal);
  assert.deepEqual(await store.run(errors), []);
  assert.deepEqual([...store.values.keys()].map(Number), [...Array.from({ length: 74 }).keys()]);
  await store.run(db.put('later', 1));
  assert.equal(new Set(store.requests.map(({ url }) => url.host)).size, 1);
});

test('a batch that the queue refuses does not make later batches fall back to single requests', async () => {
  const store = new VirtualStore();
  const db = store.client(['http://a'], { queuedCallsMax: 1 });
  const keys = Array.from({ length: 100 }, (_, index) => `key${index}`);
  const errors = burst(65, (key) => db.put(key, 1));
  for (const { error } of await db.getMany(keys)) assert.equal((error as StoreError).code, 'OVERLOADED');
  for (const { error } of await db.putMany(keys.map((key) => [key, 1])))
    assert.equal((error as StoreError).outcome, 'not-applied');
  assert.deepEqual(await store.run(errors), []);
  await store.run(db.getMany(keys));
  assert.equal(store.requests[65]?.url.pathname, '/keys/batch');
});

test('`queuedCallsMax` must leave room for a call', () => {
  for (const queuedCallsMax of [0, -1, Number.NaN])
    assert.throws(() => new VirtualStore().client(['http://a'], { queuedCallsMax }), /at least 1/);
});

test('with `queuedCallsMax`, a node at four times its capacity answers each accepted call within a second [slow]', async () => {
  const store = new VirtualStore();
  const db = store.client(['http://a'], { queuedCallsMax: 100 });
  let [freeAtMs, slowestMs] = [0, 0];
  // The node serves 250 calls a second.
  store.travel = () => store.sleep((freeAtMs = Math.max(freeAtMs, store.nowMs) + 4) - store.nowMs);
  const errors = burst(6_000, async (key) => {
    const atMs = 20 * Math.floor(Number(key) / 20);
    await store.sleep(atMs);
    await db.put(key, 1);
    slowestMs = Math.max(slowestMs, store.nowMs - atMs);
  });
  assert.ok((await store.run(errors)).every(({ outcome }) => outcome === 'not-applied'));
  assert.ok(store.values.size >= 1_500, String(store.values.size));
  assert.ok(slowestMs < 1_000, String(slowestMs));
});

test('without `queuedCallsMax`, the limit follows a round trip that grows from 100 to 400 ms [slow]', async () => {
  const store = new VirtualStore();
  const db = store.client();
  store.travel = () => store.sleep(store.nowMs < 1_000 ? 100 : 400);
  const errors = burst(2_500, async (key) => {
    await store.sleep(20 * Math.floor(Number(key) / 10));
    await db.put(key, 1, { timeoutMs: 3_000 });
  });
  assert.deepEqual(await store.run(errors), []);
});

test('`queuedCallsMax` accepts or refuses a transaction as a whole', async () => {
  const store = new VirtualStore();
  const db = store.client(['http://a'], { queuedCallsMax: 10 });
  const keys = Array.from({ length: 100 }, (_, index) => `key${index}`);
  const accepted = db.transact(keys, (transaction) => transaction.set('key0', 1));
  const refused = db.transact(['a', 'b'], (transaction) => transaction.set('a', 1));
  await store.run(
    Promise.all([accepted, assert.rejects(refused, { code: 'OVERLOADED', outcome: 'not-applied' })]),
  );
  assert.equal(store.requests.length, keys.length + 1);
});

test('`queuedCallsMax` refuses no later request of a call, which would leave its outcome unknown', async () => {
  const calls: Record<string, (db: Client, ifVersion: string) => Promise<unknown>> = {
    put: (db, ifVersion) => db.put('key', 2, { ifVersion }),
    update: (db) => db.update('key', () => 2),
    once: (db) => db.once('id', [], (transaction) => transaction.set('other', 2)),
  };
  for (const [name, call] of Object.entries(calls)) {
    const store = new VirtualStore();
    const db = store.client(['http://a'], { queuedCallsMax: 1 });
    const { version } = await store.run(db.put('key', 1));
    let spike: Promise<unknown> | undefined;
    store.travel = async ({ pathname }) => {
      const isWrite = store.requests.at(-1)?.method !== 'GET';
      await store.sleep(pathname.includes('spike') ? 1_000 : 5);
      if (!isWrite || spike !== undefined) return;
      spike = burst(400, (key) => store.sleep(Number(key) - 70).then(() => db.get('spike')));
      throw new Error('the connection was reset');
    };
    await assert.doesNotReject(store.run(call(db, version)), name);
    await store.run(spike ?? assert.fail('no write was sent'));
  }
});

test('with `queuedCallsMax`, a few quick replies among slow ones do not raise the limit [slow]', async () => {
  const store = new VirtualStore();
  const db = store.client(['http://a'], { queuedCallsMax: 2_000 });
  let [inFlightCount, peakCount] = [0, 0];
  store.travel = async () => {
    peakCount = Math.max(peakCount, ++inFlightCount);
    await store.sleep(store.requests.length % 3 === 0 ? 5 : 450);
    inFlightCount--;
  };
  assert.deepEqual(await store.run(burst(1_500, (key) => db.put(key, 1))), []);
  assert.ok(peakCount < 200, String(peakCount));
});
