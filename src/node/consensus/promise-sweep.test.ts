/** Abandoned promises are cleared without blocking other work. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { id, until } from '../../../test/support/node/membership-helpers.ts';
import { keyOf, kill, withSimCluster } from '../../../test/support/node/sim-harness.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { AtomicUpdates } from '../updates/atomic-updates.ts';

test('the promises of large records are all cleared, but only a few at a time', (context) => {
  const settle = context.mock.method(AtomicUpdates.prototype, 'settle');
  const wrapStore = (store: Store): Store => withOverrides(store, { recordBytes: () => 4 * 2 ** 20 });
  return withSimCluster({ wrapStore }, async (harness) => {
    const { node, nodes, world, slowDown } = harness;
    const keys = Array.from({ length: 60 }, (_, index) => keyOf(index))
      .filter((key) => node(1).placementOf(key).owners[0] === id(1))
      .slice(0, 5);
    const dot = { wallMs: node(1).wallNow(), counter: 0, actor: 'n9.gone' };
    const store = nodes[0]?.store ?? assert.fail();
    await store.prepare(keys.map((key) => encodeRecord({ key, dot }, crc32, murmur3)));
    slowDown(1, 100);
    await until(harness, () => settle.mock.callCount() > 0);
    assert.equal(settle.mock.callCount(), 2);
    await until(harness, () => settle.mock.callCount() === 5);
    await world.sleep(2_000_000);
    assert.deepEqual(await store.storedPromises(5), []);
  });
});

test('the promises that an overload leaves behind are cleared together, also if only the last replica has them [slow]', () =>
  withSimCluster({}, async ({ node, nodes, world }) => {
    const dot = { wallMs: node(1).wallNow(), counter: 0, actor: 'n9.gone' };
    const store = nodes[0].store ?? assert.fail();
    const keys = Array.from({ length: 8 * replicaLimits.promisesPerBatch }, (_, index) => keyOf(index));
    await store.prepare(keys.map((key) => encodeRecord({ key, dot }, crc32, murmur3)));
    await world.sleep(3_000_000);
    assert.equal(node(1).counters()['agreement.claims-abandoned'], undefined);
    await world.sleep(15_000_000);
    assert.deepEqual(await store.storedPromises(1), []);
  }));

test('the promises of keys that a node does not store are deleted, however many others lack a quorum [slow]', () =>
  withSimCluster({ nodes: 5 }, async ({ node, nodes, world }) => {
    const dot = { wallMs: node(1).wallNow(), counter: 0, actor: 'n9.gone' };
    const store = nodes[0].store ?? assert.fail();
    const keys = Array.from({ length: 4 * replicaLimits.promisesPerBatch }, (_, index) => keyOf(index));
    const ownKeys = keys.filter((key) => node(1).placementOf(key).owners.includes(id(1)));
    assert.ok(ownKeys.length > replicaLimits.promisesPerBatch && ownKeys.length < keys.length);
    for (const peer of nodes.slice(1)) kill(peer);
    await store.prepare(keys.map((key) => encodeRecord({ key, dot }, crc32, murmur3)));
    await world.sleep(10_000_000);
    assert.equal((await store.storedPromises(keys.length)).length, ownKeys.length);
  }));

test('the cluster record changes immediately, even while a replica fails to clear a promise', () => {
  let isRefusing = false;
  const wrapStore = (store: Store): Store =>
    withOverrides(store, {
      prepare: async (prepares) =>
        isRefusing
          ? prepares.map(() => new StoreError('OVERLOADED', 'not now'))
          : await store.prepare(prepares),
    });
  return withSimCluster({ wrapStore }, async (harness) => {
    const { node, nodes } = harness;
    const key = keyOf(1);
    const owner = [1, 2, 3].find((number) => node(1).placementOf(key).owners[0] === id(number)) ?? 0;
    const dot = { wallMs: node(1).wallNow(), counter: 0, actor: 'n9.gone' };
    const prepare = encodeRecord({ key, dot }, crc32, murmur3);
    for (const { store } of nodes) await store?.prepare([prepare]);
    isRefusing = true;
    await until(harness, () => node(owner).counters()['agreement.claims-abandoned'] === 1);
    const { members } = node(owner);
    const tookMs = await harness.timeMs(() => members.wish(new Map([[id(2), { weight: 2 }]])));
    assert.ok(tookMs < 500, `${tookMs} ms`);
  });
});
