/** Scans over a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readsAsDeleted } from '../../core/record/record.ts';
import { compareTokens, murmurHash, type Token } from '../../core/ring/token.ts';
import { tap, withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeApi } from '../node-api.ts';
import type { KeyEntry, ScanOutcome } from '../requests/api/request-outcomes.ts';
import {
  keyOf,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

const begin: Token = { high: 0, low: 0 };

async function writeKeys(node: NodeApi, from: number, to: number, value = someValue): Promise<void> {
  const keys = Array.from({ length: to - from }, (_, index) => keyOf(from + index));
  const outcomes = await Promise.all(keys.map((key) => node.put({ key, value })));
  for (const { kind } of outcomes) assert.equal(kind, 'stored');
}

/** Reads all pages of a scan. Each must begin where the one before ended. */
async function scanAll(node: NodeApi, limit: number): Promise<{ entries: KeyEntry[]; pages: number }> {
  const entries: KeyEntry[] = [];
  let pages = 0;
  let from: Token | undefined = begin;
  while (from !== undefined) {
    const page: ScanOutcome = await node.scan({ from, limit });
    assert.equal(page.kind, 'page');
    if (page.kind !== 'page') break;
    const first = page.entries[0];
    assert.ok(first === undefined || compareTokens(murmurHash(first.key), from) >= 0);
    assert.ok(page.next === undefined || compareTokens(page.next, from) > 0);
    entries.push(...page.entries);
    from = page.next;
    pages++;
  }
  return { entries, pages };
}

function namesOf(entries: readonly KeyEntry[]): string[] {
  return entries.map(({ key }) => new TextDecoder().decode(key)).toSorted();
}

function names(from: number, to: number): string[] {
  return Array.from({ length: to - from }, (_, index) => `key-${from + index}`).toSorted();
}

async function loseThird({ machine, world }: SimHarness): Promise<void> {
  machine(3).crash({ kind: 'killed', unsynced: 'lose' });
  await world.sleep(2 * second);
}

test('every node shows all keys of the cluster, each once and in token order, whoever owns them', () =>
  withSimCluster({ nodes: 5 }, async ({ node }) => {
    await writeKeys(node(1), 0, 300);
    for (const number of [1, 2, 5]) {
      const { entries, pages } = await scanAll(node(number), 40);
      assert.deepEqual(namesOf(entries), names(0, 300));
      assert.ok(pages > 1);
      for (const [index, entry] of entries.entries()) {
        const before = entries[index - 1];
        assert.ok(before === undefined || compareTokens(murmurHash(before.key), murmurHash(entry.key)) <= 0);
      }
    }
  }));

test('a scan of an empty store, or of only deleted keys, returns one empty page [slow]', () =>
  withSimCluster({}, async ({ node, world }) => {
    assert.deepEqual(await scanAll(node(1), 10), { entries: [], pages: 1 });
    await writeKeys(node(1), 0, 10);
    await node(2).delete({ key: keyOf(3) });
    const { entries } = await scanAll(node(3), 1_000);
    assert.deepEqual(
      namesOf(entries.filter(({ fingerprint }) => !fingerprint.tombstone)),
      names(0, 10).filter((name) => name !== 'key-3'),
    );
    for (let index = 0; index < 10; index++) await node(3).delete({ key: keyOf(index) });
    await world.sleep(second);
    assert.deepEqual(await scanAll(node(2), 10), { entries: [], pages: 1 });
  }));

test('a record that this node cannot read comes from another replica', () => {
  const readKeys: Store['readKeys'] = () => Promise.resolve({ keys: [], records: [], next: undefined });
  let opened = 0;
  const wrapStore = (store: Store): Store => (++opened === 1 ? withOverrides(store, { readKeys }) : store);
  return withSimCluster({ wrapStore }, async ({ node, world }) => {
    await writeKeys(node(1), 0, 30);
    await world.sleep(second);
    assert.deepEqual(namesOf((await scanAll(node(1), 10)).entries), names(0, 30));
  });
});

