/** This release starts on the disks that the real code of earlier releases has left in the simulator. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { test, type TestContext } from 'node:test';

import { latestLevel } from '../../src/core/cluster/cluster-level.ts';
import { knownPeersPath } from '../../src/storage/node-files/known-peers.ts';
import { loadPreviousRelease, withoutRelease } from '../support/releases/previous-release.ts';
import {
  lastRelease,
  lastReleaseWithSides,
  olderReleases,
  type Release,
} from '../support/releases/release-list.ts';
import {
  asInProduction,
  awaitOneCluster,
  increment,
  put,
  read,
  relist,
  startOn,
} from '../support/node/founding-helpers.ts';
import { apply, join, until } from '../support/node/membership-helpers.ts';
import {
  bytes,
  kill,
  second,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from '../support/node/sim-harness.ts';

/** Runs `body` on a cluster that `release` has founded. */
async function withRelease(
  t: TestContext,
  release: Release,
  options: SimHarnessOptions,
  body: (harness: SimHarness) => Promise<void>,
): Promise<void> {
  const { nodes: earlierRelease, folder } = await loadPreviousRelease(release);
  t.after(() => rm(folder, { recursive: true, force: true }));
  await withSimCluster({ ...asInProduction, ...options, earlierRelease, started: 0 }, async (harness) => {
    await restart(harness, 'the earlier release');
    assert.ok(
      harness.cluster.nodes.every(({ isServing, runsEarlierRelease }) => isServing && runsEarlierRelease),
    );
    await body(harness);
  });
}

async function restart(
  { cluster, world }: SimHarness,
  release: Parameters<typeof startOn>[0],
  nodes = cluster.nodes,
): Promise<void> {
  for (const node of nodes) startOn(release, cluster, node);
  await world.sleep(15 * second);
}

function haveLevel({ cluster }: SimHarness, level: number): boolean {
  return cluster.nodes.every(({ api }) => api?.members.record.level === level);
}

for (const release of olderReleases) {
  for (const upgrade of ['automatic', 'manual'] as const) {
    test(
      `all nodes of ${release.commit}, with ${upgrade} upgrades, lose power and start this release`,
      { skip: withoutRelease(release) },
      (t) =>
        withRelease(t, release, { nodes: 5, upgrade, groups: ['jobs:'] }, async (harness) => {
          const keys = Array.from(
            { length: 40 },
            (_, index) => `${index % 2 === 0 ? 'jobs' : 'cart'}:${index}`,
          );
          await put(harness, 1, { invoice: '7000', gone: 'soon' });
          assert.equal(await increment(harness, 2), 7001);
          // The last writes leave hints behind.
          kill(harness.machine(5));
          await put(harness, 1, Object.fromEntries(keys.map((key) => [key, key])));
          assert.equal((await harness.node(2).delete({ key: bytes('gone') })).kind, 'stored');
          assert.ok(harness.cluster.nodes.some(({ store }) => (store?.hints().length ?? 0) > 0));

          relist(harness, [1, 2, 3, 4, 5], { upgrade: 'automatic' });
          await restart(harness, 'this release');
          await awaitOneCluster(harness);
          await until(harness, () => haveLevel(harness, latestLevel));
          assert.deepEqual(
            [harness.node(5).members.record.followsFile, harness.node(5).members.record.n],
            [false, 3],
          );
          for (const key of keys) assert.equal(await read(harness, 5, key), key);
          assert.deepEqual([await increment(harness, 5), await read(harness, 5, 'gone')], [7002, 'missing']);
        }),
    );
  }
}

