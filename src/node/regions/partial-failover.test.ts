/** Redis clients in two regions, while the link or a part of the home region fails. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';

import { apiOf, bytes, kill } from '../../../test/support/node/sim-harness.ts';
import { linked, reconcile, takeOver, type Ask } from '../../../test/support/sim/partial-failover.ts';
import {
  areInSync,
  first,
  isReadyToMove,
  withTwoRegions,
  second,
  type TwoRegions,
} from '../../../test/support/sim/two-regions.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { SimCluster } from '../../sim/sim-cluster.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import { sweep } from '../../../test/support/sweeps.ts';

for (const nodes of sweep([3, 5])) {
  test(`a list that only the former home's clients write keeps every entry, on ${nodes} nodes [slow]`, () =>
    withTwoRegions({ nodes }, async (regions) => {
      const { eu, us, world } = regions;
      const ask = await linked(regions);
      regions.partition();
      await takeOver(regions, 'order:');
      const run = { isOver: false, acknowledged: 0 };
      const writing = (async (): Promise<void> => {
        for (; !run.isOver; await world.sleep(100_000)) {
          if (typeof (await ask(eu.nodes[0], 'RPUSH order:log x')) === 'number') run.acknowledged++;
        }
      })();
      await world.sleep(5 * second);
      const duringPartition = run.acknowledged;
      regions.heal();
      await world.sleep(25 * second);
      run.isOver = true;
      await writing;
      assert.ok(duringPartition > 30 && run.acknowledged > duringPartition + 30, 'writes resume');
      assert.equal(await ask(us.nodes[0], 'LLEN order:log'), run.acknowledged);
    }));
}

test('a write that is held while the failover takes effect wins over the former home [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, world } = regions;
    const ask = await linked(regions);
    regions.partition();
    const node = us.nodes[0] ?? assert.fail();
    const isOpen = (): boolean => node.api?.members.record.regions?.homes?.[0]?.state === 'open';
    const failover = takeOver(regions, 'order:');
    await regions.until(() => first(us).members.record.regions?.homes?.length === 1);
    const writes: Promise<readonly string[]>[] = [];
    while (!isOpen()) {
      // After a pause, the node holds its writes for a moment.
      node.scope?.pause();
      await world.sleep(second / 2);
      node.scope?.resume();
      const key = `order:${writes.length}`;
      const write = apiOf(node).put({ key: bytes(key), value: bytes('new home') });
      writes.push(write.then(({ kind }) => (kind === 'stored' ? [key] : [])));
      await world.sleep(second / 10);
    }
    await failover;
    const keys = (await Promise.all(writes)).flat();
    assert.notDeepEqual(keys, []);
    for (const key of keys) assert.equal(await ask(eu.nodes[0], `SET ${key} former`), 'OK');
    await reconcile(regions);
    for (const key of keys) assert.equal(await ask(node, `GET ${key}`), 'new home');
  }));

/** A write from before the failover is merged as it is. Only one from after it has to be adopted by a Paxos round. */
const unreplicatedWrites = sweep([3, 5]).flatMap((nodes) =>
  (['before', 'after'] as const).map((moment) => ({ nodes, moment })),
);

for (const { nodes, moment } of unreplicatedWrites) {
  test(`collections that one update could not copy are applied whole, if written ${moment} the failover, on ${nodes} nodes [slow]`, () =>
    withTwoRegions({ nodes, valueBytesMax: 20_000 }, async (regions) => {
      const { eu, us, until, world } = regions;
      const ask = await linked(regions);
      const keys = ['order:new', 'order:recreated', 'order:extended'];
      const entry = 'x'.repeat(200);
      const push = (key: string, times: number): Promise<unknown> =>
        ask(eu.nodes[0], ...Array.from({ length: times }, () => `RPUSH ${key}${` ${entry}`.repeat(50)}`));
      for (const key of keys.slice(1)) await push(key, 2);
      await until(() => areInSync(regions));
      regions.partition();
      if (moment === 'after') await takeOver(regions, 'order:');
      await ask(eu.nodes[0], 'DEL order:recreated');
      for (const key of keys) await push(key, 12);
      if (moment === 'before') await takeOver(regions, 'order:');
      await reconcile(regions);
      for (const key of keys) await ask(us.nodes[0], `RPUSH ${key} ${entry}`);
      // The pages must be in the new home region, and survive its garbage collection.
      regions.partition();
      await world.sleep(30 * second);
      for (const [index, key] of keys.entries()) {
        const expected = Array.from({ length: index === 2 ? 701 : 601 }, () => entry);
        assert.deepEqual(await ask(us.nodes[1], `LRANGE ${key} 0 -1`), expected, key);
      }
    }));
}

