/** Writes that the former home region stores only as hints while their keys fail over. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimulatedRedis } from '../../../test/support/redis/simulated-redis.ts';
import { bytes, readText } from '../../../test/support/node/sim-harness.ts';
import { areInSync, first, withTwoRegions, second } from '../../../test/support/sim/two-regions.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { SimNode } from '../../sim/sim-node.ts';

for (const moment of ['before', 'after']) {
  test(`a write hinted ${moment} the failover wins over a rewrite in the new home, and loses to a change [slow]`, () =>
    withTwoRegions({ quorumMode: 'sloppy', nodes: 5 }, async (regions) => {
      const { eu, us, world, until } = regions;
      await regions.join();
      const redis = new SimulatedRedis(world);
      const ask = async (node: SimNode | undefined, command: string): Promise<unknown> =>
        await ((node && redis.connect(node)) ?? assert.fail('the node serves')).call(command);
      const keys = Array.from({ length: 60 }, (_, at) => `order:${at}`);
      const euValue = (at: number): string | null => (at % 4 === 0 ? null : 'eu');
      const usValue = (at: number): string | null => (at % 2 === 0 ? 'us' : null);
      const isChangedInUs = (at: number): boolean => at % 3 === 0;
      const write = (node: SimNode | undefined, key: string, value: string | null): Promise<unknown> =>
        ask(node, value === null ? `DEL ${key}` : `SET ${key} ${value}`);
      const writeInEu = async (): Promise<void> => {
        for (const [at, key] of keys.entries()) {
          const value = euValue(at);
          const request = { key: bytes(key) };
          const written =
            value === null ? first(eu).delete(request) : first(eu).put({ ...request, value: bytes(value) });
          assert.equal((await written).kind, 'stored');
        }
      };
      const homeOf = ({ api }: SimNode) => api?.members.record.regions?.homes?.[0];
      const hintCount = (): number => eu.nodes.flatMap(({ store }) => store?.hints() ?? []).length;
      for (const key of keys) await write(eu.nodes[0], key, 'old');
      await until(() => areInSync(regions));

      regions.partition();
      const ids = eu.nodes.map(({ id }) => id);
      eu.network.partition(ids.slice(0, 2), ids.slice(2));
      await world.sleep(10 * second);
      if (moment === 'before') await writeInEu();
      await first(us).members.regions.moveKeys(new Map([['order:', 'us']]), { acceptLoss: true });
      await until(() => us.nodes.every((node) => homeOf(node)?.state === 'open'));
      await world.sleep(second);
      if (moment === 'after') await writeInEu();
      await world.sleep(second);
      const decide = () => ({ mutations: [], result: undefined });
      for (const [at, key] of keys.entries()) {
        if (isChangedInUs(at)) await write(us.nodes[0], key, usValue(at));
        else await first(us).updateKeys({ key: bytes(key), decide, needsLatestTimestamp: true });
      }

      regions.heal();
      await world.sleep(12 * second);
      // The nodes with the hints learn of the failover, but still cannot reach most of the hints' targets.
      eu.network.rejoin(ids.slice(0, 2), ids.slice(4));
      await until(() => us.nodes.every((node) => homeOf(node)?.isReconciling !== true));
      await world.sleep(3 * second);
      assert.ok(hintCount() > 0, 'the reconciliation does not wait for hints');

      regions.partition();
      eu.network.rejoin(ids.slice(0, 2), ids.slice(2));
      await world.sleep(10 * second);
      regions.heal();
      await until(() => hintCount() === 0 && areInSync(regions));
      const expected = keys.map((_, at) => (isChangedInUs(at) ? usValue(at) : euValue(at)));
      for (const { nodes } of [us, eu])
        assert.deepEqual(await ask(nodes[0], `MGET ${keys.join(' ')}`), expected);
    }));
}

for (const [change, home, isTargetReplica] of [
  ['becomes active-active', 'any', true],
  ['moves to another region, and its target is no longer a replica', 'us', false],
] as const) {
  test(`a hinted write wins over a rewrite, although its key ${change} [slow]`, () =>
    withTwoRegions({ quorumMode: 'sloppy', nodes: 5 }, async (regions) => {
      const { eu, us, world, until } = regions;
      await regions.join();
      const key = bytes('session:1');
      const node = first(eu);
      assert.equal((await node.put({ key, value: bytes('old') })).kind, 'stored');
      await world.sleep(second);
      const dot = { wallMs: node.wallNow(), counter: 0, actor: 'e1.hinted' };
      await world.sleep(second);
      const decide = () => ({ mutations: [], result: undefined });
      assert.equal((await node.updateKeys({ key, decide, isRewrite: true })).kind, 'done');
      await node.members.regions.moveKeys(new Map([['session:', home]]));
      await until(() =>
        [...eu.nodes, ...us.nodes].every(
          ({ api }) => api?.members.record.regions?.homes?.[0]?.state === 'open',
        ),
      );
      // The hint appears only now, as on a node whose zone was cut off during the move.
      const { owners: replicaIds, fallbacks } = node.placementOf(key);
      const store = eu.nodes.find(({ id }) => id === fallbacks[0])?.store ?? assert.fail();
      const target = (isTargetReplica ? replicaIds[0] : fallbacks[1]) ?? assert.fail();
      await store.putHint(target, encodeRecord({ key, dot, value: bytes('new') }, crc32, murmur3));
      await until(() => store.hints().length === 0 && areInSync(regions));
      for (const region of [eu, us]) assert.equal(readText(await first(region).get({ key })), 'new');
    }));
}
