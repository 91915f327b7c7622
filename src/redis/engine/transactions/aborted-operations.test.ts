/** An error of the store aborts a transaction or script as a whole, and no other request of its batch. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  collectPushes,
  SimulatedRedis,
  type SimulatedRedisClient,
} from '../../../../test/support/redis/simulated-redis.ts';
import { multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import {
  areInSync,
  bytes,
  kill,
  withSimCluster,
  second,
  type SimHarness,
} from '../../../../test/support/node/sim-harness.ts';
import { StoreError } from '../../../core/errors.ts';
import { tinyPageLimits } from '../../../sim/plans/planned-cluster.ts';
import type { Store } from '../../../storage/store.ts';
import { clientLimits } from '../../../serving/client-limits.ts';

function clientsOf(harness: SimHarness): (number: number) => SimulatedRedisClient {
  const redis = new SimulatedRedis(harness.world);
  return (number) => redis.connect(harness.machine(number)) ?? assert.fail(`n${number} does not serve`);
}

async function transact(client: SimulatedRedisClient, ...commands: readonly string[]): Promise<unknown> {
  for (const command of ['MULTI', ...commands]) await client.call(command);
  return await client.call('EXEC');
}

/** The first name whose replicas pass the test. */
function nameWith(
  harness: SimHarness,
  nameOf: (at: number) => string,
  isWanted: (owners: string) => boolean,
): string {
  for (let at = 0; ; at++) {
    const owners = harness
      .node(1)
      .placementOf(bytes(nameOf(at)))
      .owners.toSorted()
      .join();
    if (isWanted(owners)) return nameOf(at);
  }
}

/** Makes n1 throw whenever an update reads a key whose name contains `poison`. */
function poison(harness: SimHarness, error: Error): void {
  const node = harness.node(1);
  const change = node.updateKeys.bind(node);
  node.updateKeys = (request) =>
    change({
      ...request,
      decide: (held, time, dot) => {
        const failing = (key: Uint8Array): ReturnType<typeof held> => {
          if (Buffer.from(key).includes('poison')) throw error;
          return held(key);
        };
        return request.decide(Object.assign(failing, held), time, dot);
      },
    });
}

test('without a majority of clocks, a transaction or script that sets a TTL changes nothing', () =>
  withSimCluster({ nodes: 4, groups: ['{}'] }, async (harness) => {
    const connect = clientsOf(harness);
    const isReachable = (owners: string): boolean => owners.startsWith('n1,n2');
    const [balance, receipt] = ['balance', 'receipt'].map((name) =>
      nameWith(harness, (at) => `${name}:${at}`, isReachable),
    );
    const tag = nameWith(harness, (at) => `{shop${at}}`, isReachable);
    await connect(1).call(`SET ${balance} 100`);
    await harness.world.sleep(5 * second);
    for (const number of [3, 4, 1]) kill(harness.machine(number));
    await harness.cluster.startAll(10 * second, [harness.machine(1)]);
    await harness.world.sleep(5 * second);

    const paying = await transact(connect(1), `DECRBY ${balance} 10`, `SET ${receipt} paid EX 3600`);
    assert.match(String(paying), /^-TRYAGAIN .*clock readings.*; nothing was changed$/);
    const limiter = `"redis.call('INCR', KEYS[1]) redis.pcall('EXPIRE', KEYS[1], 60)"`;
    const replies = await Promise.all([
      connect(1).call(`EVAL ${limiter} 1 ${tag}a`),
      connect(1).call(`EVAL "return redis.call('INCR', KEYS[1])" 1 ${tag}other`),
      connect(1).call(`EVAL ${limiter} 1 ${tag}b`),
    ]);
    assert.deepEqual(
      replies.map((reply) => String(reply).split(' ')[0]),
      ['-TRYAGAIN', '1', '-TRYAGAIN'],
    );
    const left = await connect(2).call(`MGET ${balance} ${receipt} ${tag}a ${tag}b ${tag}other`);
    assert.deepEqual(left, ['100', null, null, null, '1']);
  }));

