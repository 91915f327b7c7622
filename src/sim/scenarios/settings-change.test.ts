/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { settingsChangePlan } from '../../../test/support/sim/settings-change-plan.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { runSeed } from '../plans/run-seed.ts';
import { settingsChange } from './settings-change.ts';

test('siblings are switched on and off while clients write a key, and no value is lost or comes back [slow]', async () => {
  await coverRarePaths(settingsChangePlan, {
    paths: settingsChange.coveragePoints,
    firstSeed: 1,
    seedsMin: 3,
  });
});

test('an atomic update with an unknown outcome may be read beside a later sibling [slow]', async () => {
  const { violations } = await inMacrotask(() => runSeed(2_260_060_190));
  assert.deepEqual(violations, []);
});