for (const { nodes, moment } of unreplicatedWrites) {
  test(`values above the size limit of the new home region are applied, if written ${moment} the failover, on ${nodes} nodes [slow]`, () =>
    withTwoRegions({ nodes, usSettings: { valueBytesMax: 20_000 } }, async (regions) => {
      const { eu, us, until, world } = regions;
      const ask = await linked(regions);
      const large = 'x'.repeat(300_000);
      await ask(eu.nodes[0], 'INCR order:replaced', `APPEND order:contested ${large}`);
      await until(() => areInSync(regions));
      regions.partition();
      if (moment === 'after') await takeOver(regions, 'order:');
      await ask(
        eu.nodes[0],
        `SET order:plain ${large}`,
        `APPEND order:appended ${large}`,
        `SET order:replaced ${large}`,
        `HSET order:hash field ${large}`,
        `RPUSH order:list ${large} ${large} ${large}`,
        `SADD order:set ${large.slice(0, 30_000)}`,
        'APPEND order:contested y',
      );
      if (moment === 'before') await takeOver(regions, 'order:');
      await ask(us.nodes[0], 'SET order:contested small');
      await reconcile(regions);
      regions.partition();
      await world.sleep(30 * second);
      const expectedReplies = new Map<string, unknown>([
        ['MGET order:plain order:appended order:replaced', [large, large, large]],
        ['HGET order:hash field', large],
        ['LRANGE order:list 0 -1', [large, large, large]],
        ['SMEMBERS order:set', [large.slice(0, 30_000)]],
        ['GET order:contested', 'small'],
      ]);
      for (const [command, expected] of expectedReplies)
        assert.ok(isDeepStrictEqual(await ask(us.nodes[1], command), expected), command);
      assert.match(JSON.stringify(await ask(us.nodes[1], 'APPEND order:appended y')), /VALUE_TOO_LARGE/);
    }));
}

test('a write of the former home is applied although the new home has rewritten the older value [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    const keys = ['order:early', 'order:late', 'order:new'];
    await ask(eu.nodes[0], 'INCR order:early', 'INCR order:late');
    await until(() => areInSync(regions));
    regions.partition();
    await ask(eu.nodes[0], 'INCR order:early');
    await takeOver(regions, 'order:');
    await ask(eu.nodes[0], 'INCR order:late', 'INCR order:new');
    await world.sleep(second);
    for (const key of keys) {
      const decide = () => ({ mutations: [], result: undefined });
      assert.equal(
        (await first(us).updateKeys({ key: bytes(key), decide, needsLatestTimestamp: true })).kind,
        'done',
      );
    }
    await reconcile(regions);
    for (const { nodes } of [us, eu])
      assert.deepEqual(await ask(nodes[1], `MGET ${keys.join(' ')}`), ['2', '2', '1']);
  }));

test('a node that has missed the failover does not let writes of the former home replace those of the new home [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, world } = regions;
    const ask = await linked(regions);
    const keys = Array.from({ length: 10 }, (_, at) => `order:${at}`);
    const usIds = us.nodes.map(({ id }) => id);
    const sides = [usIds.slice(0, 2), [...usIds.slice(2), ...eu.nodes.map(({ id }) => id)]] as const;
    eu.network.partition(...sides);
    await world.sleep(3 * second);
    await first(us).members.regions.moveKeys(new Map([['order:', 'us']]), { acceptLoss: true });
    await world.sleep(3 * second);
    const write = (node: SimNode | undefined, value: string): Promise<unknown> =>
      ask(node, `MSET ${keys.map((key) => `${key} ${value}`).join(' ')}`);
    assert.equal(await write(us.nodes[0], 'us'), 'OK');
    await world.sleep(second);
    assert.equal(await write(eu.nodes[0], 'eu'), 'OK');
    await world.sleep(second);
    eu.network.rejoin(...sides);
    // The node is back in contact with its region some time before it learns of the failover.
    while ((await write(eu.nodes[0], 'eu')) === 'OK') await world.sleep(20_000);
    await reconcile(regions);
    for (const { nodes } of [us, eu])
      assert.deepEqual(
        await ask(nodes[2], `MGET ${keys.join(' ')}`),
        keys.map(() => 'us'),
      );
  }));

