/** Tests of watches on prefixes and many keys. Single-key watches are tested in client.test.ts. */

import assert from 'node:assert/strict';
import { after, before, describe, test, type TestContext } from 'node:test';

import { until } from '../../test/support/wait.ts';
import { startCluster, type TestCluster } from '../testing/test-cluster.ts';
import { waitTimeoutMs } from '../../test/e2e/wait-timeout.ts';
import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { lostConnection } from '../../test/support/sim/simulated-fetch.ts';
import { connect, type Client, type StoreError } from './client.ts';
import { buildWatchRequests } from './watch-request.ts';

/** A watch by a client whose network and clocks the test controls, and another client that writes. */
function createHarness(t: TestContext, url: string, wallNow = (): number => Date.now()) {
  const world = { isDown: false, failedListings: 0, streams: [] as number[] };
  const connections = new Set<AbortController>();
  const environment = {
    fetch: async (address: string, init: RequestInit): Promise<Response> => {
      if (world.isDown && address.includes('/keys?')) world.failedListings++;
      if (world.isDown) throw lostConnection('not-sent');
      if (!address.endsWith('/watch')) return await fetch(address, init);
      const connection = new AbortController();
      connections.add(connection);
      const response = await fetch(address, { ...init, signal: connection.signal });
      world.streams.push(response.status);
      return response;
    },
    now: () => performance.now(),
    wallNow,
    after: (delayMs: number, callback: () => void) => {
      const timer = setTimeout(callback, Math.max(0, Math.min(delayMs, 2 ** 31 - 1)));
      return () => clearTimeout(timer);
    },
    random: () => 0,
  };
  const watch = (watched: Parameters<Client['watchMany']>[0], timeoutMs = waitTimeoutMs) => {
    const ending = new AbortController();
    t.after(() => ending.abort());
    const states = new Map<unknown, unknown>();
    const outcomes = connect(url, { environment, timeoutMs }).watchMany(watched, {
      everyMs: 10,
      signal: ending.signal,
    });
    void (async () => {
      for await (const { key, result, error } of outcomes)
        states.set(key, (error as StoreError | undefined)?.code ?? result?.value ?? 'none');
    })();
    return (key: string, state: unknown) => until(() => states.get(key) === state);
  };
  const cut = (): void => {
    world.isDown = true;
    for (const connection of connections) connection.abort();
  };
  return { db: connect(url, { timeoutMs: waitTimeoutMs }), world, watch, until, cut };
}

describe('a watch at a real node', () => {
  let cluster: TestCluster;
  before(async () => {
    const settings = { siblings: ['b/several'], timing: { requestTimeoutMs: 30_000 } };
    cluster = await startCluster({ nodes: 1, settings });
  });
  after(() => cluster?.close());

  test('a prefix watch outlasts outages, at its start and later [slow]', async (t) => {
    const { db, world, watch, until, cut } = createHarness(t, cluster.url('n1'));
    await db.put('a/1', 1);
    cut();
    const shows = watch({ prefix: 'a/' }, 300);
    await shows('a/', 'UNREACHABLE');
    world.isDown = false;
    await shows('a/1', 1);
    cut();
    world.failedListings = 0;
    await db.delete('a/1');
    await db.put('a/2', 2);
    // One listing makes at most four attempts before its timeout.
    await until(() => world.failedListings > 4);
    world.isDown = false;
    await shows('a/1', 'none');
    await shows('a/2', 2);
  });

  test('a value that cannot be decoded is an error for its key only, and the watch continues', async (t) => {
    const { db, watch } = createHarness(t, cluster.url('n1'));
    await db.put('b/broken', '{', { contentType: 'application/json' });
    for (const value of [1, 2]) await db.put('b/several', value);
    const shows = watch({ prefix: 'b/' });
    await shows('b/broken', 'VALUE_INVALID');
    await shows('b/several', 'SIBLINGS');
    await db.put('b/broken', 1);
    await db.merge('b/several', () => 3);
    await shows('b/broken', 1);
    await shows('b/several', 3);
  });

  test('a watch of 1,001 keys gets a stream [slow]', async (t) => {
    const { db, world, watch, until } = createHarness(t, cluster.url('n1'));
    const shows = watch(Array.from({ length: 1_001 }, (_, at) => `c/${at}`));
    await shows('c/1000', 'none');
    await until(() => world.streams.length > 0);
    await db.put('c/1000', 1);
    await shows('c/1000', 1);
    assert.deepEqual(new Set(world.streams), new Set([200]));
  });
});

test('a watch notices an expiry that passed while the machine slept [slow]', async (t) => {
  const { port, node } = await startHarness(t);
  const { db, world, watch, until } = createHarness(t, `http://127.0.0.1:${port}`, () => node.wallMs);
  await db.put('a/1', 1, { ttlMs: 3_600_000 });
  const shows = watch(['a/1', 'a/2']);
  await until(() => world.streams.length > 0);
  await db.put('a/2', 2);
  await shows('a/1', 1);
  await shows('a/2', 2);
  // Only wall clocks continue during sleep.
  node.wallMs += 3_600_001;
  await shows('a/1', 'none');
});

test('a watch notices an expiry although the wall clock of its machine is far behind', async (t) => {
  const { port, node } = await startHarness(t);
  const { db, watch } = createHarness(t, `http://127.0.0.1:${port}`, () => node.wallMs - 3_600_000);
  await db.put('a/1', 1, { ttlMs: 300 });
  const shows = watch(['a/1']);
  await shows('a/1', 1);
  node.wallMs += 301;
  await shows('a/1', 'none');
});

test('keys beyond the limits of a request are covered by few prefixes', () => {
  const many = Array.from({ length: 5_000 }, (_, at) => `cart/😀${at}`);
  const long = Array.from({ length: 900 }, (_, at) => `page/${at}/${'é'.repeat(900)}`);
  for (const keys of [many, long]) {
    const [request = ''] = buildWatchRequests([
      { keys },
      { keys: [Uint8Array.of(98, 255)] },
      { prefix: 'x/' },
    ]);
    const { prefixes } = JSON.parse(request) as { prefixes: readonly string[] };
    assert.ok(prefixes.length <= 100 && prefixes.every((prefix) => prefix !== '' && prefix.isWellFormed()));
    assert.ok([...keys, 'b', 'x/'].every((key) => prefixes.some((prefix) => key.startsWith(prefix))));
  }
  assert.deepEqual(buildWatchRequests([{ keys: [] }]), []);
});
