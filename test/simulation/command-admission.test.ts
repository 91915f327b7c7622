/** Commands on many keys or large values: how a node admits them, and that each is atomic or refused whole. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../../src/node/base/replica-limits.ts';
import { sleep, type Clock } from '../../src/ports/clock.ts';
import { withOverrides } from '../../src/sim/with-overrides.ts';
import type { Store } from '../../src/storage/store.ts';
import { bytes, second, withSimCluster, type SimHarness } from '../support/node/sim-harness.ts';
import { SimulatedRedis, type SimulatedRedisClient } from '../support/redis/simulated-redis.ts';
import { listKeys, mset } from '../support/redis/wide-commands.ts';
import { withCountedCluster } from '../support/sim/counted-cluster.ts';

const mebibyte = 2 ** 20;

function connect({ world, machine }: SimHarness): SimulatedRedisClient {
  return new SimulatedRedis(world).connect(machine(1)) ?? assert.fail();
}

/** The simulator charges nothing for CPU time, so a store takes as long for each record as a real node. */
function withRecordCost(store: Store, clock: Clock, costMs = 0.15): Store {
  let busyUntilMs = 0;
  const work = (recordCount: number): Promise<void> => {
    busyUntilMs = Math.max(busyUntilMs, clock.monotonicNow()) + costMs * recordCount;
    return sleep(clock, busyUntilMs - clock.monotonicNow());
  };
  return withOverrides(store, {
    prepare: (prepares) => work(prepares.length).then(() => store.prepare(prepares)),
    mergeRun: (run, path) => work(run.records.length).then(() => store.mergeRun(run, path)),
  });
}

for (const [title, toCommand] of [
  ['MSETs', (name: string) => mset(listKeys(name, 500), 1)],
  [
    'scripts that declare one key and write 500',
    (name: string) =>
      `EVAL "for i = 0, 499 do redis.call('SET', KEYS[1] .. ':' .. i, 1) end return redis.status_reply('OK')" 1 ${name}`,
  ],
] as const) {
  test(`20 concurrent ${title} all commit, and small requests beside them take under a second [slow]`, () =>
    withSimCluster({ wrapStore: (store, clock) => withRecordCost(store, clock) }, async (harness) => {
      const [names, other] = [listKeys('bulk', 20), connect(harness)];
      const replies: unknown[] = [];
      for (const name of names)
        void connect(harness)
          .call(toCommand(name))
          .then((reply) => replies.push(reply));
      while (replies.length < names.length)
        for (const request of ['SET session 1', 'MSET a 1 b 2', 'MGET a b'])
          assert.ok(
            (await harness.timeMs(async () =>
              assert.doesNotMatch(String(await other.call(request)), /BUSY|TRYAGAIN/),
            )) < 1_000,
          );
      assert.deepEqual(new Set(replies), new Set(['OK']));
      assert.equal(await other.call(`EXISTS ${names.map((name) => `${name}:499`).join(' ')}`), names.length);
    }));
}

test('once the queue is full, a wide command gets BUSY at once, and changes nothing [slow]', () =>
  withSimCluster(
    { wrapStore: (store, clock) => withRecordCost(store, clock), valueBytesMax: mebibyte },
    async (harness) => {
      for (const number of [2, 3]) harness.slowDown(number, 200);
      const request = mset(listKeys('queued', 11_000), 1);
      const clients = [request, request, request].map(() => connect(harness));
      for (const client of clients) void client.call(request);
      await harness.world.sleep(1_000);
      const other = connect(harness);
      const refuse = async (): Promise<void> =>
        assert.match(String(await other.call(mset(listKeys('refused', 11_000), 1))), /BUSY .* not executed/);
      assert.ok((await harness.timeMs(refuse)) < 10);
    },
  ));

