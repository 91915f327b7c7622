import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';

import { VirtualStore } from '../../test/support/sim/virtual-store.ts';
import type { StoreError } from './client.ts';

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
      assert.match(`${code} ${outcome} ${message}`, /^TIMEOUT not-applied .*putMany/);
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
