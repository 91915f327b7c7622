/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { settingsChangePlan } from '../../../test/support/sim/settings-change-plan.ts';
import { settingsChange } from './settings-change.ts';

test('siblings are switched on and off while clients write a key, and no value is lost or comes back [slow]', async () => {
  await coverRarePaths(settingsChangePlan, {
    paths: settingsChange.coveragePoints,
    firstSeed: 1,
    seedsMin: 3,
  });
});
