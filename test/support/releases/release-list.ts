/**
 * The earlier releases used in mixed-version cluster tests, both on real nodes and in the simulator. When you add a compatibility level,
 * list the last release of the previous level here, or `release-list.test.ts` fails.
 */

import { supportedEarlierLevels } from '../../../src/sim/other-release.ts';

export interface Release {
  readonly commit: string;
  /** The highest compatibility level that the release supports. */
  readonly level: number;
}

/**
 * The last release of each listed level, and the two latest releases, oldest first. Level 1 stays in the list because its releases use a
 * different handshake.
 */
export const releases: readonly Release[] = [
  { commit: 'faf497c', level: 1 },
  { commit: 'db3acec4', level: 3 },
  { commit: '4a021705', level: 4 },
  { commit: 'c19ced35', level: 5 },
  { commit: 'fb6ab3684', level: 6 },
  { commit: '21cc6ea4c', level: 6 },
];

/** The releases that are guaranteed to work in the same cluster as the current release. */
export const supportedReleases: readonly Release[] = releases.filter(
  ({ level }) => level >= Math.min(...supportedEarlierLevels),
);
