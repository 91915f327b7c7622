import assert from 'node:assert/strict';
import { test } from 'node:test';

import { withSimCluster, second, type SimHarness } from '../../../test/support/replica/sim-harness.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';

const siblings: readonly SiblingPrefix[] = [{ prefix: 'cart/', redis: 'refuse' }];
const encoder = new TextEncoder();
const [cart, gone] = [encoder.encode('cart/1'), encoder.encode('cart/gone')];
/** Only requests repair the writes that a node has missed. */
const unrepaired = { hintedHandoff: false, antiEntropy: false };

async function put({ node }: SimHarness, value: string, at = 1): Promise<void> {
  assert.equal((await node(at).put({ key: cart, value: encoder.encode(value) })).kind, 'stored');
}

async function valuesAt({ node }: SimHarness, at: number, key = cart): Promise<readonly string[]> {
  const outcome = await node(at).siblings.read({ key });
  if (outcome.kind !== 'found') return [outcome.kind];
  return outcome.siblings.map(({ value }) => new TextDecoder().decode(value));
}

/** While n3 is down, a value is overwritten and another one deleted. */
async function missNewest(stage: SimHarness): Promise<void> {
  await put(stage, 'old');
  assert.equal((await stage.node(1).put({ key: gone, value: encoder.encode('deleted') })).kind, 'stored');
  await stage.world.sleep(second);
  stage.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
  await stage.world.sleep(5 * second);
  await put(stage, 'new');
  assert.equal((await stage.node(1).delete({ key: gone })).kind, 'stored');
}

async function restartWith(
  { cluster }: SimHarness,
  settings: { readonly siblings: readonly SiblingPrefix[] },
) {
  for (const node of cluster.nodes) if (node.isRunning) await node.stop();
  cluster.changeMembers(
    cluster.nodes.map(({ id }) => ({ id, weight: 1, zone: '' })),
    settings,
  );
  assert.equal(await cluster.startAll(10 * second), true);
  await cluster.waitUntil(() => false, 2 * second);
}

test('when keys begin to keep siblings, nothing comes back that was overwritten or deleted before', async () => {
  await withSimCluster(unrepaired, async (stage) => {
    await missNewest(stage);
    await restartWith(stage, { siblings });
    // This holds whichever two replicas answer.
    for (const at of [1, 2, 3, 1, 2, 3]) {
      assert.deepEqual(await valuesAt(stage, at), ['new']);
      assert.deepEqual(await valuesAt(stage, at, gone), ['missing']);
    }
    // Blind writes become siblings of the newest value, and bring none of the older values back.
    for (const key of [cart, gone]) {
      const written = await stage.node(3).siblings.write({ key, value: encoder.encode('beside') });
      assert.equal(written.kind, 'stored');
    }
    for (const at of [1, 2, 3]) {
      assert.deepEqual(await valuesAt(stage, at), ['new', 'beside']);
      assert.deepEqual(await valuesAt(stage, at, gone), ['beside']);
    }
  });
});

test('keys begin to keep siblings while nodes serve, and one that was down then learns it', async () => {
  await withSimCluster(unrepaired, async (stage) => {
    await missNewest(stage);
    const { members } = stage.node(1);
    assert.deepEqual(members.settings.siblings, []);
    await members.set({ siblings });
    assert.deepEqual(
      members.settings.siblings.map(({ prefix }) => prefix),
      ['cart/'],
    );
    await stage.node(2).siblings.write({ key: cart, value: encoder.encode('beside') });
    await stage.machine(3).start();
    await stage.world.sleep(5 * second);
    for (const at of [1, 2, 3, 1, 2, 3]) {
      assert.equal(stage.node(at).siblings.keys.prefixes.length, 1);
      assert.deepEqual(await valuesAt(stage, at), ['new', 'beside']);
      assert.deepEqual(await valuesAt(stage, at, gone), ['missing']);
    }
    // All nodes have the setting on their disks, so their nodes files don't count.
    await restartWith(stage, { siblings: [] });
    assert.deepEqual(await valuesAt(stage, 3), ['new', 'beside']);
  });
});

test('keys that no longer keep siblings show the newest value, and do not lose a value that only one replica has', async () => {
  await withSimCluster({ ...unrepaired, siblings }, async (stage) => {
    const { network } = stage.cluster;
    const write = async (at: number, value: string): Promise<void> => {
      await stage.node(at).siblings.write({ key: cart, value: encoder.encode(value), w: 1 });
    };
    network.partition([stage.node(3).id], [stage.node(1).id, stage.node(2).id]);
    await write(1, 'older');
    await stage.world.sleep(second);
    await write(3, 'newest');
    network.heal();
    await stage.world.sleep(3 * second);
    await stage.node(1).members.set({ siblings: [] });
    for (const at of [1, 2, 3]) {
      const read = await stage.node(at).get({ key: cart, r: 3 });
      assert.ok(read.kind === 'found');
      assert.equal(new TextDecoder().decode(read.version.value), 'newest');
    }
    await stage.node(1).members.set({ siblings });
    assert.deepEqual(await valuesAt(stage, 2), ['older', 'newest'], 'nothing was lost by the change alone');

    // A plain write replaces them for good, also at an owner that misses it.
    await stage.node(1).members.set({ siblings: [] });
    stage.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await stage.world.sleep(5 * second);
    await put(stage, 'plain');
    const added = await stage.node(1).update({
      key: encoder.encode('cart/count'),
      decide: () => ({ mutation: { kind: 'put', value: encoder.encode('1') }, result: 'agreed' }),
    });
    assert.equal(added.kind, 'done');
    await stage.node(1).members.set({ siblings });
    await stage.machine(3).start();
    await stage.world.sleep(5 * second);
    for (const at of [1, 2, 3, 1, 2, 3]) {
      assert.deepEqual(await valuesAt(stage, at), ['plain']);
      assert.deepEqual(await valuesAt(stage, at, encoder.encode('cart/count')), ['1']);
    }
    // A consensus value behaves like any other, even right after the change.
    const beside = { key: encoder.encode('cart/count'), value: encoder.encode('2') };
    assert.equal((await stage.node(2).siblings.write(beside)).kind, 'stored');
    assert.deepEqual(await valuesAt(stage, 1, beside.key), ['1', '2']);
  });
});

test('a node does not treat its own intervening plain write as one that it has replaced', async () => {
  await withSimCluster({ siblings }, async (stage) => {
    const { members, siblings: requests } = stage.node(1);
    const write = async (value: string): Promise<void> => {
      assert.equal((await requests.write({ key: cart, value: encoder.encode(value) })).kind, 'stored');
    };
    await write('first');
    await members.set({ siblings: [] });
    await put(stage, 'plain');
    await members.set({ siblings });
    await write('second');
    // Stands for a plain write that was still in flight.
    await put(stage, 'plain, and late');
    await write('third');
    assert.deepEqual(await valuesAt(stage, 2), ['second', 'plain, and late', 'third']);
  });
});
