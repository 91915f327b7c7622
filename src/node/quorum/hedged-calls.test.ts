/** Scans, listings, contended updates and page transfers beside a frozen or slow replica, on a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedRedis } from '../../../test/support/redis/simulated-redis.ts';
import {
  bytes,
  keyOf,
  kill,
  second,
  someValue,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { BTree, noPages } from '../../core/btree/btree.ts';
import { allTokens } from '../../core/ring/token.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeApi } from '../node-api.ts';
import { withPages } from '../pages/tree-pages.ts';
import type { ScanOutcome, ScanPosition } from '../requests/api/request-outcomes.ts';

const sicknesses = {
  frozen: (harness: SimHarness, number: number): void => harness.machine(number).scope?.pause(),
  slow: (harness: SimHarness, number: number): void => harness.slowDown(number, 900),
};
const unrepaired = { hintedHandoff: false, antiEntropy: false };
const numbered = (count: number, from = 0): Uint8Array[] =>
  Array.from({ length: count }, (_, at) => keyOf(from + at));
const toNames = (keys: readonly Uint8Array[]): string[] =>
  keys.map((key) => new TextDecoder().decode(key)).toSorted();

async function write(node: NodeApi, keys: readonly Uint8Array[]): Promise<void> {
  for (const { kind } of await Promise.all(keys.map((key) => node.put({ key, value: someValue }))))
    assert.equal(kind, 'stored');
}

/** Runs `action` while a node is down, so that the node misses its writes. */
async function without(
  { cluster, machine, world }: SimHarness,
  number: number,
  action: () => Promise<unknown>,
): Promise<void> {
  await world.sleep(second / 10);
  kill(machine(number));
  await world.sleep(2 * second);
  await action();
  assert.ok(await cluster.startAll(10 * second, [machine(number)]));
  await world.sleep(2 * second);
}

/** Lists the live keys, and fails if a page takes longer than `pageMsMax`. */
async function listKeys({ timeMs }: SimHarness, node: NodeApi, pageMsMax: number): Promise<string[]> {
  const keys: Uint8Array[] = [];
  const readPage = async (from: ScanPosition): Promise<void> => {
    let page: ScanOutcome | undefined;
    const tookMs = await timeMs(async () => (page = await node.scan({ from, limit: 1_000 })));
    assert.ok(page?.kind === 'page' && tookMs <= pageMsMax, `${page?.kind} after ${tookMs} ms`);
    keys.push(...page.entries.filter(({ fingerprint }) => !fingerprint.tombstone).map(({ key }) => key));
    if (page.next !== undefined) await readPage(page.next);
  };
  await readPage(allTokens.first);
  // A group also has an entry for its bare tag.
  return toNames(keys).filter((name) => !name.endsWith('}'));
}

async function assertFaster(
  { timeMs }: SimHarness,
  msMax: number,
  action: () => Promise<unknown>,
): Promise<void> {
  const tookMs = await timeMs(action);
  assert.ok(tookMs <= msMax, `${tookMs} ms`);
}

const listKey = bytes('list');

/** Stores a list whose pages are three times the size of one message. */
async function storeLargeList(node: NodeApi): Promise<void> {
  const entry = (at: number) => ({ key: bytes(''), value: bytes(`${at} `.padEnd(1_000)), expiresAtMs: 0 });
  const trees = [
    BTree.of(
      Array.from({ length: 300 }, (_, at) => entry(at)),
      noPages,
    ),
  ];
  const mutation = { kind: 'put-trees', trees, contentType: '' } as const;
  assert.equal((await node.update({ key: listKey, decide: () => ({ mutation, result: 0 }) })).kind, 'done');
}

/** The numbers of the nodes that hold a key, in preference order. */
const ownersOf = ({ node }: SimHarness, key: Uint8Array): number[] =>
  node(1)
    .placementOf(key)
    .owners.map((id) => Number(id.slice(1)));

