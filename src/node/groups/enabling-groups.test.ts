/** Requests that wait at a node while it learns of groups find their keys there. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  apiOf,
  bytes,
  withSimCluster,
  second,
  readText,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import type { NodeId } from '../../core/config.ts';
import { GroupKeys } from '../../core/groups/group-keys.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import type { NodeApi } from '../node-api.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import { withPages } from '../pages/tree-pages.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

/** Sends a request as soon as a node takes requests, and repeats it until the node has executed it. */
async function askAtLast<Outcome extends { readonly kind: string }>(
  { cluster, machine, world }: SimHarness,
  ask: (node: NodeApi) => Promise<Outcome>,
  number = 3,
): Promise<Outcome> {
  for (let tries = 0; ; tries++) {
    assert.ok(tries < 5_000, 'it is not carried out');
    assert.ok(await cluster.waitUntil(() => machine(number).isServing, 10 * second, 1_000));
    const outcome = await new Promise<Outcome>((resolve) => {
      machine(number).scope?.enter(() => void ask(apiOf(machine(number))).then(resolve));
    });
    if (outcome.kind !== 'refused' && outcome.kind !== 'unavailable') return outcome;
    await world.sleep(1_000);
  }
}

/** One client of n3 reads the first key, and others write the rest, which all nodes have to show afterwards. */
async function findAtLast(harness: SimHarness, keys: readonly string[]): Promise<void> {
  const [first = '', ...others] = keys;
  const [read, together, page, ...written] = await Promise.all([
    askAtLast(harness, (api) => api.get({ key: bytes(first) })),
    askAtLast(harness, (api) => api.readSnapshot({ key: bytes(first) })),
    askAtLast(harness, (api) => api.scan({ from: { high: 0, low: 0 }, limit: 100 })),
    ...others.map((key) => askAtLast(harness, (api) => api.put({ key: bytes(key), value: bytes('new') }))),
  ]);
  assert.equal(readText(read), 'old');
  assert.ok(together.kind === 'read' && page.kind === 'page');
  const held = await withPages(together.pages, () => together.stored(bytes(first))?.value);
  assert.deepEqual(held?.result, bytes('old'));
  const live = page.entries.filter(
    ({ fingerprint }) => !readsAsDeleted(fingerprint, harness.node(3).wallNow()),
  );
  const listed = new Set(live.map(({ key }) => new TextDecoder().decode(key)));
  assert.deepEqual(listed, new Set(keys));
  assert.deepEqual(new Set(written.map(({ kind }) => kind)), new Set(['stored']));
  await harness.world.sleep(second);
  for (const at of [1, 2, 3]) {
    const found = await Promise.all(keys.map((key) => harness.node(at).get({ key: bytes(key) })));
    assert.deepEqual(found.map(readText), ['old', ...others.map(() => 'new')], `at n${at}`);
  }
}

test('a node with an emptied disk puts waiting writes into the groups of the cluster [slow]', () =>
  withSimCluster({ groups: ['{}'] }, async (harness) => {
    const { node, machine } = harness;
    const keys = Array.from({ length: 8 }, (_, at) => `{shop}${at}`);
    for (const key of keys) await node(1).put({ key: bytes(key), value: bytes('old') });
    machine(3).replaceDisk();
    void machine(3).start();
    await findAtLast(harness, keys);
  }));

for (const [what, stop, goOn] of [
  [
    'stood still',
    ({ machine }: SimHarness) => machine(3).scope?.pause(),
    ({ machine }: SimHarness) => machine(3).scope?.resume(),
  ],
  [
    'was down',
    ({ machine }: SimHarness) => machine(3).crash({ kind: 'killed', unsynced: 'lose' }),
    ({ machine }: SimHarness) => void machine(3).start(),
  ],
] as const) {
  test(`a node that ${what} as a group was configured finds its keys there`, () =>
    withSimCluster({ groups: ['{}'] }, async (harness) => {
      const { node, world } = harness;
      const keys = Array.from({ length: 8 }, (_, at) => `a:${at}`);
      for (const key of keys) await node(1).put({ key: bytes(key), value: bytes('before') });
      stop(harness);
      await world.sleep(3 * second);
      await node(1).members.set({ groups: ['{}', 'a:'] });
      for (const key of keys) await node(1).put({ key: bytes(key), value: bytes('old') });
      const asking = findAtLast(harness, keys);
      await world.sleep(second / 10);
      goOn(harness);
      await asking;
    }));
}

test('the last write of a client wins, even if the group of the key was enabled in between', () =>
  withSimCluster({ groups: ['{}'] }, async ({ node, world }) => {
    const client = { isDisconnected: false };
    const outcomes: Promise<WriteOutcome>[] = [];
    // From then on the key is under consensus.
    const mutation = { kind: 'put', value: bytes('0') } as const;
    await node(1).update({ key: bytes('a:2'), decide: () => ({ mutation, result: undefined }) });
    const naming = node(1).members.set({ groups: ['{}', 'a:'] });
    for (let number = 1; number <= 100; number++) {
      const request = { key: bytes('a:1'), value: bytes(String(number)), client };
      outcomes.push(...[1, 2].map((at) => node(at).put({ ...request, key: bytes(`a:${at}`) })));
      await world.sleep(1_000);
    }
    await naming;
    const kinds = (await Promise.all(outcomes)).map(({ kind }) => kind);
    const shown = await Promise.all(['a:1', 'a:2'].map((key) => node(3).get({ key: bytes(key) })));
    assert.deepEqual([new Set(kinds), shown.map(readText)], [new Set(['stored']), ['100', '100']]);
  }));

