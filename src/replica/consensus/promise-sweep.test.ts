/** Abandoned promises are cleared without blocking other work. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { id, until } from '../../../test/support/replica/membership-helpers.ts';
import { keyOf, withSimCluster } from '../../../test/support/replica/sim-harness.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';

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
