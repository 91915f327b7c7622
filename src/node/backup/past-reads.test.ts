/** What `restore --as-of` reads from a simulated cluster is exact, or it is refused. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { followingItsFile } from '../../../test/support/node/founding-helpers.ts';
import { apply, id, join, until } from '../../../test/support/node/membership-helpers.ts';
import {
  bytes,
  kill,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { writeUnlessNewer } from '../../http/kv/write-unless-newer.ts';
import { listRecords } from '../../sim/sim-backup.ts';
import { readPast } from '../../sim/sim-recovery.ts';
import type { NodeApi } from '../node-api.ts';

const names = Array.from({ length: 12 }, (_, index) => `key ${index}`);
const decoder = new TextDecoder();
const millisecond = second / 1_000;

/** The cluster's time, with no write within the clocks' skew of it. */
async function mark({ world, cluster }: SimHarness): Promise<number> {
  await world.sleep(2 * second);
  const timeMs = Math.floor(cluster.nodes.find(({ isServing }) => isServing)?.api?.timestampNow() ?? 0);
  await world.sleep(2 * second);
  return timeMs;
}

async function setAll(harness: SimHarness, value: string | undefined): Promise<number> {
  for (const key of names.map(bytes)) {
    const node = harness.node(1);
    const outcome = await (value === undefined
      ? node.delete({ key })
      : node.put({ key, value: bytes(value) }));
    assert.equal(outcome.kind, 'stored');
  }
  return await mark(harness);
}

/** The values of the keys, in the order of their names; undefined after a refusal. */
function readValues(harness: SimHarness, asOfMs: number, keys = names): Promise<string | undefined> {
  return readPast(harness, { asOfMs }, async (backup) => {
    const records = (await listRecords(backup)).filter(({ tombstone }) => !tombstone);
    return keys
      .map((name) => decoder.decode(records.find((each) => each.hasKey(bytes(name)))?.version.value))
      .join('');
  });
}

const all = (value: string): string => value.repeat(names.length);

function setTogether(
  node: NodeApi,
  value: string,
  [first = '', ...others]: readonly string[],
): Promise<unknown> {
  const mutation = { kind: 'put', value: bytes(value) } as const;
  const mutations = [first, ...others].map((name) => ({ key: bytes(name), mutation }));
  return node.updateKeys({
    key: bytes(first),
    keys: others.map(bytes),
    decide: () => ({ mutations, result: 0 }),
  });
}

async function rebuild(harness: SimHarness, number: number): Promise<void> {
  const machine = harness.machine(number);
  kill(machine);
  machine.replaceDisk();
  harness.cluster.start(machine);
  await until(harness, () => machine.api?.storage().historyStartMs !== undefined);
}

for (const options of [{ nodes: 3 }, { nodes: 5 }, { nodes: 6, workers: 2 }]) {
  test(`overwritten and deleted keys are read with a node down and a fast clock, on ${JSON.stringify(options)}`, () =>
    withSimCluster({ ...options, clockOffsetMs: (node) => (node === 'n2' ? 300 : 0) }, async (harness) => {
      const times = [await mark(harness), await setAll(harness, 'a'), await setAll(harness, 'b')];
      times.push(await setAll(harness, undefined));
      if (options.nodes === 3) await until(harness, () => harness.node(1).storage().keys === 0, 600);
      times.push(await setAll(harness, 'c'));
      kill(harness.machine(3));
      const values = [];
      for (const timeMs of times) values.push(await readValues(harness, timeMs));
      assert.deepEqual(values, ['', all('a'), all('b'), '', all('c')]);
    }));
}

test('a rebuilt node does not count for earlier times, so that a write on only two nodes is never missed', () =>
  withSimCluster({}, async (harness) => {
    kill(harness.machine(3));
    const earlyMs = await setAll(harness, 'a');
    await setAll(harness, 'b');
    await harness.cluster.startAll(10 * second);
    await rebuild(harness, 2);
    assert.equal(await readValues(harness, earlyMs), all('a'));
    const laterMs = await mark(harness);
    kill(harness.machine(1));
    assert.equal(await readValues(harness, earlyMs), undefined);
    assert.equal(await readValues(harness, laterMs), all('b'));
  }));

test('a node on an old disk starts its history again', () =>
  withSimCluster({}, async (harness) => {
    await setAll(harness, 'a');
    const snapshot = harness.machine(2).snapshotDisk();
    const missedMs = await setAll(harness, 'b');
    kill(harness.machine(2));
    harness.machine(2).rollBackDisk(snapshot);
    await harness.cluster.startAll(10 * second);
    await until(harness, () => (harness.machine(2).api?.storage().historyStartMs ?? 0) > missedMs);
  }));

test('the time before a join can be read, although the former owners have dropped their copies', () =>
  withSimCluster({ partitions: 16 }, async (harness) => {
    const earlyMs = await setAll(harness, 'a');
    await join(harness, 4);
    const joinedMs = await setAll(harness, 'b');
    await apply(harness);
    await until(harness, () => harness.node(1).storage().keys < names.length);
    const deletedMs = await setAll(harness, undefined);
    assert.ok((harness.node(4).storage().historyStartMs ?? 0) > joinedMs);
    assert.equal(await readValues(harness, earlyMs), all('a'));
    assert.equal(await readValues(harness, joinedMs), all('b'));
    assert.equal(await readValues(harness, deletedMs), '');
  }));