test('keys move back to the former home only after its late writes have been reconciled [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, world } = regions;
    const ask = await linked(regions);
    regions.partition();
    await takeOver(regions, 'order:');
    assert.equal(await ask(us.nodes[0], 'SET order:1 us'), 'OK');
    // This prolongs the reconciliation, which waits until the clocks of the new home reach the write's timestamp.
    for (const { hardware } of eu.nodes) hardware.setOffset(15_000);
    await world.sleep(2 * second);
    assert.equal(await ask(eu.nodes[0], 'SET order:1 eu'), 'OK');
    regions.heal();
    const moveBack = (): Promise<unknown> =>
      first(us)
        .members.regions.moveKeys(new Map([['order:', 'eu']]))
        .catch(() => undefined);
    for (let attempt = 0; (await moveBack()) === undefined; attempt++) {
      assert.ok(attempt < 100, 'the move is accepted in the end');
      await world.sleep(second / 2);
    }
    await reconcile(regions);
    for (const { nodes } of [us, eu]) assert.equal(await ask(nodes[1], 'GET order:1'), 'us');
  }));

test('a function library that the new home has loaded survives a later one of the former home [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, world } = regions;
    const ask = await linked(regions);
    const load = (name: string): string =>
      `FUNCTION LOAD "#!lua name=${name}\\nredis.register_function('${name}', function() return 1 end)"`;
    regions.partition();
    await takeOver(regions, '');
    assert.equal(await ask(us.nodes[0], load('kept')), 'kept');
    await world.sleep(second);
    assert.equal(await ask(eu.nodes[0], load('dropped')), 'dropped');
    await reconcile(regions);
    for (const { nodes } of [us, eu]) assert.equal(await ask(nodes[1], 'FCALL kept 0'), 1);
  }));

test('a second failover keeps the writes to keys whose transactions had been replicated [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    await ask(eu.nodes[0], 'MULTI', 'INCR cart:a', 'INCR cart:b', 'EXEC');
    await until(() => areInSync(regions));
    await world.sleep(second);
    regions.partition();
    for (const prefix of ['order:', 'cart:']) await takeOver(regions, prefix);
    await ask(eu.nodes[0], 'INCR cart:a', 'MULTI', 'INCR cart:b', 'INCR cart:c', 'EXEC');
    await reconcile(regions);
    assert.deepEqual(await ask(us.nodes[0], 'MGET cart:a cart:b cart:c'), ['2', '1', null]);
  }));

test('the follower forwards nothing to a home node that is cut off from its own region [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, world } = regions;
    const ask = await linked(regions);
    const ids = eu.nodes.map(({ id }) => id);
    eu.network.partition(ids.slice(0, 1), ids.slice(1));
    await world.sleep(10 * second);
    for (let at = 0; at < 20; at++) assert.equal(await ask(us.nodes[at % 3], `INCR count:${at}`), 1);
  }));

