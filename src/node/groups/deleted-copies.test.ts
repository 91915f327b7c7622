/** Scans during a migration, after a replica that was cut off has returned with old copies of keys that have joined a group. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  apiOf,
  bytes,
  readText,
  second,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from '../../../test/support/node/sim-harness.ts';
import { SplitReplicas } from '../../../test/support/node/split-replicas.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord, readsAsDeleted } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { allTokens } from '../../core/ring/token.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import type { NodeApi } from '../node-api.ts';
import type { ScanOutcome, ScanPosition, ScanRequest } from '../requests/api/request-outcomes.ts';

/** Lists the live keys through all pages of a scan, with any duplicates. */
async function list(api: NodeApi, request: Partial<ScanRequest> = {}): Promise<readonly string[]> {
  const names: string[] = [];
  for (let from: ScanPosition | undefined = allTokens.first; from !== undefined;) {
    const page: ScanOutcome = await api.scan({ limit: 1_000, ...request, from });
    assert.ok(page.kind === 'page', JSON.stringify(page));
    for (const { key, fingerprint } of page.entries)
      if (!readsAsDeleted(fingerprint, api.wallNow())) names.push(new TextDecoder().decode(key));
    from = page.next;
  }
  return names.toSorted();
}

/** Stores a write that is older than the group, in the key's own record. */
async function storeCopy(node: SimNode, name: string, wallMs: number): Promise<void> {
  const dot = { wallMs, counter: 0, actor: 'n9.x' };
  await node.store?.merge(encodeRecord({ key: bytes(name), dot, value: bytes('old') }, crc32, murmur3));
}

describe('the old copy of a key that a replica brings back', () => {
  for (const quorumMode of ['strict', 'sloppy'] as const) {
    for (const fate of ['deleted', 'expired'] as const) {
      test(`is not listed if the key has ${fate === 'deleted' ? 'been ' : ''}${fate} in its group (${quorumMode}) [slow]`, () =>
        withSimCluster({ nodes: 5, quorumMode }, async (harness) => {
          const key = new SplitReplicas(harness);
          const [a, b, c] = key.replicas;
          const api = apiOf(a);
          await key.split([c]);
          await storeCopy(c, 'session', api.wallNow());
          const hasQuorum = (name: string): boolean =>
            ![c, key.other(0)].every(({ id }) => api.placementOf(bytes(name)).owners.includes(id));
          const name = ['s', 'se', 'ses', 'sess', 'sessi'].find(hasQuorum) ?? assert.fail('no quorum');
          await api.members.set({ groups: [name] });
          await harness.world.sleep(24 * second);
          await key.write(a, 'later', fate === 'expired' ? { expiresAtMs: api.wallNow() + 1_000 } : {});
          if (fate === 'deleted') await key.write(a, undefined);
          // While a node is away, no further pass of the migration runs.
          await key.split([key.other(0)]);
          await harness.world.sleep(40 * second);
          assert.equal((await api.local.get(key.key))?.tombstone, false, 'the copy has spread');
          for (const node of [a, b, c, key.other(1)]) {
            assert.deepEqual(await list(apiOf(node)), []);
            assert.deepEqual(await list(apiOf(node), { prefix: key.key }), []);
          }
          assert.equal(readText(await api.get({ key: key.key })), 'missing');
        }));
    }
  }
});

interface StalledMigration extends SimHarness {
  /** The replicas of the key's own record. */
  readonly ownersOf: (name: string) => readonly string[];
  /** Gives each key an outside record from before the groups were defined, at all its replicas. */
  readonly storeCopies: (names: readonly string[]) => Promise<void>;
}

/** Runs `story` after the first pass of a migration. The last node is cut off, so no further pass runs. */
function withStalledMigration(
  { groups = [], ...options }: SimHarnessOptions,
  story: (harness: StalledMigration) => Promise<void>,
): Promise<void> {
  return withSimCluster({ nodes: 5, ...options }, async (harness) => {
    const { node, nodes, machine, world } = harness;
    const beforeMs = node(1).wallNow();
    await new SplitReplicas(harness).split([machine(5)]);
    await node(1).members.set({ groups });
    await world.sleep(20 * second);
    // The other nodes would name the replicas of the key's group, which the last node does not know yet.
    const ownersOf = (name: string): readonly string[] => node(5).placementOf(bytes(name)).owners;
    const storeCopies = async (names: readonly string[]): Promise<void> => {
      for (const name of names) {
        const owners = ownersOf(name);
        for (const owner of nodes) if (owners.includes(owner.id)) await storeCopy(owner, name, beforeMs);
      }
    };
    await story({ ...harness, ownersOf, storeCopies });
  });
}