for (const nodes of [3, 5]) {
  test(`the time before the removal of one of ${nodes} nodes is refused`, () =>
    withSimCluster({ nodes, partitions: 16 }, async (harness) => {
      const earlyMs = await setAll(harness, 'a');
      kill(harness.machine(nodes));
      await harness.world.sleep(5 * second);
      await harness.node(1).members.wish(new Map([[id(nodes), { go: 'remove' }]]));
      await apply(harness);
      const laterMs = await setAll(harness, 'b');
      await setAll(harness, 'c');
      assert.equal(await readValues(harness, earlyMs), undefined);
      assert.equal(await readValues(harness, laterMs), all('b'));
    }));
}

for (const [name, options] of Object.entries({
  'at the level of the last release': followingItsFile,
  'with a retention of 0': { historyMs: 0 },
})) {
  test(`nodes keep no history ${name}`, () =>
    withSimCluster(options, async (harness) => {
      assert.equal(await readValues(harness, await setAll(harness, 'a')), undefined);
      assert.equal(harness.machine(1).disk.readNow('history.json'), undefined);
    }));
}

test('a write that only hints had at the time is read, although a later write overtook its delivery', () =>
  withSimCluster({ nodes: 5, quorumMode: 'sloppy', antiEntropy: false }, async (harness) => {
    const { cluster, world, node } = harness;
    const key = bytes('hinted');
    const { owners } = node(1).placementOf(key);
    const [fallback, owner] = [false, true].map((isOwner) =>
      cluster.nodes.find((each) => owners.includes(each.id) === isOwner),
    );
    const replicas = cluster.nodes.filter((each) => owners.includes(each.id));
    await mark(harness);
    for (const replica of replicas) kill(replica);
    await world.sleep(5 * second);
    assert.equal((await fallback?.api?.put({ key, value: bytes('a') }))?.kind, 'stored');
    const hintedMs = await mark(harness);
    for (const other of cluster.nodes)
      if (!replicas.includes(other)) for (const each of owners) cluster.network.block(other.id, each);
    for (const replica of replicas) cluster.start(replica);
    await world.sleep(5 * second);
    assert.equal((await owner?.api?.put({ key, value: bytes('b') }))?.kind, 'stored');
    cluster.network.heal();
    for (const name of names) await fallback?.api?.put({ key: bytes(name), value: bytes('later') });
    await until(harness, () => cluster.nodes.every(({ store }) => store?.hints().length === 0));
    assert.equal(await readValues(harness, hintedMs, ['hinted']), 'a');
  }));

test('a direct commit that only a silent peer had is omitted, and hides no earlier life of the key that it created', () =>
  withSimCluster({}, async (harness) => {
    const { cluster, machine, node, world } = harness;
    await mark(harness);
    await setTogether(node(1), 'earlier', ['new']);
    const earlierMs = await mark(harness);
    await node(1).delete({ key: bytes('new') });
    await until(harness, () => cluster.nodes.every(({ store }) => store?.status().keys === 0), 600);
    while (node(1).counters()['commit-path.direct'] === undefined) {
      await setTogether(node(1), 'a', ['x', 'y']);
      await world.sleep(100 * millisecond);
    }
    cluster.network.block(id(1), id(3));
    cluster.network.block(id(2), id(1));
    void setTogether(node(1), 'T', ['x', 'y', 'new']);
    await world.sleep(20 * millisecond);
    assert.equal(decoder.decode((await node(2).local.get(bytes('new')))?.version.value), 'T');
    for (const number of [1, 2]) kill(machine(number));
    cluster.network.heal();
    const inDoubtMs = await mark(harness);
    await cluster.startAll(10 * second, [machine(1)]);
    await until(harness, () => node(1).counters()['direct.recoveries'] === 1);
    await cluster.startAll(10 * second);
    assert.equal(await readValues(harness, inDoubtMs, ['x', 'y', 'new']), 'aa');
    assert.equal(await readValues(harness, earlierMs, ['new']), 'earlier');
  }));

for (const nodes of [3, 5]) {
  test(`every millisecond shows the transactions of shared rounds whole, on ${nodes} nodes`, () =>
    withSimCluster({ nodes }, async (harness) => {
      const { node, world } = harness;
      await setTogether(node(1), '0', ['a', 'b', 'c']);
      await mark(harness);
      await setTogether(node(1), '0', ['a', 'b', 'c']);
      await world.sleep(100 * millisecond);
      const firstMs = Math.floor(node(1).timestampNow()) - 1;
      for (const value of '1234')
        await Promise.all([setTogether(node(1), value, ['a', 'b']), setTogether(node(1), value, ['b', 'c'])]);
      const lastMs = node(1).timestampNow();
      assert.equal((node(1).counters()['commit-path.direct'] ?? 0) > 0, nodes === 3);
      assert.ok((node(1).counters()['steps.shared'] ?? 0) > 0);
      await world.sleep(10 * second);
      const states = new Set<string | undefined>();
      for (let timeMs = firstMs; timeMs <= lastMs; timeMs++)
        states.add(await readValues(harness, timeMs, ['a', 'b', 'c']));
      assert.deepEqual([...states], ['000', '111', '222', '333', '444']);
    }));
}

test('a time just before an import is refused, since the import is dated earlier', () =>
  withSimCluster({}, async (harness) => {
    const { node, world } = harness;
    await mark(harness);
    const earlyMs = await mark(harness);
    await world.sleep(10 * second);
    const closeMs = await mark(harness);
    const write = {
      key: bytes('imported'),
      value: bytes('i'),
      contentType: '',
      expiresAtMs: 0,
      client: undefined,
    };
    await writeUnlessNewer(node(1), write, {
      originalVersion: { wallMs: 5, counter: 0, actor: 'a.b' },
      isDelete: false,
    });
    await world.sleep(10 * second);
    assert.equal(await readValues(harness, earlyMs, ['imported']), '');
    assert.equal(await readValues(harness, closeMs, ['imported']), undefined);
    assert.equal(await readValues(harness, await mark(harness), ['imported']), 'i');
  }));