test('the old and the new values of concurrent transactions count toward their admission [slow]', () => {
  let [intentBytes, intentBytesMax, storeCount] = [0, 0, 0];
  const countIntents = (store: Store, clock: Clock): Store =>
    withOverrides(store, {
      mergeRun: async (run, path) => {
        const runBytes = run.records.some(({ isIntent }) => isIntent) ? run.end - run.start : 0;
        intentBytesMax = Math.max(intentBytesMax, (intentBytes += runBytes));
        await sleep(clock, 20);
        return await store.mergeRun(run, path).finally(() => (intentBytes -= runBytes));
      },
    });
  const wrapStore = (store: Store, clock: Clock): Store =>
    storeCount++ === 0 ? countIntents(store, clock) : store;
  return withSimCluster(
    { nodes: 1, quorum: { n: 1, r: 1, w: 1 }, valueBytesMax: 4 * mebibyte, wrapStore },
    async (harness) => {
      const keyLists = listKeys('page', 3).map((name) => listKeys(name, 3).map(bytes));
      for (const mutation of [
        { kind: 'put', value: new Uint8Array(3 * mebibyte) },
        { kind: 'delete' },
      ] as const) {
        const decideOn = (keys: readonly Uint8Array[]) => () => ({
          mutations: keys.map((key) => ({ key, mutation })),
          result: 0,
        });
        const outcomes = await Promise.all(
          keyLists.map((keys) =>
            harness.node(1).updateKeys({ key: keys[0] ?? assert.fail(), keys, decide: decideOn(keys) }),
          ),
        );
        assert.deepEqual(
          outcomes.map(({ kind }) => kind),
          ['done', 'done', 'done'],
        );
        assert.equal(Math.round(intentBytesMax / mebibyte), 9);
        await harness.world.sleep(second);
      }
    },
  );
});

test('eight MGETs of 1,000 keys do not fill the queue of other requests [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 20 }, async (counted) => {
    const reads = listKeys('cache', 8).map((name) =>
      counted.connect().call(`MGET ${listKeys(name, 1_000).join(' ')}`),
    );
    await counted.world.sleep(5_000);
    const { inFlight, queued } = counted.cluster.nodes[0]?.api?.admission() ?? assert.fail();
    assert.deepEqual([inFlight <= 8, queued, await counted.connect().call('GET other')], [true, 0, null]);
    for (const reply of await Promise.all(reads)) assert.equal((reply as unknown[]).length, 1_000);
  }));

test('hundreds of reads that need a round do not keep their rounds from the gate [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 10, syncMs: 2 }, async (counted) => {
    const [keys, state] = [listKeys('k', 4), { isOver: false }];
    const writers = keys.map(async (key, index) => {
      for (const client = counted.connect(counted.cluster.nodes[1 + (index % 2)]); !state.isOver;)
        await client.call(`INCR ${key}`);
    });
    await counted.world.sleep(0.2 * second);
    const read = `EVAL_RO "return redis.call('MGET', unpack(KEYS))" 4 ${keys.join(' ')}`;
    const replies = await Promise.all(Array.from({ length: 400 }, () => counted.connect().call(read)));
    state.isOver = true;
    await Promise.all(writers);
    assert.deepEqual(
      replies.filter((reply) => !Array.isArray(reply)),
      [],
    );
  }));

test('a TTL starts when its transaction runs, and not before it waits for a second admission [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 100 }, async (counted) => {
    const load = listKeys('bulk', 8).map((name) => counted.connect().call(mset(listKeys(name, 600), 1)));
    await counted.world.sleep(1_000);
    const client = counted.connect();
    const script = `local page = string.rep('x', 1100000) for _, key in ipairs(KEYS) do redis.call('SET', key, page, 'PX', 1000) end`;
    await client.call(`EVAL "${script}" 2 a b`);
    assert.ok(Number(await client.call('PTTL a')) > 0);
    await Promise.all(load);
  }));

test('a wide DEL that the nodes are too slow to commit deletes key by key [slow]', () =>
  withSimCluster(
    {
      wrapStore: (store, clock) => withRecordCost(store, clock, 0.8),
      nodes: 5,
      valueBytesMax: mebibyte,
      timing: { requestTimeoutMs: 1_000 },
    },
    async (harness) => {
      const [client, keys] = [connect(harness), listKeys('cache', 2_100)];
      await client.call('MSET cache:0 1 cache:2099 1');
      assert.equal(await client.call(`DEL ${keys.join(' ')}`), 2);
    },
  ));

test('a wide DEL beside a steady writer of its keys gives up its transaction after two rounds [slow]', () =>
  withSimCluster(
    { wrapStore: (store, clock) => withRecordCost(store, clock), valueBytesMax: mebibyte },
    async (harness) => {
      const [keys, state] = [listKeys('cache', 2_100), { isOver: false }];
      const writer = new SimulatedRedis(harness.world).connect(harness.machine(2)) ?? assert.fail();
      const writing = (async (): Promise<void> => {
        for (let index = 0; !state.isOver; await harness.world.sleep(5_000))
          void writer.call(`SET ${keys.at(-++index % keys.length)} 1`);
      })();
      assert.equal(typeof (await connect(harness).call(`DEL ${keys.join(' ')}`)), 'number');
      state.isOver = true;
      await writing;
      assert.ok((harness.node(1).counters()['steps.repeated'] ?? 0) <= 1);
    },
  ));

