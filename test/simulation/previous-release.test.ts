/**
 * The real code of former releases serves beside this one under all faults. Each start of a node picks one of the two, on the same
 * disk, until the cluster is upgraded and its compatibility level rises.
 */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { after, before, describe, test } from 'node:test';

import { featureLevels } from '../../src/core/ring/cluster-level.ts';
import type { OtherRelease } from '../../src/sim/other-release.ts';
import { loadPreviousRelease, withoutRelease } from '../support/releases/previous-release.ts';
import {
  consensusPaths,
  runMixedVersionSeeds,
  upgradePlan,
  withWorkerPrecaution,
} from '../support/releases/mixed-seeds.ts';
import { supportedReleases } from '../support/releases/release-list.ts';
import { apiOf, bytes, kill, second, someValue, withSimCluster } from '../support/replica/sim-harness.ts';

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
];

for (const release of supportedReleases) {
  describe(`beside ${release.commit} (level ${release.level})`, { skip: withoutRelease(release) }, () => {
    let nodes: OtherRelease;
    let folder: string;
    before(async () => ({ nodes, folder } = await loadPreviousRelease(release)));
    after(() => rm(folder, { recursive: true, force: true }));

    for (const quorumMode of ['sloppy', 'strict'] as const) {
      const countsHints = quorumMode === 'sloppy' && release.level < featureLevels.separateMachines;
      test(`on N machines with a ${quorumMode} quorum, ${countsHints ? 'only an old' : 'no'} coordinator counts the hints of workers`, () =>
        withSimCluster({ nodes: 9, workers: 3, quorumMode, earlierRelease: nodes }, async (harness) => {
          const key = bytes('key');
          const downIds = harness.node(1).placementOf(key).owners.slice(1);
          for (const node of harness.nodes) if (downIds.includes(node.id)) kill(node);
          await harness.world.sleep(5 * second);
          for (const isOld of [true, false]) {
            const coordinator = harness.nodes.find(
              (node) => node.isServing && node.runsEarlierRelease === isOld,
            );
            const { kind } = await apiOf(coordinator).put({ key, value: someValue });
            assert.equal(kind === 'stored', isOld && countsHints, `${isOld ? 'old' : 'new'}: ${kind}`);
          }
        }));
    }

    for (const scenario of scenarios) {
      test(`the guarantees of ${scenario} hold during an upgrade`, async () => {
        const paths =
          { 'group-transfers': consensusPaths(nodes), 'mixed-writes': ['mixed.transaction'] }[scenario] ?? [];
        await runMixedVersionSeeds(nodes, {
          planOf: (seed) => withWorkerPrecaution(upgradePlan(seed, scenario), nodes),
          paths,
          firstSeed,
          seeds,
        });
      });
    }
  });
}