// A real node refuses this upgrade, but only if it reaches a peer of the last release at its first start. So the upgrade must still be safe.
// The last release either inherits level 6 with a nodes file that defines the members, or founds a cluster there that lacks only `n`.
for (const [origin, foundingLevel] of [
  ['inherited', 6],
  ['founded', undefined],
] as const) {
  test(
    `a cluster that the last release has ${origin} and held at level 6 is upgraded node by node, also after a rollback`,
    { skip: withoutRelease(lastRelease) },
    (t) =>
      withRelease(t, lastRelease, { foundingLevel, upgrade: 'manual' }, async (harness) => {
        const changeSettings = (through: number, prefix: string): Promise<unknown> =>
          harness.node(through).members.set({ siblings: [{ prefix, redis: 'newest' }] });
        let invoice = 7000;
        const restartInTurn = async (
          release: Parameters<typeof restart>[1],
          numbers: readonly number[],
        ): Promise<void> => {
          for (const number of numbers) {
            await restart(harness, release, [harness.machine(number)]);
            await awaitOneCluster(harness);
            for (const through of [1, 2, 3]) assert.equal(await increment(harness, through), ++invoice);
          }
        };
        await changeSettings(1, 'a/');
        await put(harness, 1, { invoice: String(invoice) });
        const held = harness.node(1).members.record;
        assert.deepEqual([held.level, held.followsFile, held.n], [6, origin === 'inherited', undefined]);

        await restartInTurn('this release', [1]);
        assert.deepEqual(
          [1, 2].map((number) => harness.node(number).members.record.level),
          [7, 6],
        );
        await changeSettings(2, 'b/');
        await restartInTurn('the earlier release', [1]);
        await restartInTurn('this release', [1, 2]);
        await changeSettings(1, 'c/');
        await restartInTurn('the earlier release', [1, 2, 3]);
        await restartInTurn('this release', [1, 2, 3]);
        assert.ok(haveLevel(harness, lastRelease.level));

        await harness.node(1).members.upgrade();
        await until(harness, () => haveLevel(harness, latestLevel));
        const { id, followsFile, n } = harness.node(3).members.record;
        assert.deepEqual([id, followsFile, n], [held.id, false, 3]);
        assert.equal(await increment(harness, 3), ++invoice);
      }),
  );
}

const withSides = { skip: withoutRelease(lastReleaseWithSides) };

/** Checks that n1 and the other nodes keep their own values of `invoice`, until the disks of the others are emptied. */
async function assertApart(harness: SimHarness, answerOfOthers = '1'): Promise<void> {
  await restart(harness, 'this release');
  assert.ok(
    harness
      .node(1)
      .peers()
      .every(({ up }) => !up),
  );
  assert.equal(await read(harness, 2, 'invoice'), answerOfOthers);
  const others = harness.cluster.nodes.slice(1);
  for (const machine of others) machine.replaceDisk();
  await restart(harness, 'this release', others);
  await awaitOneCluster(harness);
  assert.equal(await read(harness, 2, 'invoice'), '7000');
}

for (const upgrade of ['automatic', 'manual'] as const) {
  test(`founders of 0.11.0 stay apart from older data, with ${upgrade} upgrades`, withSides, (t) =>
    withRelease(t, lastReleaseWithSides, { upgrade }, async (harness) => {
      await put(harness, 1, { invoice: '7000' });
      await harness.machine(1).stop();
      const founders = harness.cluster.nodes.slice(1);
      for (const machine of founders) machine.replaceDisk();
      await restart(harness, 'the earlier release', founders);
      assert.equal(await increment(harness, 2), 1);
      // Without cluster ids, n1 gets as far as telling the founders that it knows other disks of theirs.
      await assertApart(harness, upgrade === 'manual' ? 'unavailable' : '1');
    }),
  );
}

test('nodes that 0.11.0 has dropped from the list stay apart', withSides, (t) =>
  withRelease(t, lastReleaseWithSides, {}, async (harness) => {
    relist(harness, [1], { quorum: { n: 1, r: 1, w: 1 } });
    await restart(harness, 'the earlier release');
    await put(harness, 1, { invoice: '7000' });
    relist(harness, [1, 2, 3], { quorum: { n: 3, r: 2, w: 2 } });
    await restart(harness, 'the earlier release', harness.cluster.nodes.slice(1));
    assert.equal(await increment(harness, 2), 1);
    await assertApart(harness);
  }),
);

test('a dropped node joins on an empty disk, although no member remembers its old one', withSides, (t) =>
  withRelease(t, lastReleaseWithSides, { nodes: 4 }, async (harness) => {
    await put(harness, 1, { invoice: '7000' });
    relist(harness, [1, 2, 3]);
    await restart(harness, 'the earlier release');
    // A restore by that release keeps the list of dropped nodes, but not the known peers.
    for (const machine of harness.cluster.nodes) {
      await machine.stop();
      machine.disk.removeNow(knownPeersPath);
    }
    await restart(harness, 'this release');
    await join(harness, 4);
    await awaitOneCluster(harness);
    await apply(harness);
    assert.equal(await read(harness, 4, 'invoice'), '7000');
  }),
);