for (const nodes of [3, 5]) {
  for (const [sickness, sicken] of Object.entries(sicknesses)) {
    const setting = `${sickness} replica, on ${nodes} nodes${nodes === 3 && sickness === 'frozen' ? '' : ' [slow]'}`;

    test(`a scan shows every write without waiting for a ${setting}`, () =>
      withSimCluster({ nodes, groups: ['{}'], ...unrepaired }, async (harness) => {
        const { node } = harness;
        const grouped = Array.from({ length: 10 }, (_, tag) => bytes(`{${tag}}state`));
        await write(node(1), [...numbered(20), ...grouped]);
        await without(harness, 1, () =>
          Promise.all([write(node(2), numbered(20, 20)), node(2).delete({ key: keyOf(0) })]),
        );
        sicken(harness, 3);
        assert.deepEqual(await listKeys(harness, node(1), 100), toNames([...numbered(39, 1), ...grouped]));
        await assertFaster(harness, 100, async () => assert.ok((await node(1).branches()).isComplete));
      }));

    test(`KEYS, SCAN, DBSIZE, RANDOMKEY and INFO do not wait for a ${setting}`, () =>
      withSimCluster({ nodes }, async (harness) => {
        await write(harness.node(1), numbered(20));
        const client = new SimulatedRedis(harness.world).connect(harness.machine(1)) ?? assert.fail();
        sicken(harness, 3);
        await assertFaster(harness, 50, async () => assert.equal(await client.call('DBSIZE'), 20));
        for (const command of ['KEYS *', 'SCAN 0', 'RANDOMKEY', 'INFO keyspace'])
          await assertFaster(harness, 50, async () =>
            assert.match(JSON.stringify(await client.call(command)), /key-\d|keys=20/),
          );
      }));

    test(`an update that sends its pages ahead does not wait for a ${setting}`, () =>
      withSimCluster({ nodes }, async (harness) => {
        const [sick = 0, healthy = 0] = ownersOf(harness, listKey);
        sicken(harness, sick);
        await assertFaster(harness, 300, () => storeLargeList(harness.node(healthy)));
      }));
  }

  test(`contended updates wait for a suspect neither as lease keeper nor to break a tie, on ${nodes} nodes [slow]`, () =>
    withSimCluster({ nodes }, async (harness) => {
      const [keeper = 0] = ownersOf(harness, bytes('hits'));
      const redis = new SimulatedRedis(harness.world);
      const clients = harness.nodes
        .filter((each) => each !== harness.machine(keeper))
        .flatMap((each) => redis.connect(each) ?? []);
      harness.slowDown(keeper, 200);
      await harness.world.sleep(4 * second);
      const replies: unknown[] = [];
      const increment = async (client: (typeof clients)[number]): Promise<void> => {
        for (let count = 0; count < 30; count++) replies.push(await client.call('INCR hits'));
      };
      await assertFaster(harness, 30 * 25, () => Promise.all(clients.map(increment)));
      // A proposer that has not heard from the suspect may find the key's history too short to tell its outcome (P4).
      const counts = replies.filter((reply) => !String(reply).includes('history of the key is too short'));
      assert.ok(counts.length >= 0.97 * replies.length, `${counts.length} of ${replies.length}`);
      assert.equal(new Set(counts).size, counts.length);
      assert.ok(counts.every((count) => typeof count === 'number' && count <= replies.length));
    }));

  for (const step of ['listVersions', 'readKeys'] as const) {
    test(`a scan shows every write if a replica answers first and then stalls in ${step}, on ${nodes} nodes${nodes === 3 ? '' : ' [slow]'}`, () => {
      let stalledStore: Store | undefined;
      let stallCount = 0;
      const stall = (): Promise<never> => (stallCount++, new Promise(() => undefined));
      const wrapStore = (store: Store): Store => {
        const wrapped: Store = withOverrides(store, {
          listVersions: (range, limit) =>
            step === 'listVersions' && wrapped === stalledStore ? stall() : store.listVersions(range, limit),
          readKeys: (tokens, options) =>
            step === 'readKeys' && wrapped === stalledStore ? stall() : store.readKeys(tokens, options),
        });
        return wrapped;
      };
      return withSimCluster({ nodes, wrapStore, ...unrepaired }, async (harness) => {
        const { node, machine } = harness;
        await write(node(1), numbered(20));
        await without(harness, 1, () =>
          Promise.all([write(node(2), numbered(20, 20)), node(2).delete({ key: keyOf(0) })]),
        );
        // The scan first goes on without n3, and then needs it.
        harness.slowDown(3, 40);
        stalledStore = machine(2).store;
        assert.deepEqual(await listKeys(harness, node(1), 700), toNames(numbered(39, 1)));
        assert.ok(stallCount > 0);
      });
    });
  }
}