test('EXPIRE on an active-active key succeeds at any age of the value, and loses to later writes in both regions [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    await first(eu).members.regions.moveKeys(new Map([['session:', 'any']]));
    await until(() => [...eu.nodes, ...us.nodes].every(({ api }) => api?.isActiveActive(bytes('session:1'))));
    const sessions = Array.from({ length: 60 }, async (_, at) => {
      const [key, later] = [`session:${at}`, at % 3 === 0 ? 'again' : null];
      await world.sleep(at * 37_000);
      await ask(eu.nodes[0], `SET ${key} in EX 600`);
      await world.sleep(at < 40 ? 50_000 : (at - 40) * 400_000);
      for (const ttl of [3_000, 3_600]) assert.equal(await ask(eu.nodes[at % 3], `EXPIRE ${key} ${ttl}`), 1);
      assert.ok(Number(await ask(eu.nodes[1], `TTL ${key}`)) > 3_000);
      await world.sleep(at % 4 === 1 ? 100_000 : 20_000);
      await ask((at % 2 === 0 ? eu : us).nodes[1], later === null ? `DEL ${key}` : `SET ${key} ${later}`);
      return { key, later };
    });
    const written = await Promise.all(sessions);
    await until(() => areInSync(regions));
    for (const { key, later } of written) assert.equal(await ask(eu.nodes[2], `GET ${key}`), later, key);
  }));

test('a failover right after a restart applies late writes to the values that were replicated before it [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    await world.sleep(10 * second);
    await ask(eu.nodes[0], 'RPUSH order:log replicated');
    await until(() => areInSync(regions));
    regions.partition();
    await ask(eu.nodes[0], 'RPUSH order:log late');
    await world.sleep(second);
    // The follower has minted no timestamp, so its clocks restart below that of the replicated value.
    us.cutPower('lose');
    assert.ok(await us.startAll(10 * second));
    await world.sleep(3 * second);
    await takeOver(regions, 'order:');
    await reconcile(regions);
    assert.deepEqual(await ask(us.nodes[0], 'LRANGE order:log 0 -1'), ['replicated', 'late']);
  }));

test('a write of the new home is kept although the clock of its node has not reached the time of the failover [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    us.nodes[2]?.hardware.setOffset(-200);
    regions.partition();
    const { members } = first(us);
    await until(() => members.regions.status()[0]?.up.length === 0);
    await members.regions.moveKeys(new Map([['order:', 'us']]), { acceptLoss: true });
    while ((await ask(us.nodes[2], 'SET order:1 us')) !== 'OK') await world.sleep(20_000);
    await world.sleep(second);
    assert.equal(await ask(eu.nodes[0], 'SET order:1 eu'), 'OK');
    await reconcile(regions);
    assert.equal(await ask(us.nodes[0], 'GET order:1'), 'us');
  }));

/** Each key has one replica, which only the other region can rebuild, and the tombstone floors advance within seconds. */
const singleReplicas = { quorum: { n: 1, r: 1, w: 1 }, timing: { floorMs: 1_000, floorLagMs: 3_000 } };
const orders = Array.from({ length: 12 }, (_, at) => `order:${at}`);

async function assertOrders({ eu, us, until }: TwoRegions, ask: Ask): Promise<void> {
  await until(() => [...eu.nodes, ...us.nodes].every(({ store }) => store?.status().lossReason === false));
  for (const { nodes } of [us, eu])
    assert.deepEqual(
      await ask(nodes[0], `MGET ${orders.join(' ')}`),
      orders.map(() => '1'),
    );
}

test('a replica of the former home that is rebuilt during the reconciliation gets the old keys of the prefix [slow]', () =>
  withTwoRegions(singleReplicas, async (regions) => {
    const { eu, world } = regions;
    const ask = await linked(regions);
    await ask(eu.nodes[0], ...orders.map((key) => `INCR ${key}`));
    await world.sleep(12 * second);
    regions.partition();
    await takeOver(regions, 'order:');
    eu.nodes[2]?.replaceDisk();
    assert.ok(await eu.startAll(10 * second));
    await reconcile(regions);
    await assertOrders(regions, ask);
  }));

