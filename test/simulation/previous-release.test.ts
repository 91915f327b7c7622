/**
 * The real code of the last release serves beside this one under all faults. Each start of a node picks one of the two, on the same
 * disk, until the cluster is upgraded and its compatibility level rises.
 */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { after, before, describe, test } from 'node:test';

import type { OtherRelease } from '../../src/sim/other-release.ts';
import { bytes, second, withSimCluster } from '../support/node/sim-harness.ts';
import { loadPreviousRelease, withoutRelease } from '../support/releases/previous-release.ts';
import { consensusPaths, runMixedVersionSeeds, upgradePlan } from '../support/releases/mixed-seeds.ts';
import { lastRelease } from '../support/releases/release-list.ts';

/** Seeds of each scenario. More are for changes of what nodes send or store: see docs/internals/extending.md. */
const seeds = Number(process.env['SEEDS'] ?? 1);
const firstSeed = Number(process.env['FIRST_SEED'] ?? 1);
const scenarios = [
  'durable-writes',
  'agreed-changes',
  'group-transfers',
  'siblings',
  'deletes-stay',
  'caches',
  'owners-move',
  'settings-change',
  'mixed-writes',
  'regions',
];

describe(`beside ${lastRelease.commit}`, { skip: withoutRelease(lastRelease) }, () => {
  let nodes: OtherRelease;
  let folder: string;
  before(async () => ({ nodes, folder } = await loadPreviousRelease(lastRelease)));
  after(() => rm(folder, { recursive: true, force: true }));

  for (const scenario of scenarios) {
    test(`the guarantees of ${scenario} hold during an upgrade`, async () => {
      const paths =
        { 'group-transfers': consensusPaths, 'mixed-writes': ['mixed.transaction'] }[scenario] ?? [];
      await runMixedVersionSeeds(nodes, {
        planOf: (seed) => upgradePlan(seed, scenario),
        paths,
        firstSeed,
        seeds,
      });
    });
  }

  test('one upgraded node keeps the last release from evicting keys outside a cache', async () => {
    const options = { earlierRelease: nodes, groups: ['{}'], caches: [{ prefix: '{user', bytes: 100 }] };
    const key = bytes('cart:{user1}');
    let hasRun = false;
    // The first member raises the cutoffs.
    const isWanted = (areEarlier: readonly boolean[]): boolean => areEarlier.join() === 'true,true,false';
    for (let seed = 1; !hasRun; seed++) {
      await withSimCluster({ ...options, seed }, async (harness) => {
        hasRun = isWanted(harness.cluster.nodes.map(({ runsEarlierRelease }) => runsEarlierRelease));
        if (!hasRun) return;
        await harness.node(3).put({ key, value: bytes('x'.repeat(1_000)) });
        await harness.world.sleep(30 * second);
        assert.equal((await harness.node(3).get({ key })).kind, 'found');
      });
    }
  });

  test('nodes with workers keep their guarantees during an upgrade', async () => {
    for (let [seed, runCount] = [firstSeed, 0]; runCount < seeds; seed++) {
      const plan = upgradePlan(seed, 'agreed-changes');
      if (plan.workers === 1) continue;
      await runMixedVersionSeeds(nodes, { planOf: () => plan, paths: [], firstSeed: seed });
      runCount++;
    }
  });
});
