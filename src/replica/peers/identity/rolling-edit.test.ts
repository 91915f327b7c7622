/** An edit of the nodes file that reaches the nodes one by one, and is undone, keeps them apart only if a merge could lose a write. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { id, until } from '../../../../test/support/replica/membership-helpers.ts';
import { numbersTo, put, start } from '../../../../test/support/replica/older-data.ts';
import {
  append,
  assertRejoined,
  listApart,
  longSeconds,
  manyKeys,
  rollOut,
  storedText,
  withFastFloors,
} from '../../../../test/support/replica/shrunk-cluster.ts';
import { bytes, kill, second, type SimHarness } from '../../../../test/support/replica/sim-harness.ts';
import { seedSweep } from '../../../../test/support/sweeps.ts';

const lists = manyKeys.slice(0, 40);

/** Appends an item to each of `lists`, and resolves to the keys for which that was acknowledged. */
async function appendToAll(harness: SimHarness, through: number, item: string): Promise<string[]> {
  const results = await Promise.all(lists.map((key) => append(harness, through, { key, item })));
  return lists.filter((_, index) => results[index]);
}

/** Drops n5 from the nodes files of n1 and n2, and updates keys on the other side. Returns the values of those keys. */
async function startRollingEdit(harness: SimHarness): Promise<Record<string, string>> {
  await appendToAll(harness, 3, 'a');
  await harness.world.sleep(2 * second);
  await rollOut(harness, [1, 2], 4);
  const updatedKeys = await appendToAll(harness, 3, 'b');
  assert.ok(updatedKeys.length > 0);
  await harness.world.sleep(4 * second);
  return Object.fromEntries(updatedKeys.map((key) => [key, 'ab']));
}

for (const seed of seedSweep(3)) {
  test(`an undone edit keeps no node apart that meets the edited nodes only after the dropped node is back, seed ${seed} [slow]`, () =>
    withFastFloors({ nodes: 5, timing: {}, seed }, async (harness) => {
      const { network } = harness.cluster;
      const values = await startRollingEdit(harness);
      network.partition([1, 2].map(id), [id(3)]);
      await rollOut(harness, [1, 2], 5);
      await until(harness, () =>
        harness
          .node(1)
          .peers()
          .some((peer) => peer.id === id(5) && peer.up),
      );
      await harness.world.sleep(5 * second);
      network.heal();
      await assertRejoined(harness, values);
    }));

  for (const isN3Down of [false, true]) {
    test(`an undone edit keeps no node apart${isN3Down ? ', although a member is down meanwhile' : ''}, seed ${seed} [slow]`, () =>
      withFastFloors({ nodes: 5, timing: {}, seed }, async (harness) => {
        const values = await startRollingEdit(harness);
        if (isN3Down) kill(harness.machine(3));
        await rollOut(harness, [1, 2], 5);
        await harness.world.sleep(5 * second);
        await start(harness, numbersTo(5));
        await assertRejoined(harness, values);
      }));
  }
}

for (const when of ['before the edit', 'before a second edit']) {
  test(`a member that was last heard ${when} counts as down, since it may have made updates [slow]`, () =>
    withFastFloors({ nodes: 5, timing: {} }, async (harness) => {
      const { network } = harness.cluster;
      const key = manyKeys.find(
        (each) => harness.node(4).placementOf(bytes(each)).owners.toSorted().join() === 'n1,n4,n5',
      );
      assert.ok(key !== undefined);
      network.partition([1, 2, 3].map(id), [4, 5].map(id));
      await rollOut(harness, [1, 2, 3], 3);
      await harness.world.sleep(5 * second);
      await put(harness, 3, { other: 'plain' });
      await harness.machine(3).stop();
      assert.ok(await append(harness, 4, { key, item: 'dropped' }));
      if (when === 'before a second edit') {
        await rollOut(harness, [1, 2], 5);
        network.rejoin([1, 2].map(id), [4, 5].map(id));
        await harness.world.sleep(8 * second);
        network.partition([1, 2].map(id), [4, 5].map(id));
        await rollOut(harness, [1, 2, 3], 3);
        await harness.world.sleep(longSeconds * second);
        await harness.machine(3).stop();
      }
      assert.ok(await append(harness, 1, { key, item: 'remaining' }));
      await rollOut(harness, [3], 5);
      network.rejoin([id(3)], [4, 5].map(id));
      await harness.world.sleep(8 * second);
      await rollOut(harness, [1, 2], 5);
      network.heal();
      await harness.world.sleep(8 * second);
      assert.match(await storedText(harness, 1), /remaining/);
      assert.deepEqual(listApart(harness), [4, 5]);
    }));
}