test('during a reconciliation, a rebuilt replica gets the versions below the floor although the other local replica is down [slow]', () =>
  withTwoRegions({ ...singleReplicas, quorum: { n: 2, r: 1, w: 2 } }, async (regions) => {
    const { eu, until, world } = regions;
    const [survivor, down, rebuilt] = eu.nodes;
    assert.ok(survivor !== undefined && down !== undefined && rebuilt !== undefined);
    const ask = await linked(regions);
    const listStored = async ({ store }: SimNode): Promise<readonly string[]> => {
      const records = await Promise.all(
        orders.map(bytes).map(async (key) => await store?.get(key, murmur3.tokenOf(key))),
      );
      return orders.filter((_, at) => records[at] !== undefined);
    };
    await ask(survivor, ...orders.map((key) => `INCR ${key}`));
    await world.sleep(12 * second);
    const keys = await listStored(rebuilt);
    assert.notDeepEqual(await listStored(survivor), orders, 'some keys must come from the other region');
    regions.partition();
    await takeOver(regions, 'order:');
    kill(down);
    regions.heal();
    await until(() => survivor.api?.members.record.regions?.homes?.[0]?.isReconciling === true);
    rebuilt.replaceDisk();
    eu.start(rebuilt);
    await world.sleep(20 * second);
    assert.deepEqual(await listStored(rebuilt), keys);
  }));

test('a replica of the new home that is rebuilt after the reconciliation keeps the transactions that had been replicated [slow]', () =>
  withTwoRegions(singleReplicas, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    await ask(eu.nodes[0], 'MULTI', ...orders.map((key) => `INCR ${key}`), 'EXEC');
    await until(() => areInSync(regions));
    regions.partition();
    await takeOver(regions, 'order:');
    await reconcile(regions);
    await world.sleep(12 * second);
    us.nodes[2]?.replaceDisk();
    assert.ok(await us.startAll(10 * second));
    await until(() => areInSync(regions), 20);
    await assertOrders(regions, ask);
  }));

function isOpen({ nodes }: SimCluster, prefix: string): boolean {
  return nodes.every(({ api }) =>
    api?.members.record.regions?.homes?.some((entry) => entry.prefix === prefix && entry.state === 'open'),
  );
}

test('a planned move that the link interrupted does not hold up the failover of another prefix [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until } = regions;
    const ask = await linked(regions);
    await until(() => isReadyToMove(eu));
    await first(eu).members.regions.moveKeys(new Map([['cart:', 'us']]));
    await until(() => first(us).members.record.regions?.homes !== undefined);
    regions.partition();
    await takeOver(regions, 'order:');
    assert.equal(await ask(us.nodes[0], 'INCR order:1'), 1);
    assert.equal(isOpen(us, 'cart:'), false);
    await reconcile(regions);
    await until(() => isOpen(us, 'cart:'));
  }));

test('a region hands over one prefix while it has yet to fetch another, after a failover or a planned move [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    const move = (from: SimCluster, prefix: string, home: string): Promise<unknown> =>
      first(from).members.regions.moveKeys(new Map([[prefix, home]]));
    await until(() => isReadyToMove(eu));
    await move(eu, 'us-', 'us');
    await until(() => isOpen(eu, 'us-'));
    regions.partition();
    await takeOver(regions, 'order:');
    await move(us, 'us-session:', 'any');
    await ask(eu.nodes[0], 'INCR order:1', 'INCR cart:1');
    await reconcile(regions);
    await until(() => isOpen(eu, 'us-session:'));
    await world.sleep(5 * second);
    await move(eu, 'cart:', 'us');
    await until(() => first(us).members.record.regions?.homes?.[0]?.prefix === 'cart:');
    await move(us, 'us-profile:', 'any');
    await until(() => isOpen(eu, 'cart:') && isOpen(eu, 'us-profile:'));
    assert.deepEqual(await ask(us.nodes[0], 'MGET order:1 cart:1'), ['1', '1']);
  }));

test('a reconciliation waits for a late write that is unreadable, until it is read [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    await ask(eu.nodes[0], 'RPUSH order:log replicated');
    await until(() => areInSync(regions));
    regions.partition();
    await ask(eu.nodes[0], 'RPUSH order:log late');
    await takeOver(regions, 'order:');
    // This rewrites the older value under a higher ballot.
    await ask(us.nodes[0], 'LREM order:log 0 absent');
    const cancels = eu.nodes.map(({ disk }) =>
      disk.failNext({ operation: 'read', pathIncludes: 'log/', times: Infinity }),
    );
    for (const { store } of eu.nodes) await store?.scrub({ bytesPerSecond: 1e12 });
    regions.heal();
    const isReconciling = (): boolean => first(us).members.record.regions?.homes?.[0]?.isReconciling === true;
    await world.sleep(35 * second);
    assert.ok(isReconciling());
    for (const cancel of cancels) cancel();
    await reconcile(regions);
    assert.deepEqual(await ask(us.nodes[0], 'LRANGE order:log 0 -1'), ['replicated', 'late']);
  }));