test('a scan waits for a slow replica if the responsive one has lost its data', () =>
  withSimCluster(unrepaired, async (harness) => {
    await without(harness, 1, () => write(harness.node(2), numbered(20)));
    await without(harness, 2, async () => harness.machine(2).replaceDisk());
    harness.slowDown(3, 300);
    await harness.world.sleep(4 * second);
    assert.deepEqual(await listKeys(harness, harness.node(1), Infinity), toNames(numbered(20)));
  }));

test('a scan of healthy replicas that differ asks each for one list and one batch of keys', () => {
  let [lists, fetches] = [0, 0];
  const wrapStore = (store: Store): Store =>
    withOverrides(store, {
      listFiltered: (ranges, filter, limit) => (
        (lists += Math.sign(ranges.length)),
        store.listFiltered(ranges, filter, limit)
      ),
      readKeys: (tokens, options) => (fetches++, store.readKeys(tokens, options)),
    });
  return withSimCluster({ wrapStore, partitions: 16, ...unrepaired }, async (harness) => {
    const keys = Array.from({ length: 200 }, (_, at) => bytes(`cart/${at}`));
    await write(harness.node(1), keys);
    await without(harness, 1, () => write(harness.node(2), keys));
    [lists, fetches] = [0, 0];
    const page = await harness.node(1).scan({ from: allTokens.first, limit: 1_000, prefix: bytes('cart/') });
    assert.deepEqual([page.kind === 'page' && page.entries.length, lists, fetches], [200, 3, 3]);
  });
});

for (const [sickness, sicken] of Object.entries(sicknesses)) {
  test(`a node fetches pages from the next replica if the first is ${sickness} [slow]`, () =>
    withSimCluster({ nodes: 5 }, async (harness) => {
      const owners = ownersOf(harness, listKey);
      const reader = harness.node([1, 2, 3, 4, 5].find((number) => !owners.includes(number)) ?? 0);
      await storeLargeList(harness.node(owners[0] ?? 0));
      await harness.world.sleep(second);
      const read = await reader.get({ key: listKey });
      assert.ok(read.kind === 'found');
      const pages = reader.pagesOf(read);
      const tree = pages?.trees[0] ?? assert.fail();
      sicken(harness, owners[0] ?? 0);
      await assertFaster(harness, 700, async () => {
        const found = await withPages(pages, () => tree.readValues(tree.slice(0, tree.length)).length);
        assert.equal(found?.result, 300);
      });
    }));
}

test('an update waits for a suspect if the responsive replica has a full disk', () =>
  withSimCluster({}, async (harness) => {
    const client = new SimulatedRedis(harness.world).connect(harness.machine(1)) ?? assert.fail();
    harness.slowDown(3, 100);
    await harness.world.sleep(4 * second);
    assert.equal(harness.node(1).peers().at(-1)?.suspect, true);
    harness.machine(2).disk.failNext({ operation: 'write', code: 'DISK_FULL', times: Infinity });
    for (const count of [1, 2, 3]) assert.equal(await client.call('INCR hits'), count);
  }));

test('a filtered scan goes on without its own store if that fails, and does not retry for ever', () => {
  let failingStore: Store | undefined;
  let failureCount = 0;
  const wrapStore = (store: Store): Store => {
    const wrapped: Store = withOverrides(store, {
      // The store recovers in the end, so that endless retries fail this test instead of hanging it.
      listFiltered: (ranges, filter, limit) =>
        wrapped === failingStore && ++failureCount < 20
          ? Promise.reject(new Error('the store is closed'))
          : store.listFiltered(ranges, filter, limit),
    });
    return wrapped;
  };
  return withSimCluster({ wrapStore, partitions: 16 }, async ({ node, machine }) => {
    await write(node(1), [bytes('cart/1'), bytes('cart/2')]);
    failingStore = machine(1).store;
    const page = await node(1).scan({ from: allTokens.first, limit: 1_000, prefix: bytes('cart/') });
    assert.deepEqual([page.kind === 'page' && page.entries.length, failureCount], [2, 1]);
  });
});