test('a scan shows the newest version of keys that this node lacks', () =>
  withSimCluster({ hintedHandoff: false, antiEntropy: false }, async (harness) => {
    const { node, cluster, machine, world } = harness;
    await writeKeys(node(1), 0, 20);
    await world.sleep(second);
    await loseThird(harness);
    await writeKeys(node(1), 20, 40);
    await node(1).delete({ key: keyOf(5) });
    cluster.start(machine(3));
    assert.equal(await cluster.waitUntil(() => machine(3).isServing, 5 * second), true);
    await world.sleep(2 * second);
    const { entries } = await scanAll(node(3), 7);
    assert.deepEqual(
      namesOf(entries.filter(({ fingerprint }) => !fingerprint.tombstone)),
      names(0, 40).filter((name) => name !== 'key-5'),
    );
  }));

for (const nodes of [3, 5]) {
  test(`a scan of ${nodes} nodes that differ reads no value`, () => {
    let [keyCount, recordCount] = [0, 0];
    const wrapStore = (store: Store): Store =>
      withOverrides(store, {
        readTokens: (tokens, bytesMax) => (
          (recordCount += tokens.length),
          store.readTokens(tokens, bytesMax)
        ),
        readKeys: (tokens, options) =>
          tap(store.readKeys(tokens, options), ({ keys, records }) => {
            keyCount += keys.length;
            recordCount += records.length;
          }),
      });
    const options = { nodes, wrapStore, hintedHandoff: false, antiEntropy: false };
    return withSimCluster(options, async (harness) => {
      const { node, cluster, machine, world } = harness;
      await writeKeys(node(1), 0, 30);
      await loseThird(harness);
      await writeKeys(node(1), 30, 40);
      for (let index = 0; index < 10; index++) await node(1).delete({ key: keyOf(index) });
      const expiresAtMs = Math.round(node(1).wallNow()) + 1_000;
      await node(1).put({ key: keyOf(10), value: someValue, expiresAtMs });
      cluster.start(machine(3));
      await world.sleep(4 * second);
      for (let number = 1; number <= nodes; number++) {
        const { entries } = await scanAll(node(number), 7);
        const live = entries.filter(({ fingerprint }) => !readsAsDeleted(fingerprint, node(1).wallNow()));
        assert.deepEqual(namesOf(live), names(11, 40));
      }
      assert.ok(keyCount > 0);
      assert.equal(recordCount, 0);
    });
  });
}

test('no key is skipped when replies are truncated because keys are long [slow]', () =>
  withSimCluster({ nodes: 5 }, async ({ node }) => {
    const keys = names(0, 400).map((name) => name.padEnd(4_000, '.'));
    await writeNamed(node(1), keys);
    assert.deepEqual(namesOf((await scanAll(node(2), 1_000)).entries), keys.toSorted());
  }));

test('a scan works with one replica down, but not without a quorum', () =>
  withSimCluster({}, async (harness) => {
    const { node, machine, world } = harness;
    await writeKeys(node(1), 0, 30);
    await loseThird(harness);
    assert.deepEqual(namesOf((await scanAll(node(1), 1_000)).entries), names(0, 30));
    machine(2).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(2 * second);
    const outcome = await node(1).scan({ from: begin, limit: 10 });
    assert.ok(outcome.kind === 'unavailable');
    assert.deepEqual([outcome.code, outcome.answered, outcome.required], ['QUORUM_NOT_MET', 1, 2]);
    assert.equal((await node(1).scan({ from: begin, limit: 10, r: 1 })).kind, 'page');
  }));

test('a replica that has lost data is asked, but does not count', () =>
  withSimCluster({ antiEntropy: false }, async (harness) => {
    const { node, cluster, machine, world } = harness;
    await writeKeys(node(1), 0, 30);
    await world.sleep(second);
    await loseThird(harness);
    machine(3).replaceDisk();
    cluster.start(machine(3));
    assert.equal(await cluster.waitUntil(() => machine(3).isServing, 10 * second), true);
    await world.sleep(2 * second);
    const outcome = await node(1).scan({ from: begin, limit: 10, r: 3 });
    assert.ok(outcome.kind === 'unavailable');
    assert.equal(outcome.answered, 2);
    assert.deepEqual(namesOf((await scanAll(node(1), 1_000)).entries), names(0, 30));
  }));

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