async function deleteAll(api: NodeApi, names: readonly string[]): Promise<void> {
  for (const { kind } of await Promise.all(names.map((name) => api.delete({ key: bytes(name) }))))
    assert.equal(kind, 'stored');
}

for (const [what, group, toName] of [
  ['a large group', 'cart/', (index: number) => `cart/${index}`.padEnd(200, '.')],
  ['many hash-tag groups', '{}', (index: number) => `cart/{${index % 20}}${index}`],
] as const) {
  test(`of the copies in ${what}, a scan lists exactly those that were not deleted [slow]`, () =>
    withStalledMigration({ groups: [group] }, async ({ node, storeCopies }) => {
      const names = Array.from({ length: 120 }, (_, index) => toName(index));
      const kept = names.slice(80).toSorted();
      await deleteAll(node(1), names.slice(0, 80));
      await storeCopies(names);
      for (const number of [1, 2, 3, 4]) assert.deepEqual(await list(node(number)), kept);
      assert.deepEqual(await list(node(2), { prefix: bytes('cart/'), limit: 7, splitsGroups: true }), kept);
    }));
}

// Scans hide such a copy, but counts would include it, and it would return if the whole group expired.
for (const write of ['put', 'update'] as const) {
  test(`a delete removes the copy that has arrived after a key's ${write} in its group [slow]`, () =>
    withStalledMigration({ groups: ['cart/'] }, async ({ node, nodes, storeCopies }) => {
      const [api, key, value] = [node(1), bytes('cart/1'), bytes('new')];
      const { kind } = await (write === 'put'
        ? api.put({ key, value })
        : api.update({ key, decide: () => ({ mutation: { kind: 'put', value }, result: 0 }) }));
      assert.equal(kind, write === 'put' ? 'stored' : 'done');
      await storeCopies(['cart/1']);
      await deleteAll(api, ['cart/1']);
      const copies = await Promise.all(
        nodes.map(async ({ store }) => await store?.get(key, murmur3.tokenOf(key))),
      );
      assert.ok(copies.filter((copy) => copy?.tombstone === true).length >= 2);
    }));
}

test('a key that is written in its group after the scan has passed the group is still listed [slow]', () =>
  withStalledMigration({ groups: ['cart/'] }, async ({ node, storeCopies }) => {
    const api = node(1);
    const groupToken = murmur3.tokenOf(bytes('cart/'));
    const names = Array.from({ length: 100 }, (_, index) => `cart/${index}`);
    const name = names.find((each) => murmur3.tokenOf(bytes(each)).high > groupToken.high) ?? assert.fail();
    await storeCopies([name]);
    assert.equal((await api.put({ key: bytes(name), value: bytes('new') })).kind, 'stored');
    const page = await api.scan({ from: murmur3.tokenOf(bytes(name)), limit: 100 });
    assert.ok(page.kind === 'page');
    assert.deepEqual(
      page.entries.map(({ key }) => new TextDecoder().decode(key)),
      [name],
    );
  }));

test('a scan reads a group once for all copies of a batch, and not at all for migrated keys [slow]', () =>
  withStalledMigration({ groups: ['cart/'] }, async ({ node, world, storeCopies }) => {
    const names = ['cart/1', 'cart/2', 'cart/3'];
    const countReads = async (): Promise<number> => {
      await world.sleep(second);
      const readsBefore = world.coverage.read('gets.answered');
      assert.deepEqual(await list(node(1)), names);
      return world.coverage.read('gets.answered') - readsBefore;
    };
    await storeCopies(names);
    assert.equal(await countReads(), 1);
    for (const name of names) assert.equal(readText(await node(1).get({ key: bytes(name) })), 'old');
    assert.equal(await countReads(), 0);
  }));

test('a scan fails rather than list a copy whose group is unavailable [slow]', () =>
  withStalledMigration({ groups: ['cart/'] }, async (harness) => {
    const { nodes, ownersOf, storeCopies } = harness;
    const away = nodes.filter(({ id }) => ownersOf('cart/').includes(id)).slice(-2);
    const api = apiOf(nodes.find((each) => !away.includes(each)) ?? assert.fail());
    const hasQuorum = (name: string): boolean =>
      ownersOf(name).filter((id) => away.some((each) => each.id === id)).length < 2;
    const name = Array.from({ length: 100 }, (_, index) => `cart/${index}`).find(hasQuorum) ?? assert.fail();
    await deleteAll(api, [name]);
    await storeCopies([name]);
    await new SplitReplicas(harness).split(away);
    const page = await api.scan({ from: murmur3.tokenOf(bytes(name)), limit: 1 });
    assert.ok(page.kind === 'unavailable');
    assert.doesNotMatch(page.message, /answered the scan/);
  }));
