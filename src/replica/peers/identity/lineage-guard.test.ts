/** Nodes with empty disks that start before a member with data erase none of it, and lose none of their own writes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { id, join, until } from '../../../../test/support/replica/membership-helpers.ts';
import {
  bytes,
  kill,
  readText,
  second,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from '../../../../test/support/replica/sim-harness.ts';
import { seedSweep, sweep } from '../../../../test/support/sweeps.ts';
import { ClusterFile } from '../../../storage/node-files/cluster-file.ts';

const asInProduction = { foundingLevel: undefined } as const;
const single = { nodes: 1, quorum: { n: 1, r: 1, w: 1 } } as const;
const groups = ['jobs:'];

interface Past {
  readonly name: string;
  /** The former cluster. Only n1 keeps its disk. */
  readonly former: SimHarnessOptions;
  readonly size: number;
  /** True if n1's disk is as a restore or an earlier release leaves it. */
  readonly lacksLineage?: boolean;
}

const grownToThree: Past = { name: 'one node becomes three', former: { ...single, groups }, size: 3 };
const grownToFive: Past = { name: 'one node becomes five', former: { ...single, groups }, size: 5 };
const pasts: readonly Past[] = [
  grownToThree,
  grownToFive,
  { name: 'a node without a cluster id becomes five', former: { ...single, upgrade: 'manual' }, size: 5 },
  { name: 'a node without anti-entropy becomes three', former: { ...single, antiEntropy: false }, size: 3 },
  { name: 'two disks are replaced', former: { groups }, size: 3 },
  { name: 'two disks without a cluster id are replaced', former: { upgrade: 'manual' }, size: 3 },
  {
    name: 'two disks without id and lineage are replaced',
    former: { upgrade: 'manual' },
    size: 3,
    lacksLineage: true,
  },
  { name: 'one of two founders loses its disk', former: { started: 2 }, size: 3 },
];

const numbersTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

/** Runs `body` on stopped nodes, of which n1 has `invoice` at 7000 and `jobs:1`, and the others have empty disks. */
function withOlderData(past: Past, body: (harness: SimHarness) => Promise<void>, seed = 1): Promise<void> {
  return withSimCluster({ ...asInProduction, ...past.former, seed }, async (harness) => {
    await put(harness, 1, { invoice: '7000', 'jobs:1': 'old' });
    await harness.world.sleep(second);
    await harness.machine(1).stop();
    if (past.lacksLineage === true) await dropLineage(harness, 1);
    for (const machine of harness.cluster.nodes.slice(1)) machine.replaceDisk();
    editNodesFile(harness, past.size);
    await body(harness);
  });
}

function editNodesFile({ cluster }: SimHarness, size: number): void {
  const members = numbersTo(size).map((number) => ({ id: id(number), weight: 1, zone: '' }));
  cluster.changeMembers(members, { quorum: { n: 3, r: 2, w: 2 } });
}

async function dropLineage(harness: SimHarness, number: number): Promise<void> {
  // A simulated disk works only while its process runs.
  await start(harness, [number]);
  const file = await ClusterFile.open(harness.machine(number).disk.session());
  await file.update((state) => ({ ...state, lineage: undefined }));
  kill(harness.machine(number));
}

async function start(harness: SimHarness, numbers: readonly number[], seconds = 4): Promise<void> {
  for (const number of numbers) harness.cluster.start(harness.machine(number));
  await harness.world.sleep(seconds * second);
}

async function put(harness: SimHarness, through: number, values: Record<string, string>): Promise<void> {
  for (const [key, value] of Object.entries(values))
    assert.equal((await harness.node(through).put({ key: bytes(key), value: bytes(value) })).kind, 'stored');
}

async function read(harness: SimHarness, through: number, key: string): Promise<string | undefined> {
  return readText(await harness.node(through).get({ key: bytes(key) }));
}

/** Increments `invoice`. Resolves to the new value if that was acknowledged. */
async function increment(harness: SimHarness, through: number): Promise<number | undefined> {
  const outcome = await harness.machine(through).api?.update({
    key: bytes('invoice'),
    decide: (current) => {
      const result = Number(new TextDecoder().decode(current?.value)) + 1;
      return { mutation: { kind: 'put', value: bytes(String(result)) }, result };
    },
  });
  return outcome !== undefined && 'result' in outcome ? outcome.result : undefined;
}

function isMerged({ cluster }: SimHarness): boolean {
  return (
    cluster.isConnected && cluster.nodes.every(({ api }) => api?.antiEntropy().authorityGap === undefined)
  );
}

/** True if every node reports the other side as diverged, and is connected to its own side. */
function isApart({ cluster }: SimHarness): boolean {
  return cluster.nodes.every(({ api }) =>
    api?.peers().every((peer) => {
      if (api.id === id(1)) return peer.divergence === 'newer';
      return peer.id === id(1) ? peer.divergence === 'older' : peer.up;
    }),
  );
}

async function assertMerged(harness: SimHarness, values: Record<string, string> = {}): Promise<void> {
  await until(harness, () => isMerged(harness));
  for (const [key, value] of Object.entries({ invoice: '7000', 'jobs:1': 'old', ...values }))
    assert.equal(await read(harness, 3, key), value, key);
}