for (const [error, reply] of [
  [new StoreError('NOT_READY', 'not now'), '-TRYAGAIN not now; nothing was changed'],
  [new StoreError('QUORUM_NOT_MET', 'nobody there'), '-NOQUORUM nobody there; nothing was changed'],
  [new StoreError('RECORD_CORRUPT', 'bad bytes'), '-RECORD_CORRUPT bad bytes; nothing was changed'],
  [new TypeError('unforeseen'), '-ERR unforeseen; nothing was changed'],
] as const) {
  test(`"${error.message}" aborts its transaction or script, and the others of the batch commit once`, () =>
    withSimCluster({ groups: ['{}'] }, async (harness) => {
      const connect = clientsOf(harness);
      poison(harness, error);
      const catching = `"redis.call('INCR', KEYS[1]) redis.pcall('GET', '{g}poison') pcall(redis.call, 'GET', '{g}poison')"`;
      const replies = await Promise.all([
        transact(connect(1), 'INCR {g}a', 'INCR {g}b'),
        transact(connect(1), 'INCR {g}lost', 'GET {g}poison', 'INCR {g}lost'),
        transact(connect(1), 'INCR {g}a', 'LPUSH {g}a x'),
        connect(1).call(`EVAL ${catching} 1 {g}lost`),
        transact(connect(1), 'INCR lost', `EVAL ${catching} 1 lost`),
      ]);
      const wrongType = '-WRONGTYPE Operation against a key holding the wrong kind of value';
      // The two transactions that commit come from different connections, in either order.
      const [first, third] = String(replies[0]) === '1,1' ? [1, 2] : [2, 1];
      assert.deepEqual(replies, [[first, 1], reply, [third, wrongType], reply, reply]);
      assert.deepEqual(await connect(2).call('MGET {g}a {g}b {g}lost lost'), ['2', '1', null, null]);
    }));
}

test('a script whose other key has no quorum does not fail the scripts of its batch', () =>
  withSimCluster({ nodes: 5, groups: ['{}'] }, async (harness) => {
    const connect = clientsOf(harness);
    const tag = nameWith(
      harness,
      (at) => `{g${at}}`,
      (owners) => !/n4.*n5/.test(owners),
    );
    const away = nameWith(
      harness,
      (at) => `away${at}`,
      (owners) => owners.endsWith('n4,n5'),
    );
    await harness.world.sleep(5 * second);
    for (const number of [4, 5]) kill(harness.machine(number));
    await harness.world.sleep(5 * second);
    const count = (key: string): Promise<unknown> =>
      connect(1).call(`EVAL "redis.call('INCR', KEYS[1]) return redis.call('INCR', '${key}')" 1 ${tag}a`);
    const [first, failed, last] = await Promise.all([count(`${tag}b`), count(away), count(`${tag}b`)]);
    assert.match(String(failed), /^-TRYAGAIN/);
    assert.deepEqual(new Set([first, last]), new Set([1, 2]));
    assert.equal(await connect(1).call(`GET ${tag}a`), '2');
  }));

test('a transaction is aborted if its script cannot be looked up, or if its server command finds no quorum', () =>
  withSimCluster({ nodes: 5 }, async (harness) => {
    const client = clientsOf(harness)(1);
    const stored = harness.node(1).placementOf(bytes('@db0/scripts')).owners;
    const down = stored.filter((id) => id !== 'n1').slice(0, 2);
    const key = nameWith(
      harness,
      (at) => `key${at}`,
      (owners) => !down.every((id) => owners.includes(id)),
    );
    for (const machine of harness.nodes) if (down.includes(machine.id)) kill(machine);
    await harness.world.sleep(5 * second);
    const increments = [`INCR ${key}`, `INCR ${key}`];
    assert.match(String(await transact(client, 'DBSIZE', ...increments)), /^-NOQUORUM/);
    assert.match(String(await transact(client, ...increments, `EVALSHA ${'f'.repeat(40)} 0`)), /^-NOSCRIPT/);
    assert.deepEqual(await transact(client, ...increments), [1, 2]);
  }));

test('a transaction is aborted if its function is not cached, and the libraries cannot be read', () =>
  withSimCluster({ nodes: 5, seed: 6 }, async (harness) => {
    const connect = clientsOf(harness);
    const load = (name: string): Promise<unknown> =>
      connect(2).call(
        `FUNCTION LOAD "#!lua name=${name}\\nredis.register_function('${name}', function() return 7 end)"`,
      );
    assert.equal(await load('old'), 'old');
    assert.equal(await connect(1).call('FCALL old 0'), 7);
    assert.equal(await load('new'), 'new');
    // A replica that missed the load would leave a hint at a fallback, whose reply counts toward the read quorum.
    await harness.world.sleep(second);
    assert.ok(areInSync(harness));
    const stored = harness.node(1).placementOf(bytes('@db0/functions')).owners;
    const down = stored.filter((id) => id !== 'n1').slice(0, 2);
    const key = nameWith(
      harness,
      (at) => `key${at}`,
      (owners) => !down.every((id) => owners.includes(id)),
    );
    for (const machine of harness.nodes) if (down.includes(machine.id)) kill(machine);
    await harness.world.sleep(5 * second);
    assert.match(String(await transact(connect(1), `INCR ${key}`, 'FCALL new 0')), /^-NOQUORUM/);
    assert.deepEqual(await transact(connect(1), `INCR ${key}`, 'FCALL old 0'), [1, 7]);
  }));

