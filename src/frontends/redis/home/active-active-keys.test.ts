/** The commands that session stores send to Redis, on active-active keys, which both regions write independently. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimulatedRedis } from '../../../../test/support/redis/simulated-redis.ts';
import { areInSync, first, withTwoRegions, second } from '../../../../test/support/sim/two-regions.ts';
import type { SimCluster } from '../../../sim/sim-cluster.ts';

test('sessions are stored, touched and deleted in both regions, but counters and locks are refused on their keys', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    await regions.join();
    await first(eu).members.regions.moveKeys(new Map([['sess:', 'any']]));
    await until(() => first(us).members.regions.regions?.homes?.[0]?.state === 'open');
    const redis = new SimulatedRedis(world);
    const ask = async ({ nodes: [node] }: SimCluster, command: string): Promise<unknown> => {
      return node && (await redis.connect(node)?.call(command));
    };
    assert.equal(await ask(us, 'SET sess:7 cart EX 60'), 'OK');
    await world.sleep(second);
    assert.equal(await ask(eu, 'GET sess:7'), 'cart');
    assert.equal(await ask(eu, 'EXPIRE sess:7 600'), 1);
    assert.equal(await ask(eu, 'EXPIRE sess:8 600'), 0);
    assert.equal(await ask(eu, 'GETEX sess:7 EX 900'), 'cart');
    await until(() => areInSync(regions));
    assert.equal(await ask(us, 'TTL sess:7'), 900);
    // An update of the expiry does not overwrite a concurrent write.
    await Promise.all([ask(us, 'EXPIRE sess:7 60'), ask(eu, 'SETEX sess:7 60 order')]);
    await until(() => areInSync(regions));
    assert.equal(await ask(us, 'GET sess:7'), 'order');
    for (const command of ['INCR sess:9', 'SET sess:9 1 NX', 'HSET sess:9 a 1', 'APPEND sess:7 s']) {
      assert.match(String(await ask(us, command)), /NO_HOME/, command);
    }
    assert.equal(await ask(us, 'DEL sess:7'), 1);
    await until(() => areInSync(regions));
    assert.equal(await ask(eu, 'EXISTS sess:7'), 0);
  }));

for (const policy of ['refuse', 'newest'] as const) {
  test(`a change of expiry adds no sibling to an active-active key, with the policy ${policy}`, () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us, until, world } = regions;
      await first(eu).members.set({ siblings: [{ prefix: 'cart:', redis: policy }] });
      await regions.join();
      await first(eu).members.regions.moveKeys(new Map([['cart:', 'any']]));
      await until(() => first(us).members.regions.regions?.homes?.[0]?.state === 'open');
      const redis = new SimulatedRedis(world);
      const ask = async ({ nodes: [node] }: SimCluster, command: string): Promise<unknown> => {
        return node && (await redis.connect(node)?.call(command));
      };
      for (const command of ['EXPIRE cart:7 600', 'GETEX cart:7 EX 600', 'PERSIST cart:7']) {
        assert.equal(await ask(us, 'SET cart:7 apples EX 60'), 'OK');
        await until(() => areInSync(regions));
        const reply = await ask(us, command);
        assert.equal(/siblings/.test(String(reply)), policy === 'refuse', command);
        await until(() => areInSync(regions));
        assert.equal(await ask(eu, 'GET cart:7'), 'apples', command);
        const ttl = Number(await ask(eu, 'TTL cart:7'));
        assert.equal(ttl === -1 || ttl > 500, policy === 'newest', command);
        assert.equal(await ask(eu, 'DEL cart:7'), 1, command);
        await until(() => areInSync(regions));
        assert.equal(await ask(us, 'GET cart:7'), null, command);
      }
    }));
}
