import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  bytes,
  kill,
  readText,
  second,
  someValue,
  withSimCluster,
} from '../../../test/support/node/sim-harness.ts';

const decide = () => ({ mutation: { kind: 'put', value: someValue }, result: 0 }) as const;

for (const name of ['updated', '{group}key']) {
  const request = { key: bytes(name), client: undefined };
  const write = { ...request, value: bytes('new'), w: 3 };

  test(`w = 3 waits for the third replica of ${name}, and delays no other update`, () =>
    withSimCluster({ groups: ['{}'] }, async (harness) => {
      const node = harness.node(1);
      await node.update({ ...request, decide });
      harness.slowDown(3, 200);
      const waitMs = harness.timeMs(async () => {
        const outcome = await node.put(write);
        assert.deepEqual(outcome.kind === 'stored' && [outcome.acknowledged, outcome.required], [3, 3]);
      });
      assert.ok((await harness.timeMs(() => node.update({ ...request, decide }))) < 50);
      assert.ok((await waitMs) >= 200);
      assert.ok((await harness.timeMs(() => node.put({ ...write, w: 2 }))) < 50);
      assert.equal((await node.put({ ...write, timeoutMs: 100 })).kind, 'unknown');
    }));

  test(`with a replica of ${name} down, w = 3 ends as unknown although fallbacks are up [slow]`, () =>
    withSimCluster({ nodes: 5, groups: ['{}'] }, async (harness) => {
      await harness.node(1).update({ ...request, decide });
      const { owners } = harness.node(1).placementOf(request.key);
      kill(harness.nodes.findLast(({ id }) => owners.includes(id)));
      await harness.world.sleep(3 * second);
      const outcome = await harness.node(1).put(write);
      assert.deepEqual(outcome.kind === 'unknown' && [outcome.acknowledged, outcome.required], [2, 3]);
      assert.equal(readText(await harness.node(2).get(request)), 'new');
      assert.equal((await harness.node(1).delete({ ...request, w: 3 })).kind, 'unknown');
    }));

  test(`when w = 3 is acknowledged for ${name}, the slowest disk has it, even after a power cut [slow]`, () =>
    withSimCluster({ groups: ['{}'] }, async (harness) => {
      await harness.node(1).update({ ...request, decide });
      await harness.world.sleep(second);
      harness.slowDown(3, 200);
      assert.equal((await harness.node(1).put(write)).kind, 'stored');
      const { partition } = harness.node(1).placementOf(request.key);
      const expected = structuredClone(harness.machine(1).store?.partitionHash(partition));
      for (const machine of harness.nodes) kill(machine);
      await harness.world.sleep(second);
      await harness.cluster.startAll(10 * second, [harness.machine(3)]);
      assert.deepEqual(structuredClone(harness.machine(3).store?.partitionHash(partition)), expected);
    }));

  test(`w = 3 succeeds while all nodes write ${name} [slow]`, () =>
    withSimCluster({ groups: ['{}'] }, async (harness) => {
      await harness.node(1).update({ ...request, decide });
      // Until n3 has the update, it would try a plain write first.
      await harness.world.sleep(second);
      harness.slowDown(3, 40);
      const writeOften = async (number: number): Promise<void> => {
        for (let count = 0; count < 3; count++)
          assert.equal((await harness.node(number).put(write)).kind, 'stored');
      };
      // A write that more than eight others overtake may end as unknown whatever its w (rule P4), so the nodes regularly wait for n3.
      for (let burst = 0; burst < 4; burst++) await Promise.all([1, 2, 3].map(writeOften));
    }));
}