test('a transaction publishes nothing if its only script, which declares no key, is aborted', () =>
  withSimCluster({}, async (harness) => {
    const connect = clientsOf(harness);
    const subscriber = connect(1);
    await subscriber.call('SUBSCRIBE news');
    const messages = collectPushes(subscriber);
    poison(harness, new StoreError('NOT_READY', 'not now'));
    const announce = (key: string): Promise<unknown> =>
      transact(connect(1), `EVAL "return redis.call('INCR', '${key}')" 0`, `PUBLISH news ${key}`);
    assert.equal(await announce('poison'), '-TRYAGAIN not now; nothing was changed');
    assert.deepEqual(await announce('count'), [1, 1]);
    await harness.world.sleep(second);
    assert.deepEqual(messages, [['message', 'news', 'count']]);
  }));

test('a pop whose reply is too large removes nothing, and the others of its batch commit once [slow]', async (context) => {
  const { call, connect } = await startRedisHarness(context);
  // The elements are within the limit, but their encoded reply is not.
  const count = 1_024;
  const element = Buffer.alloc(clientLimits.clientOutputBytesMax / count - 8);
  const part = Array.from({ length: 16 }, () => element);
  for (let length = 16; length <= count; length += 16)
    assert.equal(await call('RPUSH', 'list', ...part), `:${length}\r\n`);
  const client = await connect();
  const send = (...requests: readonly string[]): Promise<string[]> => {
    client.send(Buffer.concat(requests.map((request) => multibulk(...request.split(' ')))));
    return client.replies(requests.length);
  };
  const tooLarge = '-ERR the reply exceeds 32 MiB; request fewer elements at once\r\n';
  const pop = `LPOP list ${count}`;
  assert.deepEqual(await send('RPUSH list a', pop, 'RPUSH list b'), [':1025\r\n', tooLarge, ':1026\r\n']);
});

/** Runs `body` with a long list that n1 does not store. While `pages.areUnavailable` is set, no replica serves its pages. */
function withRemoteList(
  body: (harness: SimHarness, key: string, pages: { areUnavailable: boolean }) => Promise<void>,
): Promise<unknown> {
  const pages = { areUnavailable: false };
  const wrapStore = (store: Store): Store => {
    const get = store.pages.get.bind(store.pages);
    store.pages.get = (tree, name) => (pages.areUnavailable ? undefined : get(tree, name));
    return store;
  };
  return withSimCluster({ seed: 1, nodes: 5, pageLimits: tinyPageLimits, wrapStore }, async (harness) => {
    const key = nameWith(
      harness,
      (at) => `list${at}`,
      (owners) => !owners.includes('n1'),
    );
    const elements = Array.from({ length: 2_000 }, (_, at) => `element${at}`).join(' ');
    await clientsOf(harness)(2).call(`RPUSH ${key} ${elements}`);
    await body(harness, key, pages);
  });
}

async function waitForMissedPages({ cluster, world }: SimHarness): Promise<void> {
  assert.ok(await cluster.waitUntil(() => world.coverage.read('agreement.pages-missed') > 0, second, 100));
}

test('an update whose pages could not be fetched in its first round is retried, and shows no internal error', async () => {
  await withRemoteList(async (harness, key, pages) => {
    pages.areUnavailable = true;
    const pushing = clientsOf(harness)(1).call(`RPUSH ${key} last`);
    await waitForMissedPages(harness);
    pages.areUnavailable = false;
    assert.equal(await pushing, 2_001);
  });
});

test('an update can fetch pages of the value that an earlier update of its batch computed in a failed round', async () => {
  await withRemoteList(async (harness, key, pages) => {
    const connect = clientsOf(harness);
    // n1 now has the pages at the head of the list. So the push succeeds in the first round, and later rounds reuse its result.
    await connect(1).call(`LPUSH ${key} second`);
    pages.areUnavailable = true;
    const [pusher, setter] = [connect(1), connect(1)];
    for (const command of ['MULTI', `LPUSH ${key} first`, `LLEN ${key}`]) await pusher.call(command);
    for (const command of ['MULTI', `LINDEX ${key} 1002`, `LSET ${key} 1002 middle`])
      await setter.call(command);
    let isPushed = false;
    const pushing = pusher.call('EXEC').finally(() => (isPushed = true));
    // Events of the same microsecond run in random order.
    await harness.world.sleep(1);
    const replies = Promise.all([pushing, setter.call('EXEC')]);
    await waitForMissedPages(harness);
    assert.ok(!isPushed, 'both transactions are in one batch');
    pages.areUnavailable = false;
    assert.deepEqual(await replies, [
      [2_002, 2_002],
      ['element1000', 'OK'],
    ]);
    assert.equal(await connect(2).call(`LINDEX ${key} 1002`), 'middle');
  });
});

test('a script cannot write a transaction record through a key that it has not declared', () =>
  withSimCluster({ nodes: 3 }, async (harness) => {
    const client = clientsOf(harness)(1);
    const script = `"redis.call('INCR', KEYS[1]) return redis.pcall('SET', '@db0/steps/n1/0', 'x')"`;
    assert.match(String(await client.call(`EVAL ${script} 1 counter`)), /reserved for internal use/);
    assert.equal(await client.call('EXISTS counter'), 0);
  }));
