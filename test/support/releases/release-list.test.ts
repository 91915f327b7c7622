import assert from 'node:assert/strict';
import { test } from 'node:test';

import { latestLevel } from '../../../src/core/ring/cluster-level.ts';
import { supportedEarlierLevels } from '../../../src/sim/other-release.ts';
import { supportedReleases } from './release-list.ts';

test('the list has a release of each level that is guaranteed to serve beside this one', () => {
  assert.deepEqual(
    supportedReleases.map(({ level }) => level).filter((level) => level < latestLevel),
    supportedEarlierLevels,
    'a level was opened: add the last release before it to test/support/releases/release-list.ts',
  );
});
