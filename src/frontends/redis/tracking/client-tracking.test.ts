/** `CLIENT TRACKING` at one node, while others write at any node of a simulated cluster. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { usersWith } from '../../../../test/support/access/known-users.ts';
import { pushedTo, SimulatedRedis } from '../../../../test/support/redis/simulated-redis.ts';
import { playOnStage, second } from '../../../../test/support/replica/stage-harness-contract.ts';

test('a client gets an invalidation when a key that it has read changes through any node', () =>
  playOnStage({}, async (stage) => {
    const redis = new SimulatedRedis(stage.world);
    const [reader, writer] = [1, 2].map((node) => redis.connect(stage.machine(node)));
    assert.ok(reader !== undefined && writer !== undefined);
    reader.session.protocol = 3;
    const pushed = pushedTo(reader);
    const told = async (): Promise<unknown[]> => {
      await stage.world.sleep(second / 10);
      return pushed.splice(0).map((message) => message.at(-1));
    };
    assert.equal(await reader.ask('CLIENT TRACKING ON'), 'OK');
    for (const key of ['single', '{group}1']) {
      await reader.ask(`GET ${key}`);
      await writer.ask('SET other 1');
      await writer.ask('SET {group}other 1');
      assert.deepEqual(await told(), []);
      await writer.ask(`SET ${key} 1`);
      await writer.ask(`SET ${key} 2`);
      assert.deepEqual(await told(), [[key]]);
      await reader.ask(`GET ${key}`);
      await stage.node(3).delete({ key: new TextEncoder().encode(key) });
      assert.deepEqual(await told(), [[key]]);
      await writer.ask(`SET ${key} 1 PX 1000`);
      await reader.ask(`GET ${key}`);
      await stage.world.sleep(2 * second);
      assert.deepEqual(await told(), [[key]]);
    }
    await reader.ask('GET single');
    stage.machine(2).crash({ kind: 'killed', unsynced: 'lose' });
    await stage.world.sleep(5 * second);
    // The failed node may have sent notifications that were lost.
    assert.deepEqual(await told(), [null]);
    await reader.ask('CLIENT TRACKING OFF');
    await reader.ask('GET single');
    await redis.connect(stage.machine(3))?.ask('SET single 1');
    assert.deepEqual(await told(), []);
  }));

test('with BCAST a client gets invalidations for all readable keys, and for its own writes unless it sets NOLOOP', () =>
  playOnStage({}, async (stage) => {
    const redis = new SimulatedRedis(stage.world);
    const [reader, writer] = [1, 2].map((node) => redis.connect(stage.machine(node)));
    assert.ok(reader !== undefined && writer !== undefined);
    const { session } = reader;
    session.protocol = 3;
    const users = usersWith({ ada: { read: ['shared/'], write: ['cart/'] } });
    session.server.access.users = users;
    session.user = users.findByName('ada');
    const pushed = pushedTo(reader);
    const toldOf = async (client: typeof reader): Promise<unknown[]> => {
      for (const key of ['cart/1', 'shared/1', 'secret', 'cart/{group}']) await client.ask(`SET ${key} 1`);
      await stage.world.sleep(second);
      return pushed.splice(0).flatMap((message) => message.at(-1));
    };
    assert.equal(await reader.ask('CLIENT TRACKING ON BCAST'), 'OK');
    assert.deepEqual(await toldOf(writer), ['cart/1', 'shared/1', 'cart/{group}']);
    assert.deepEqual(await toldOf(reader), ['cart/1', 'cart/{group}']);
    assert.equal(await reader.ask('CLIENT TRACKING ON BCAST PREFIX cart/ NOLOOP'), 'OK');
    assert.deepEqual(await toldOf(writer), ['cart/1', 'cart/{group}']);
    assert.deepEqual(await toldOf(reader), []);
  }));

test('a removed user gets no more invalidations', () =>
  playOnStage({}, async (stage) => {
    const redis = new SimulatedRedis(stage.world);
    const [reader, writer] = [1, 2].map((node) => redis.connect(stage.machine(node)));
    assert.ok(reader !== undefined && writer !== undefined);
    const { session } = reader;
    session.protocol = 3;
    const { access } = session.server;
    access.users = usersWith({ ada: { read: ['cart/'] } });
    session.user = access.users.findByName('ada');
    const pushed = pushedTo(reader);
    assert.equal(await reader.ask('CLIENT TRACKING ON'), 'OK');
    for (const key of ['cart/1', 'cart/2']) await reader.ask(`GET ${key}`);
    await writer.ask('SET cart/1 1');
    await stage.world.sleep(second);
    assert.deepEqual(pushed, [['invalidate', ['cart/1']]]);
    access.users = usersWith({ bob: {} });
    await writer.ask('SET cart/2 1');
    await stage.world.sleep(second);
    stage.machine(2).crash({ kind: 'killed', unsynced: 'lose' });
    await stage.world.sleep(5 * second);
    assert.equal(pushed.length, 1);
  }));
