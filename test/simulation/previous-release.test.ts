/**
 * The real code of former releases serves beside this one under all faults. Each start of a node picks one of the two, on the same
 * disk, until the cluster is upgraded and its compatibility level rises.
 */

import { rm } from 'node:fs/promises';
import { after, before, describe, test } from 'node:test';

import type { OtherRelease } from '../../src/sim/other-release.ts';
import { loadPreviousRelease, withoutRelease } from '../support/releases/previous-release.ts';
import { consensusPaths, runMixedVersionSeeds, upgradePlan } from '../support/releases/mixed-seeds.ts';
import { supportedReleases } from '../support/releases/release-list.ts';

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

    for (const scenario of scenarios) {
      test(`the guarantees of ${scenario} hold during an upgrade`, async () => {
        const paths =
          { 'group-transfers': consensusPaths(nodes), 'mixed-writes': ['mixed.transaction'] }[scenario] ?? [];
        await runMixedVersionSeeds(nodes, {
          planOf: (seed) => upgradePlan(seed, scenario),
          paths,
          firstSeed,
          seeds,
        });
      });
    }
  });
}