async function writeNamed(node: NodeApi, keys: readonly string[]): Promise<void> {
  const outcomes = await Promise.all(keys.map((key) => node.put({ key: bytes(key), value: someValue })));
  for (const { kind } of outcomes) assert.equal(kind, 'stored');
}

/** The live keys with a prefix. */
async function keysUnder(node: NodeApi, prefix: string, limit = 1_000): Promise<string[]> {
  const entries: KeyEntry[] = [];
  for (let from: Token | undefined = begin; from !== undefined;) {
    const page: ScanOutcome = await node.scan({ from, limit, prefix: bytes(prefix), splitsGroups: true });
    assert.ok(page.kind === 'page');
    entries.push(...page.entries.filter(({ fingerprint }) => !fingerprint.tombstone));
    from = page.next;
  }
  return namesOf(entries).filter((name) => name.startsWith(prefix));
}

const carts = Array.from({ length: 10 }, (_, index) => `cart/${index}`);
const sessions = Array.from({ length: 300 }, (_, index) => `session:${index}`);

for (const nodes of [3, 9]) {
  test(`a listing by prefix reads and sends only the keys of its branch, on ${nodes} nodes`, () => {
    let [read, listed] = [0, 0];
    const wrapStore = (store: Store): Store =>
      withOverrides(store, {
        readKeys: (tokens, options) => ((read += tokens.length), store.readKeys(tokens, options)),
        listVersions: (range, limit) => (listed++, store.listVersions(range, limit)),
      });
    return withSimCluster({ nodes, wrapStore, antiEntropy: false }, async (harness) => {
      await writeNamed(harness.node(1), [...carts, ...sessions]);
      await harness.world.sleep(second);
      [read, listed] = [0, 0];
      assert.deepEqual(await keysUnder(harness.node(2), 'cart/'), carts);
      assert.ok(read >= 10 && read <= 11 && listed === 0, `${read} reads, ${listed} unfiltered lists`);
      assert.deepEqual(
        await keysUnder(harness.node(2), 'session:1', 7),
        sessions.filter((key) => key.startsWith('session:1')).toSorted(),
      );
      assert.deepEqual(await keysUnder(harness.node(2), 'ca', 3), carts);

      await loseThird(harness);
      await writeNamed(harness.node(1), ['cart/new']);
      assert.equal((await harness.node(1).delete({ key: bytes('cart/0') })).kind, 'stored');
      assert.deepEqual(await keysUnder(harness.node(2), 'cart/', 2), [...carts.slice(1), 'cart/new']);
    });
  });
}

test('a listing by prefix finds keys in groups of every kind [slow]', () =>
  withSimCluster({ nodes: 5, groups: ['{}', 'bull:'] }, async ({ node }) => {
    const grouped = [
      'cart/{1}',
      'cart/{1}:a',
      'car{1}',
      'cas{1}',
      'user/{1}',
      'cart/{2}',
      '{shop}',
      '{shop}:a',
      '{shop}:b',
    ];
    const all = [
      ...carts,
      ...grouped,
      'bull:',
      'bull:a:1',
      'bull:a:2',
      'bull:b:1',
      'bull:{c}:1',
      '@db1/bull:a:1',
    ];
    await writeNamed(node(1), all);
    for (const prefix of [
      'cart/',
      'cart/{1}',
      'bull:',
      'bull:a:',
      'bu',
      '{shop}',
      '{sh',
      '{shop}:b',
      '@db1/',
      'none/',
    ]) {
      const expected = all.filter((key) => key.startsWith(prefix)).toSorted();
      for (const limit of [1, 1_000]) assert.deepEqual(await keysUnder(node(2), prefix, limit), expected);
    }
  }));
