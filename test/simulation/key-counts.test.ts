/** `DBSIZE` under faults, compared with a model of seeded random writes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimRandom } from '../../src/sim/kernel/sim-random.ts';
import { createUsers } from '../support/access/known-users.ts';
import { join, until } from '../support/node/membership-helpers.ts';
import { areInSync, bytes, kill, second, someValue } from '../support/node/sim-harness.ts';
import { named, withCountStage, type CountStage } from '../support/redis/count-stage.ts';
import { seedSweep } from '../support/sweeps.ts';

const groups = ['{}', 'bull:'];
const keyForms = [
  '#',
  'a:#',
  'a:b:#',
  'a/#',
  '#:',
  'b#:x',
  '{#}',
  '{1}:#',
  'a:{#}',
  'bull:#',
  'bull:{2}#',
  '@#',
  '@db1#/a',
];
const readPrefixLists = [
  [''],
  ['a:', '@db1/'],
  ['a:b:', 'a/', '1'],
  ['@', 'bull:1', '{1}'],
  ['@db2/a:', 'b1'],
];

/** The stored keys that are live, once the brief ones have expired. */
type Model = Set<string>;

async function writeRandomly(stage: CountStage, model: Model, random: SimRandom): Promise<void> {
  const node = stage.harness.node(1);
  const drawKey = (): string =>
    random.pick(['', '', '@db1/', '@db2/']) + random.pick(keyForms).replace('#', String(random.below(40)));
  const writes = [...new Set(named(150, drawKey))].map(async (name) => {
    const kind = random.pick(['delete', 'brief', 'lasting', 'lasting'] as const);
    const expiresAtMs = kind === 'brief' ? Math.round(node.wallNow()) + 500 : 0;
    const key = bytes(name);
    const send = () =>
      kind === 'delete' ? node.delete({ key }) : node.put({ key, value: someValue, expiresAtMs });
    while ((await send()).kind !== 'stored') await stage.harness.world.sleep(second / 10);
    if (kind === 'lasting') model.add(name);
    else model.delete(name);
  });
  await Promise.all(writes);
  await stage.harness.world.sleep(second);
}

async function assertCounts(
  stage: CountStage,
  model: Model,
  number: number,
  read: readonly string[],
): Promise<void> {
  const client = stage.connect(number);
  client.session.server.access.users = createUsers({ default: { read } });
  for (const database of [0, 1, 2]) {
    const expected = [...model].filter(
      (key) =>
        Number(/^@db(\d|1[0-5])\//.exec(key)?.[1] ?? 0) === database &&
        read.some((prefix) => key.startsWith(prefix)),
    );
    await client.call(`SELECT ${database}`);
    assert.equal(
      await client.call('DBSIZE'),
      expected.length,
      `database ${database}, n${number}, ${read.join()}`,
    );
  }
}

for (const seed of seedSweep(4)) {
  const random = new SimRandom(seed);
  const options = {
    seed,
    ...random.pick([{ nodes: 5 }, { nodes: 6, workers: 2 }]),
    partitions: 8,
    partitioner: random.pick(['murmur3', 'redis-slots'] as const),
    groups: random.pick([groups, groups, ['bull:'], ['{}', '']]),
  };

  test(`counts match a model beside replicas that are down, behind, rebuilt or moving: seed ${seed} [slow]`, () =>
    withCountStage({ ...options, hintedHandoff: false }, async (stage) => {
      const { harness } = stage;
      const model: Model = new Set();
      const writeAndCount = async (numbers: readonly number[]): Promise<void> => {
        await writeRandomly(stage, model, random);
        for (const read of readPrefixLists) await assertCounts(stage, model, random.pick(numbers), read);
      };
      await writeAndCount([1, 2, 3, 4, 5]);
      await stage.without(3, () => writeAndCount([1, 2, 4, 5]));
      await writeAndCount([3]);
      await until(harness, () => areInSync(harness), 300);
      await stage.without(4, () => Promise.resolve(harness.machine(4).replaceDisk()));
      await writeAndCount([1, 4]);
      await join(harness, options.nodes + 1);
      const { members } = harness.node(1);
      await members.apply({ version: members.plan().version, acceptLoss: false });
      do await assertCounts(stage, model, random.between(1, options.nodes + 1), ['']);
      while (members.record.next !== undefined);
      await writeAndCount([options.nodes + 1]);
    }));

  test(`a count misses no acknowledged write beside transactions and a slow or dead replica: seed ${seed} [slow]`, () =>
    withCountStage({ ...options, groups: ['{}'] }, async (stage) => {
      const { world, machine, slowDown } = stage.harness;
      const constant = named(400, (n) => `a:${n}`);
      await stage.write(constant);
      let [sentCount, acknowledgedCount, isDone] = [0, 0, false];
      const repeat = async (action: () => Promise<unknown>): Promise<void> => {
        for (; !isDone; await world.sleep(random.below(10_000))) await action();
      };
      const insert = async (): Promise<void> => {
        const key = random.pick(['b:#', '{1}#', '{#}']).replace('#', String(sentCount++)) + 'x';
        if ((await stage.call(1, `SET ${key} 1`)) === 'OK') acknowledgedCount++;
      };
      const overwrite = () => stage.call(2, `MSET ${random.pick(constant)} 1 ${random.pick(constant)} 1`);
      const writers = [insert, insert, insert, overwrite].map(repeat);
      for (let round = 0; round < 30; round++) {
        if (round === 10) slowDown(5, 30);
        if (round === 20) kill(machine(5));
        const countMin = constant.length + acknowledgedCount;
        const count = await stage.call(random.between(1, 4), 'DBSIZE');
        const countMax = constant.length + sentCount;
        assert.ok(
          Number(count) >= countMin && Number(count) <= countMax,
          `${countMin}, ${String(count)}, ${countMax}`,
        );
      }
      isDone = true;
      await Promise.all(writers);
    }));
}
