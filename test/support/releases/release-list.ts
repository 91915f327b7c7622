/**
 * The releases that mixed clusters are tested against, on real nodes and in the simulator. `release-list.test.ts` fails when a new
 * compatibility level is opened and the last release of the level before it is not here.
 */

import { supportedEarlierLevels } from '../../../src/sim/other-release.ts';

export interface Release {
  readonly commit: string;
  /** The latest compatibility level that it speaks. */
  readonly level: number;
}

/** The last release of each level, oldest first. Releases of level 1 have their own handshake, so one of them stays. */
export const releases: readonly Release[] = [
  { commit: 'faf497c', level: 1 },
  { commit: 'db3acec4', level: 3 },
  { commit: '4a021705', level: 4 },
];

/** Those that are guaranteed to serve beside the current program. */
export const supportedReleases: readonly Release[] = releases.filter(({ level }) =>
  supportedEarlierLevels.includes(level),
);
