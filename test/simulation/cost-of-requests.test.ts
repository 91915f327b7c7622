/** Messages and round trips of requests, on clusters of several sizes with default settings. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCountedCluster } from '../support/sim/counted-cluster.ts';

const keys = Array.from({ length: 100 }, (_, index) => `key:${index}`);

for (const [nodes, most] of [
  [3, { set: 6, mget: 8, incr: 16 }],
  [5, { set: 16, mget: 16, incr: 60 }],
  [9, { set: 32, mget: 32, incr: 130 }],
] as const) {
  test(`100 requests through one of ${nodes} nodes share one message to each peer in each phase [slow]`, () =>
    withCountedCluster({ nodes }, async (counted) => {
      const client = counted.connect();
      const askAll = (command: (key: string) => string, expected: unknown) => async (): Promise<void> =>
        assert.deepEqual(
          await Promise.all(keys.map((key) => client.call(command(key)))),
          keys.map(() => expected),
        );
      const set = await counted.countMessages(askAll((key) => `SET ${key} of-${key}`, 'OK'));
      const mget = await counted.countMessages(async () =>
        assert.deepEqual(
          await client.call(`MGET ${keys.join(' ')}`),
          keys.map((key) => `of-${key}`),
        ),
      );
      await askAll((key) => `INCR counter:${key}`, 1)();
      const incr = await counted.countMessages(askAll((key) => `INCR counter:${key}`, 2));
      assert.ok(
        set <= most.set && mget <= most.mget && incr <= most.incr,
        JSON.stringify({ set, mget, incr }),
      );
    }));

  test(`at a replica among ${nodes} nodes, SET and UNLINK of a key under consensus take one round trip [slow]`, () =>
    withCountedCluster({ nodes, roundTripMs: 20 }, async (counted) => {
      const client = counted.connect(counted.replicasOf('session')[0]);
      assert.equal(await counted.countRoundTrips(() => client.call('SET session a EX 600')), 2);
      for (const [command, expected] of [
        ['EXPIRE session 600', 1],
        ['SET session b EX 600', 'OK'],
        ['GET session', 'b'],
        ['UNLINK session', 1],
        ['SET session 1', 'OK'],
        ['INCR session', 2],
      ] as const) {
        const ask = async (): Promise<void> => assert.equal(await client.call(command), expected);
        assert.equal(await counted.countRoundTrips(ask), 1, command);
      }
    }));
}

test('a write that goes straight to consensus is ordered after an earlier plain write of its key', () =>
  withCountedCluster({ nodes: 5, roundTripMs: 20 }, async (counted) => {
    const replicas = counted.replicasOf('key');
    const near = counted.connect(replicas[0]);
    const far = counted.connect(counted.cluster.nodes.find((node) => !replicas.includes(node)));
    await near.call('SET key 0');
    // The replicas promise after 10 ms and accept after 30, which is between the two writes. The first leaves after its timestamp query, at 25.
    const update = far.call('EXPIRE key 600');
    await counted.world.sleep(5_000);
    // A Redis connection would hold back the second write itself.
    const put = async (value: string): Promise<string | undefined> =>
      (await replicas[0]?.api?.put({ key: Buffer.from('key'), value: Buffer.from(value) }))?.kind;
    const first = put('first');
    await counted.world.sleep(28_000);
    const second = put('second');
    assert.deepEqual(await Promise.all([update, first, second]), [1, 'stored', 'stored']);
    assert.equal(await far.call('GET key'), 'second');
  }));

test('an atomic read of too many keys is refused before any message, and a large one is read in parts [slow]', () =>
  withCountedCluster({ nodes: 3 }, async (counted) => {
    const client = counted.connect();
    const union = (count: number): Promise<unknown> =>
      client.call(`SUNION ${Array.from({ length: count }, (_, index) => `set:${index}`).join(' ')}`);
    const refused = async (): Promise<void> =>
      assert.match(String(await union(50_001)), /the limit is 50000/);
    assert.equal(await counted.countMessages(refused), 0);
    await client.call('SADD set:2400 last');
    assert.deepEqual(await union(2_500), ['last']);
  }));

test('a transaction stops running commands about the node once their replies are too large [slow]', () =>
  withCountedCluster({ nodes: 3 }, async (counted) => {
    const client = counted.connect();
    const long = 'x'.repeat(1 << 20);
    client.session.name = long;
    await client.call('MULTI');
    for (let count = 0; count < 80; count++) await client.call('CLIENT GETNAME');
    const replies = await client.call('EXEC');
    assert.ok(Array.isArray(replies) && replies[0] === long);
    assert.match(String(replies.at(-1)).slice(0, 100), /earlier replies in the transaction exceed/);
  }));