test('a write that must first migrate its key does not overwrite a later write of another client', () =>
  withSimCluster({ groups: ['{}'] }, async ({ node, world }) => {
    const key = bytes('a:1');
    await node(1).put({ key, value: bytes('old') });
    await node(1).members.set({ groups: ['{}', 'a:'] });
    // A write with an expiry migrates its key first. A write without one need not.
    const first = node(1).put({
      key,
      value: bytes('first'),
      expiresAtMs: 2 ** 44,
      client: { isDisconnected: false },
    });
    await world.sleep(100);
    const later = node(1).put({ key, value: bytes('later'), client: { isDisconnected: false } });
    assert.deepEqual([(await first).kind, (await later).kind], ['stored', 'stored']);
    assert.equal(readText(await node(3).get({ key })), 'later');
  }));

test('a plain write that goes through consensus is not lost while other nodes look for its key in the group [slow]', () =>
  withSimCluster({ groups: ['{}'] }, async ({ node, world, slowDown, cluster }) => {
    const keys = Array.from({ length: 40 }, (_, at) => bytes(`a:${at}`));
    const mutation = { kind: 'put', value: bytes('old') } as const;
    for (const key of keys) await node(1).update({ key, decide: () => ({ mutation, result: undefined }) });
    slowDown(1, 150);
    const naming = node(2).members.set({ groups: ['{}', 'a:'] });
    const asking = keys.map(async (key, at) => {
      await world.sleep(at * 10_000);
      const writing = node(1).put({ key, value: bytes('new') });
      await cluster.waitUntil(() => node(3).groupOf(key) !== undefined, second);
      await node(3).get({ key });
      return (await writing).kind;
    });
    assert.deepEqual(new Set(await Promise.all(asking)), new Set(['stored']));
    await naming;
    const found = await Promise.all(keys.map((key) => node(2).get({ key })));
    assert.deepEqual(new Set(found.map(readText)), new Set(['new']));
  }));

test('a new cluster whose nodes all start has nothing outside of its groups', () =>
  withSimCluster({ groups: ['{}'], foundingLevel: undefined }, ({ node }) => {
    const { version, settings } = node(1).members.record;
    assert.deepEqual([version, settings], [2, { groups: ['{}'], wholeGroups: ['{}'] }]);
    return Promise.resolve();
  }));

test('a transaction commits nothing if it catches the refusal of a group that is not enabled yet', async (t) => {
  const configure = t.mock.method(GroupKeys.prototype, 'configure');
  const node = await startTestNode(t, { groups: ['{}'] });
  // A node that really waits for the founding could not run the round.
  const [{ this: keys } = assert.fail()] = configure.mock.calls;
  (keys as GroupKeys).configure(['{}'], [], true);
  const key = bytes('plain');
  const outcome = await node.updateKeys({
    key,
    decide: (getValue) => {
      assert.throws(() => getValue(bytes('{m}1')), { code: 'NOT_READY' });
      return { mutations: [{ key, mutation: { kind: 'put', value: bytes('half') } }], result: undefined };
    },
  });
  assert.equal((await node.local.get(key))?.version, undefined);
  assert.equal(outcome.kind === 'refused' && outcome.code, 'NOT_READY');
});

test('keys of groups are unavailable until a new cluster is founded', async (t) => {
  const node = await startTestNode(t, { members: ['n1', 'n2', 'n3'], groups: ['{}'] });
  const key = bytes('{m}1');
  const outcomes = [
    await node.updateKeys({ key, decide: () => ({ mutations: [], result: undefined }) }),
    await node.readSnapshot({ key }),
    await node.delete({ key }),
    await node.get({ key }),
  ];
  for (const outcome of outcomes) assert.equal('code' in outcome && outcome.code, 'NOT_READY');
  assert.equal(node.storage().logEntries, 0, "no Paxos round began on the group's record");
});

// About one seed in six lets a write overtake another, if writes are not queued.
for (let seed = 1; seed <= 30; seed++)
  test(`the last of many writes and deletes wins while keys are migrated into their group (seed ${seed}) [slow]`, () =>
    withSimCluster({ groups: ['{}'], seed }, async ({ node, world }) => {
      const key = bytes('a:1');
      const outcomes: Promise<WriteOutcome>[] = [];
      const naming = node(1).members.set({ groups: ['{}', 'a:'] });
      for (let [number, left] = [1, 60]; left > 0; number++) {
        if (node(1).groupOf(key) !== undefined) left--;
        const isDelete = number % 3 === 0 && left > 0;
        outcomes.push(isDelete ? node(1).delete({ key }) : node(1).put({ key, value: bytes(`${left}`) }));
        if (world.random.below(6) === 0) await world.sleep(world.random.below(2_500));
      }
      await Promise.all([naming, ...outcomes]);
      assert.equal(readText(await node(3).get({ key })), '0');
    }));

test('a write from before the group that arrives late does not undo a delete', () =>
  withSimCluster({ groups: ['{}'] }, async ({ node, machine, world, cluster }) => {
    const key = bytes('a:1');
    const [n1, n2, n3] = [1, 2, 3].map((number) => machine(number).id) as [NodeId, NodeId, NodeId];
    cluster.network.partition([n1], [n2, n3]);
    await world.sleep(8 * second);
    await node(1).put({ key, value: bytes('late') });
    await node(2).members.set({ groups: ['{}', 'a:'] });
    await node(2).put({ key, value: bytes('new') });
    await node(2).delete({ key });
    cluster.network.heal();
    await world.sleep(20 * second);
    assert.equal((await node(3).get({ key })).kind, 'missing');
  }));
