import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  bytes,
  keyOf,
  kill,
  withSimCluster,
  second,
  readText,
  someValue,
  type SimHarnessOptions,
} from '../../../test/support/node/sim-harness.ts';
import { sleep } from '../../ports/clock.ts';
import { isLedgerKey } from '../../core/transactions/ledger.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { NodeApi } from '../node-api.ts';
import type { MultiKeyUpdateRequest } from '../requests/api/update-request.ts';

type Write = (node: NodeApi, key: Uint8Array) => Promise<{ readonly kind: string }>;

const put: Write = (node, key) => node.put({ key, value: someValue });
const update: Write = (node, key) =>
  node.update({
    key,
    decide: () => ({ mutation: { kind: 'put', value: someValue }, result: undefined }),
    client: undefined,
  });
const writeCases: readonly (readonly [string, SimHarnessOptions, Write])[] = [
  ['plain writes', {}, put],
  ['sloppy writes', { quorumMode: 'sloppy' }, put],
  ['atomic updates', {}, update],
  ['writes to workers', { nodes: 6, workers: 2 }, put],
];

for (const [name, options, write] of writeCases)
  test(`copies that end at different times during the pause have no gap in a client's ${name}`, () =>
    withSimCluster({ nodes: 5, ...options }, async ({ cluster, node, world }) => {
      const keys = Array.from({ length: 60 }, (_, index) => keyOf(index));
      const writing = (async () => {
        for (const key of keys) assert.match((await write(node(1), key)).kind, /stored|done/);
      })();
      await world.sleep(second / 50);
      const nodes = cluster.nodes.map((_, index) => node(index + 1));
      const resumes = await Promise.all(nodes.map((each) => each.operator.pauseWrites(500)));
      const isCopied = keys.map(() => false);
      for (const [position, { local }] of nodes.entries()) {
        if (position === nodes.length - 1) await world.sleep(second / 4);
        const records = await Promise.all(keys.map(async (key) => await local.get(key)));
        for (const [index, record] of records.entries()) isCopied[index] ||= record !== undefined;
      }
      assert.ok(resumes.every((resume) => resume()));
      const firstMissing = isCopied.indexOf(false);
      assert.ok(firstMissing > 0);
      assert.equal(isCopied.lastIndexOf(true), firstMissing - 1);
      await writing;
    }));

test('a write that is paused beyond its timeout is not blamed on a clock', () =>
  withSimCluster({}, async ({ node, world }) => {
    await Promise.all([1, 2, 3].map((number) => node(number).operator.pauseWrites(9_000)));
    assert.equal((await put(node(1), keyOf(0))).kind, 'unknown');
    await world.sleep(8 * second);
    for (const number of [1, 2, 3]) {
      assert.equal(node(number).counters()['clock.lagging'], undefined);
      assert.notEqual(await node(number).local.get(keyOf(0)), undefined);
    }
  }));

test('a pause is confirmed only once no commit is in flight, since a node of 0.12.0 would resolve its intents', () => {
  let inFlightCount = 0;
  const wrapStore: SimHarnessOptions['wrapStore'] = (store, clock) =>
    withOverrides(store, {
      mergeRun: async (run, path) => {
        if (!run.records.some(isLedgerKey)) return await store.mergeRun(run, path);
        inFlightCount++;
        await sleep(clock, 100);
        return await store.mergeRun(run, path).finally(() => inFlightCount--);
      },
    });
  return withSimCluster({ wrapStore }, async ({ node, world }) => {
    const keys = [keyOf(0), keyOf(1)] as const;
    const mutations = keys.map((key) => ({ key, mutation: { kind: 'put', value: someValue } as const }));
    const decide = () => ({ mutations, result: undefined });
    const committing = node(1).updateKeys({ key: keys[0], keys, decide, client: undefined });
    await world.sleep(second / 15);
    assert.notEqual(inFlightCount, 0);
    await Promise.all([1, 2, 3].map((number) => node(number).operator.pauseWrites(500)));
    assert.equal(inFlightCount, 0);
    assert.equal((await committing).kind, 'done');
  });
});

for (const quorum of [
  { n: 3, r: 2, w: 2 },
  { n: 1, r: 1, w: 1 },
])
  test(`while all nodes pause their writes no transaction commits, and none is lost (N = ${quorum.n})`, () =>
    withSimCluster({ quorum }, async ({ node, world }) => {
      const keys = [bytes('a'), bytes('b')] as const;
      const request = (text: string): MultiKeyUpdateRequest<undefined> => ({
        key: keys[0],
        keys,
        decide: () => ({
          mutations: keys.map((key) => ({ key, mutation: { kind: 'put', value: bytes(text) } })),
          result: undefined,
        }),
        client: undefined,
      });
      assert.equal((await node(1).updateKeys(request('1'))).kind, 'done');
      const pause = (msMax: number): Promise<readonly (() => boolean)[]> =>
        Promise.all([1, 2, 3].map((number) => node(number).operator.pauseWrites(msMax)));
      const releases = await pause(500);
      // A replica of the ledger, which updates it on the fast path.
      const [owner = ''] = node(1).placementOf(keys[0]).owners;
      const changing = node(Number(owner.slice(1))).updateKeys(request('2'));
      await world.sleep(second / 10);
      const held = await Promise.all(keys.map((key) => node(3).get({ key })));
      assert.deepEqual(held.map(readText), ['1', '1']);
      assert.deepEqual(
        releases.map((release) => release()),
        [true, true, true],
      );
      assert.equal((await changing).kind, 'done');
      assert.equal(readText(await node(3).get({ key: keys[1] })), '2');
      // The backup command may have crashed.
      const [late] = await pause(100);
      await world.sleep(second / 5);
      assert.equal((await node(2).updateKeys(request('3'))).kind, 'done');
      assert.equal(late?.(), false);
    }));

test('a delivered hint stays until the pause ends, since the copy of its target may lack the write', () =>
  withSimCluster({}, async ({ cluster, machine, node, world }) => {
    kill(machine(3));
    await node(1).put({ key: bytes('a'), value: bytes('1') });
    await world.sleep(second);
    const release = await node(1).operator.pauseWrites(20_000);
    await cluster.startAll(10 * second);
    await world.sleep(5 * second);
    assert.equal(machine(1).store?.hints().length, 1);
    assert.ok(release());
    await world.sleep(second);
    assert.equal(machine(1).store?.hints().length, 0);
  }));