test('a transaction is dropped whole although the new home last compared with a node that was cut off from it [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, world } = regions;
    const ask = await linked(regions);
    const ids = [...eu.nodes, ...us.nodes].map(({ id }) => id);
    const majority = ids.slice(1, 3);
    eu.network.partition(
      majority,
      ids.filter((id) => !majority.includes(id)),
    );
    await world.sleep(5 * second);
    await ask(eu.nodes[1], 'MULTI', 'INCR order:a', 'INCR order:b', 'EXEC');
    await world.sleep(15 * second);
    regions.partition();
    eu.network.rejoin(ids.slice(0, 1), majority);
    await takeOver(regions, 'order:');
    assert.equal(await ask(us.nodes[0], 'SET order:a us'), 'OK');
    await reconcile(regions);
    assert.deepEqual(await ask(us.nodes[0], 'MGET order:a order:b'), ['us', null]);
  }));

test('a hinted delete of the new home is kept although it was replayed over a rewritten expiry update', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    await ask(eu.nodes[0], 'INCR order:1');
    await until(() => areInSync(regions));
    regions.partition();
    await takeOver(regions, 'order:');
    await world.sleep(second);
    const key = bytes('order:1');
    const dot = { wallMs: first(us).wallNow(), counter: 0, actor: 'u1.hinted' };
    await world.sleep(second);
    assert.equal(await ask(us.nodes[0], 'EXPIRE order:1 3600'), 1);
    const decide = () => ({ mutation: { kind: 'keep' } as const, result: undefined });
    assert.equal((await first(us).update({ key, isRewrite: true, decide })).kind, 'done');
    const [holder, target] = us.nodes;
    assert.ok(holder !== undefined && target !== undefined);
    await holder.store?.putHint(target.id, encodeRecord({ key, dot, tombstone: true }, crc32, murmur3));
    await until(() => holder.store?.hints().length === 0);
    await ask(eu.nodes[0], 'INCR order:1');
    await reconcile(regions);
    assert.equal(await ask(us.nodes[0], 'GET order:1'), null);
  }));

test('a replica of the new home that is rebuilt before the floor has passed them keeps the replicated transactions [slow]', () =>
  withTwoRegions({ quorum: singleReplicas.quorum }, async (regions) => {
    const { eu, us, until } = regions;
    const ask = await linked(regions);
    await ask(eu.nodes[0], 'MULTI', ...orders.map((key) => `INCR ${key}`), 'EXEC');
    await until(() => areInSync(regions));
    regions.partition();
    await takeOver(regions, 'order:');
    await reconcile(regions);
    us.nodes[0]?.replaceDisk();
    assert.ok(await us.startAll(10 * second));
    await until(() => areInSync(regions), 20);
    await assertOrders(regions, ask);
  }));

test('the replication lag includes a write that the home region cannot read [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until, world } = regions;
    const ask = await linked(regions);
    regions.partition();
    await ask(eu.nodes[0], 'RPUSH order:log unreplicated');
    await world.sleep(10 * second);
    const cancels = eu.nodes.map(({ disk }) =>
      disk.failNext({ operation: 'read', pathIncludes: 'log/', times: Infinity }),
    );
    for (const { store } of eu.nodes) await store?.scrub({ bytesPerSecond: 1e12 });
    regions.heal();
    await world.sleep(10 * second);
    const lagMs = (): number => first(us).members.regions.status()[0]?.localLag?.ms ?? Infinity;
    assert.ok(lagMs() > 15_000);
    for (const cancel of cancels) cancel();
    await until(() => lagMs() < 5_000);
    assert.equal(await ask(us.nodes[0], 'LLEN order:log'), 1);
  }));