/** Follows the runbook: the founders start again on empty disks. */
async function keepOlderSide(harness: SimHarness): Promise<void> {
  for (const machine of harness.cluster.nodes.slice(1)) machine.replaceDisk();
  await harness.cluster.startAll(10 * second);
  await assertMerged(harness);
}

for (const past of sweep(pasts, 2)) {
  const founders = numbersTo(past.size).slice(1);

  test(`${past.name}: founders with only plain writes fetch the older data`, () =>
    withOlderData(past, async (harness) => {
      await start(harness, founders);
      await put(harness, 2, { session: 'new' });
      assert.equal(await read(harness, 2, 'jobs:1'), 'missing');
      await start(harness, [1]);
      await assertMerged(harness, { session: 'new' });
      assert.equal(await increment(harness, 2), 7001);
    }));

  test(`${past.name}: founders with an atomic update stay apart, also after a power cut`, () =>
    withOlderData(past, async (harness) => {
      await start(harness, founders);
      assert.equal(await increment(harness, 2), 1);
      await start(harness, [1]);
      await until(harness, () => isApart(harness));
      harness.cluster.cutPower('lose');
      await start(harness, numbersTo(past.size));
      await until(harness, () => isApart(harness));
      assert.equal(await increment(harness, 3), 2);
      await keepOlderSide(harness);
    }));
}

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

test('one write to a key group keeps the sides apart, and an emptied older node joins the founders', () =>
  withOlderData(grownToThree, async (harness) => {
    await start(harness, [2, 3]);
    await put(harness, 2, { 'jobs:2': 'new' });
    await start(harness, [1]);
    await until(harness, () => isApart(harness));
    harness.machine(1).replaceDisk();
    await start(harness, [1]);
    await assertMerged(harness, { invoice: 'missing', 'jobs:1': 'missing', 'jobs:2': 'new' });
  }));

test('founders that have yielded wait for the older data, even across a power cut', () =>
  withOlderData(grownToFive, async (harness) => {
    await start(harness, [2, 3, 4, 5]);
    await start(harness, [1], 0);
    await until(harness, () => harness.world.coverage.read('log lineage.joined') > 0);
    harness.cluster.cutPower('lose');
    await start(harness, [2, 3, 4, 5], 10);
    assert.equal(await increment(harness, 2), undefined);
    assert.notEqual(await read(harness, 2, 'invoice'), 'missing');
    await start(harness, [1]);
    await assertMerged(harness);
  }));

/** Lets n1 run on alone, with its former nodes file, while the founders are down. */
async function continueAlone(harness: SimHarness, work: () => Promise<unknown>): Promise<void> {
  harness.cluster.cutPower('lose');
  harness.cluster.changeMembers([{ id: id(1), weight: 1, zone: '' }], { quorum: single.quorum });
  await start(harness, [1]);
  await work();
  await harness.machine(1).stop();
  editNodesFile(harness, 3);
  await start(harness, [1, 2, 3]);
}

test('founders stay apart if the older side has a tombstone floor above their plain writes', () =>
  withOlderData(
    { ...grownToThree, former: { ...single, timing: { floorMs: 300, floorLagMs: 3_040 } } },
    async (harness) => {
      await start(harness, [2, 3]);
      await put(harness, 2, { session: 'new' });
      await continueAlone(harness, () => harness.world.sleep(10 * second));
      await until(harness, () => isApart(harness));
    },
  ));

test('founders stay apart if a key group of the older side could hide their plain writes', () =>
  withOlderData({ ...grownToThree, former: single }, async (harness) => {
    await start(harness, [2, 3]);
    await put(harness, 2, { 'jobs:2': 'new' });
    await continueAlone(harness, () => harness.node(1).members.set({ groups }));
    await until(harness, () => isApart(harness));
  }));

test('the settings of founders do not replace those of the older side', () =>
  withOlderData(grownToThree, async (harness) => {
    await start(harness, [2, 3]);
    await harness.node(2).members.set({ groups: [...groups, 'other:'] });
    await start(harness, [1]);
    await assertMerged(harness);
    assert.deepEqual(harness.node(2).members.settings.groups, groups);
  }));

for (const nodes of sweep([3, 5])) {
  test(`the late founder of ${nodes} joins after an atomic update, also through a founder that it has never met`, () =>
    withSimCluster({ ...asInProduction, nodes, started: nodes - 1 }, async (harness) => {
      assert.equal(await increment(harness, 1), 1);
      kill(harness.machine(1));
      await start(harness, [nodes]);
      harness.cluster.cutPower('lose');
      await start(harness, [1, nodes]);
      assert.ok(harness.node(1).peers().at(-1)?.up);
      await start(harness, numbersTo(nodes));
      await until(harness, () => isMerged(harness));
      assert.equal(await increment(harness, nodes), 2);
    }));
}

test('before the last founder starts, a node can join, and a founder can be restored or lose its disk', () =>
  withSimCluster({ ...asInProduction, nodes: 5, started: 4 }, async (harness) => {
    assert.equal(await increment(harness, 1), 1);
    await join(harness, 6);
    await dropLineage(harness, 2);
    harness.machine(3).replaceDisk();
    await start(harness, [2, 3]);
    await start(harness, [5]);
    await until(harness, () => isMerged(harness));
    assert.equal(await increment(harness, 6), 2);
  }));
