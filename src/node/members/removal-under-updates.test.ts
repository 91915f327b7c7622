/** Removing dead nodes while clients keep updating the keys that have lost their Paxos quorum. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { id, until } from '../../../test/support/node/membership-helpers.ts';
import { keyOf, kill, second, someValue, withSimCluster } from '../../../test/support/node/sim-harness.ts';
import { replicaLimits } from '../base/replica-limits.ts';

const keys = Array.from({ length: 16 }, (_, index) => keyOf(index));
const decision = { mutation: { kind: 'put', value: someValue }, result: 0 } as const;

for (const { nodes, n, dead } of [
  { nodes: 3, n: 2, dead: [3] },
  { nodes: 5, n: 3, dead: [4, 5] },
]) {
  test(`updates without a quorum do not block the removal of ${dead.length} of ${nodes} nodes (N=${n}) [slow]`, () =>
    withSimCluster({ nodes, quorum: { n, r: 2, w: 2 } }, async ({ node, machine, world }) => {
      const updateAll = async (): Promise<boolean> => {
        const outcomes = await Promise.all(
          keys.map((key) => node(1).update({ key, decide: () => decision })),
        );
        return outcomes.every(({ kind }) => kind === 'done');
      };
      assert.ok(await updateAll());
      await world.sleep(second);
      for (const number of dead) kill(machine(number));
      await world.sleep(5 * second);
      assert.equal(await updateAll(), false);
      const { members } = node(1);
      await members.wish(new Map(dead.map((number) => [id(number), { go: 'remove' }])));
      await members.apply({ version: members.plan().version, acceptLoss: dead.length > 1 });
      for (let step = 0; step < 200 && members.record.next !== undefined; step++) {
        await updateAll();
        await world.sleep(step * 1_000);
      }
      assert.equal(members.record.members.length, nodes - dead.length);
      assert.ok(await updateAll());
    }));
}

test('after a second death during a removal, a cancellation clears the way for removing both nodes [slow]', () =>
  withSimCluster({ nodes: 5 }, async (harness) => {
    const { node, machine, world } = harness;
    const { members } = node(1);
    const manyKeys = Array.from({ length: 6 * replicaLimits.promisesPerBatch }, (_, index) => keyOf(index));
    const updateAll = (): Promise<unknown> =>
      Promise.all(manyKeys.map((key) => node(1).update({ key, decide: () => decision })));
    const remove = async (...numbers: readonly number[]): Promise<void> => {
      await members.wish(new Map(numbers.map((number) => [id(number), { go: 'remove' }])));
      await members.apply({ version: members.plan().version, acceptLoss: true });
    };
    await updateAll();
    await world.sleep(second);
    kill(machine(5));
    await world.sleep(5 * second);
    await remove(5);
    harness.slowDown(4, 20_000);
    await updateAll();
    kill(machine(4));
    await world.sleep(5 * second);
    await members.cancel();
    await world.sleep(10 * second);
    await remove(4, 5);
    await until(harness, () => members.record.members.length === 3);
    const reads = await Promise.all(manyKeys.map((key) => node(2).get({ key })));
    assert.ok(reads.every(({ kind }) => kind === 'found'));
  }));
