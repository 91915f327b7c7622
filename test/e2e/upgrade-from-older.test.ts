/** A rolling upgrade from each release before the last one. */

import { releases } from '../support/releases/release-list.ts';
import { testUpgradeFrom } from './upgrade-under-load.ts';

for (const release of releases.slice(0, -1)) testUpgradeFrom(release);
