import assert from 'node:assert/strict';
import { test } from 'node:test';

import { VirtualStore } from '../../test/support/sim/virtual-store.ts';

const fair = { fair: true };

/** Runs one job after another under the lock. */
async function runJobs(
  store: VirtualStore,
  {
    count = 30,
    jobMs = 500,
    method = 'lock',
    ...options
  }: { count?: number; jobMs?: number; method?: 'lock' | 'tryLock'; fair?: boolean },
): Promise<void> {
  const db = store.client();
  for (let index = 0; index < count; index++) {
    const result = await db[method]('job', () => store.sleep(jobMs).then(() => 'done'), options);
    if (result === undefined) await store.sleep(10);
  }
}

for (const [method, jobMs, waitMsMax] of [
  ['lock', 500, 5_000],
  ['tryLock', 500, 5_000],
  ['lock', 6_000, 8_000],
] as const) {
  test(`behind a loop of ${method} with jobs of ${jobMs} ms, a fair waiter waits under ${waitMsMax} ms`, async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const store = new VirtualStore(seed);
      void runJobs(store, { ...fair, method, jobMs, count: Infinity });
      const startMs = 230 * seed;
      await store.run(store.sleep(startMs));
      const waitedMs = await store.run(store.client().lock('job', () => store.nowMs - startMs, fair));
      assert.ok(waitedMs < waitMsMax, `seed ${seed}: ${waitedMs} ms`);
    }
  });
}

test('fairness costs a lone worker under 1 % of its rate', async () => {
  const [plainStore, fairStore] = [new VirtualStore(), new VirtualStore()];
  await plainStore.run(runJobs(plainStore, {}));
  await fairStore.run(runJobs(fairStore, fair));
  assert.ok(fairStore.nowMs < 1.01 * plainStore.nowMs, `${fairStore.nowMs} and ${plainStore.nowMs} ms`);
});

test('by default no marker is used, and only the error of an overtaken waiter names the option', async () => {
  for (const jobMs of [500, 20_000]) {
    const store = new VirtualStore();
    void runJobs(store, { jobMs });
    await assert.rejects(store.run(store.client().lock('job', () => undefined)), {
      code: 'LOCKED',
      message: jobMs === 500 ? /fair: true/ : /holds the lock \(/,
    });
    assert.ok(store.requests.every(({ url }) => url.pathname === '/kv/job'));
  }
});

test('a waiter that reads a free lock tries at once', async () => {
  const store = new VirtualStore();
  void runJobs(store, { count: 1 });
  const [read, write] = await store.run(store.client().lock('job', () => store.requests.slice(-2)));
  assert.equal(read?.method, 'GET');
  assert.equal(write?.atMs, read.atMs + 5);
});
