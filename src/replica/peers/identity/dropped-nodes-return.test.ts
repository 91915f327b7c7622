/** Sweeps over edits of the nodes file: orderly ones keep no node apart. */

import { test } from 'node:test';
import { numbersTo, start } from '../../../../test/support/replica/older-data.ts';
import {
  list,
  appendItem,
  assertRejoined,
  churn,
  longSeconds,
  runWith,
  withFastFloors,
} from '../../../../test/support/replica/shrunk-cluster.ts';
import { bytes, kill, second } from '../../../../test/support/replica/sim-harness.ts';
import { seedSweep, sweep } from '../../../../test/support/sweeps.ts';

for (const { before, shrunk, after, isEmptied } of sweep(
  [false, true].flatMap((isEmptied) =>
    [
      { before: 3, shrunk: 1, after: 3 },
      { before: 5, shrunk: 3, after: 5 },
      { before: 6, shrunk: 4, after: 6 },
      { before: 4, shrunk: 3, after: 4 },
      { before: 2, shrunk: 1, after: 2 },
    ].map((sizes) => ({ ...sizes, isEmptied })),
  ),
  2,
)) {
  for (const seed of seedSweep(1)) {
    const disks = isEmptied ? 'empty' : 'their old';
    test(`${before} nodes in sync become ${shrunk}, and ${after} again with ${disks} disks, seed ${seed} [slow]`, () => {
      const quorum = before === 2 ? { n: 2, r: 1, w: 1 } : { n: 3, r: 2, w: 2 };
      return withFastFloors({ nodes: before, quorum, seed }, async (harness) => {
        const first = await churn(harness, 'a');
        if (isEmptied) for (const machine of harness.cluster.nodes.slice(shrunk)) machine.replaceDisk();
        await runWith(harness, shrunk, 30);
        const values = { ...first, ...(await churn(harness, 'b')) };
        await harness.node(1).delete({ key: bytes('plain1') });
        await harness.world.sleep(longSeconds * second);
        await runWith(harness, after, 30);
        await assertRejoined(harness, { ...values, plain1: 'missing' });
        await appendItem(harness, after, 'c');
        await runWith(harness, after);
        await assertRejoined(harness, { [list]: 'c' });
      });
    });
  }
}

test('the workers of one machine count as one dropped node [slow]', () =>
  withFastFloors({ nodes: 8, workers: 2 }, async (harness) => {
    const { cluster } = harness;
    const members = harness.node(1).members.record.members;
    await churn(harness, 'a');
    for (const number of [7, 8]) kill(harness.machine(number));
    await harness.world.sleep(3 * second);
    const values = await churn(harness, 'b');
    for (const size of [6, 8]) {
      cluster.cutPower('lose');
      cluster.changeMembers(members.slice(0, size));
      await start(harness, numbersTo(size), 30);
    }
    await assertRejoined(harness, values);
  }));

test('fewer than W dropped nodes rejoin although they have fallen behind, also one after the other [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    let values = {};
    for (const number of [5, 4]) {
      await churn(harness, `a${number}`);
      kill(harness.machine(number));
      values = await churn(harness, `b${number}`);
      await runWith(harness, number - 1, 40);
    }
    await runWith(harness, 5, 30);
    await assertRejoined(harness, values);
  }));