test('a read of too many bytes is refused before it has loaded them all [slow]', () => {
  let readCount = 0;
  const wrapStore = (store: Store): Store =>
    withOverrides(store, { get: (key, token) => (readCount++, store.get(key, token)) });
  return withSimCluster(
    { nodes: 1, quorum: { n: 1, r: 1, w: 1 }, valueBytesMax: mebibyte, wrapStore },
    async (harness) => {
      const [client, keys] = [connect(harness), listKeys('page', 60)];
      for (const key of keys) await harness.node(1).put({ key: bytes(key), value: new Uint8Array(mebibyte) });
      for (const command of ['MGET', 'EXISTS']) {
        readCount = 0;
        assert.match(
          String(await client.call(`${command} ${keys.join(' ')}`)),
          /exceed 32 MiB in total. Split/,
        );
        assert.ok(readCount <= 36, `${readCount} values were read`);
      }
      assert.equal(await client.call(`EXISTS ${keys.slice(0, 32).join(' ')}`), 32);
    },
  );
});

test('racing MSETs of 1,025 keys leave the values of one of them [slow]', () =>
  withCountedCluster({ nodes: 3 }, async (counted) => {
    const [one, other, keys] = [counted.connect(), counted.connect(), listKeys('price', 1_025)];
    const replies = await Promise.all([
      one.call(mset(keys, 'one')),
      other.call(mset(keys.toReversed(), 'other')),
    ]);
    assert.deepEqual(replies, ['OK', 'OK']);
    assert.equal(new Set((await one.call(`MGET ${keys.join(' ')}`)) as unknown[]).size, 1);
  }));

test('beyond the keys of a transaction, MSET, MGET and EXISTS are refused whole, and DEL deletes key by key [slow]', () =>
  withCountedCluster({ nodes: 1, config: { quorum: { n: 1, r: 1, w: 1 } } }, async (counted) => {
    const [client, keys] = [counted.connect(), listKeys('key', replicaLimits.recordsPerTransaction + 1)];
    assert.match(
      String(await client.call(mset(keys, 1))),
      /LIMIT_EXCEEDED .*Split the transaction.*nothing was changed/,
    );
    const tooMany = listKeys('key', replicaLimits.snapshotRecordsMax + 1).join(' ');
    for (const command of ['MGET', 'EXISTS'])
      assert.match(String(await client.call(`${command} ${tooMany}`)), /LIMIT_EXCEEDED .*Split the read/);
    await client.call(mset(['key:0', keys.at(-1) ?? ''], 1));
    assert.equal(await client.call(`DEL ${keys.join(' ')}`), 2);
  }));

for (const transactions of ['all', 'batch']) {
  test(`with redisTransactions "${transactions}", an MSET with a key or value that is too large sets no key`, () =>
    withCountedCluster({ nodes: 3, config: { valueBytesMax: 10_000 } }, async (counted) => {
      const client = counted.connect();
      // The simulated frontend does not take these settings from its node.
      Object.assign(client.session.server, { valueBytesMax: 10_000, transactions });
      assert.match(String(await client.call(`MSET a 1 b ${'x'.repeat(10_001)}`)), /VALUE_TOO_LARGE/);
      assert.match(String(await client.call(`MSET a 1 ${'k'.repeat(5_000)} 2`)), /TOO_LARGE/);
      assert.equal(await client.call('EXISTS a b'), 0);
    }));
}

test('if no transaction can hold the old values, MSET is refused without reading them, and DEL deletes key by key', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 20, config: { valueBytesMax: 10_000 } }, async (counted) => {
    const [client, keys, value] = [counted.connect(), listKeys('key', 6), 'v'.repeat(9_000)];
    Object.assign(client.session.server, { valueBytesMax: 10_000 });
    await Promise.all(keys.map((key) => client.call(`SET ${key} ${value}`)));
    const advice = /VALUE_TOO_LARGE .*nothing was changed. Split it/;
    assert.match(String(await client.call(mset(keys, 1))), /including the values that it replaces/);
    assert.match(String(await client.call(mset(keys.slice(0, 2), value.toUpperCase()))), advice);
    assert.deepEqual(
      await client.call(`MGET ${keys.join(' ')}`),
      keys.map(() => value),
    );
    assert.equal(
      await client.call(
        mset(
          keys.map(() => 'key:0'),
          1,
        ),
      ),
      'OK',
    );
    assert.equal(await client.call(`DEL ${keys.join(' ')}`), 6);
  }));
