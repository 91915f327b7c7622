/** A rolling upgrade from the last release. It has a file of its own, because the gate runs it. */

import { releases } from '../support/releases/release-list.ts';
import { testUpgradeFrom } from './upgrade-under-load.ts';

for (const release of releases.slice(-1)) testUpgradeFrom(release);
