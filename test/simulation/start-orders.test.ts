/** No order or timing in which members start lets those with empty disks erase data. `SEEDS=200` runs more races. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { id, until } from '../support/replica/membership-helpers.ts';
import {
  grownToThree,
  grownToFive,
  pasts,
  numbersTo,
  withOlderData,
  start,
  increment,
  isMerged,
  isApart,
  asInProduction,
  assertMerged,
  keepOlderSide,
} from '../support/replica/older-data.ts';
import { second, withSimCluster, type SimHarness } from '../support/replica/sim-harness.ts';
import { seedSweep, sweep } from '../support/sweeps.ts';

function permutations(numbers: readonly number[]): number[][] {
  if (numbers.length === 0) return [[]];
  return numbers.flatMap((first) =>
    permutations(numbers.filter((other) => other !== first)).map((rest) => [first, ...rest]),
  );
}

for (const past of sweep([grownToThree, grownToFive])) {
  test(`${past.name}: no order of starting erases a counter`, async () => {
    for (const order of sweep(permutations(numbersTo(past.size)))) {
      await withOlderData(past, async (harness) => {
        let counted: number | undefined;
        for (const number of order.slice(0, -1)) {
          await start(harness, [number], 3);
          counted = await increment(harness, number);
        }
        await start(harness, order.slice(-1), 0);
        assert.equal(counted, order.at(-1) === 1 ? 1 : undefined, order.join());
        await (counted === 1 ? until(harness, () => isApart(harness)) : assertMerged(harness));
      });
    }
  });
}

test('founders decide alike, although updates, power cuts and partitions race with the decision', async () => {
  for (const seed of seedSweep(Number(process.env['SEEDS'] ?? 32))) {
    const past = pasts[seed % pasts.length] ?? grownToThree;
    await withOlderData(past, (harness) => raceDecision(harness, past.size), seed).catch((cause: unknown) => {
      throw new Error(`seed ${seed}: ${past.name}`, { cause });
    });
  }
});

async function raceDecision(harness: SimHarness, size: number): Promise<void> {
  const { world, cluster } = harness;
  const random = world.random.fork('race');
  const pick = (): number => 1 + random.below(size);
  const acknowledged: number[] = [];
  await start(harness, numbersTo(size).slice(1));
  const firstUpdateStep = random.below(20);
  for (let step = 0; step < 60; step++) {
    for (const machine of cluster.nodes) cluster.start(machine);
    if (step >= firstUpdateStep)
      void increment(harness, pick()).then((count) => count && acknowledged.push(count));
    if (random.below(8) === 0)
      harness.machine(pick()).armCrash(1 + random.below(30), { kind: 'powerLost', unsynced: 'lose' });
    if (random.below(20) === 0) cluster.network.partition([id(1)], [id(2 + random.below(size - 1))]);
    await world.sleep(random.below(150_000));
  }
  cluster.network.heal();
  for (const machine of cluster.nodes) machine.disarmCrash();
  await start(harness, numbersTo(size));
  await until(harness, () => isMerged(harness) || isApart(harness));
  await world.sleep(second);
  const isOneCluster = isMerged(harness);
  const last = (await increment(harness, 2)) ?? 0;
  assert.equal(new Set(acknowledged).size, acknowledged.length);
  assert.ok(last > Math.max(0, ...acknowledged));
  for (const count of [...acknowledged, last]) assert.equal(count > 7000, isOneCluster);
  if (!isOneCluster) await keepOlderSide(harness);
}

test('the last of 13 founders counts as one, although the list of founders is full [slow]', async () => {
  for (const seed of seedSweep(4)) {
    await withSimCluster(
      { ...asInProduction, nodes: 14, started: 12, seed, partitions: 32 },
      async (harness) => {
        await start(harness, [14], 8);
        assert.equal(harness.node(14).antiEntropy().authorityGap, undefined, `seed ${seed}`);
      },
    );
  }
});
