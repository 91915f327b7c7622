/**
 * Describes an earlier release, which some simulated nodes run until their cluster is upgraded. This tests mixed-version clusters under all
 * faults. Tests load the real code of that release from the Git history (`test/support/releases/`). Outside those tests, the current code
 * stands in for the earlier release.
 */

import { firstLevel, latestLevel } from '../core/ring/cluster-level.ts';
import { startCaches } from '../replica/caches/start-caches.ts';
import { NodeProcess } from '../replica/node-process.ts';
import { StoreCaches } from '../storage/caches/store-caches.ts';
import { openLogStore } from '../storage/log-store.ts';

/** The entry points of a release that a simulated machine calls. */
export interface OtherRelease {
  /** The latest compatibility level that the release supports. */
  readonly level: number;
  readonly NodeProcess: Pick<typeof NodeProcess, 'start'>;
  readonly openLogStore: typeof openLogStore;
  readonly StoreCaches: typeof StoreCaches;
  readonly serveCaches: typeof startCaches;
}

/** The two previous compatibility levels. The last release of each is guaranteed to interoperate with this release. */
export const supportedEarlierLevels: readonly number[] = [latestLevel - 2, latestLevel - 1];

/**
 * The levels from which a simulated upgrade may start, picked at random. `firstLevel` is included because nodes still support it. The other
 * levels are listed twice, so that they are picked more often.
 */
export const upgradeStartLevels: readonly number[] = [
  firstLevel,
  ...supportedEarlierLevels,
  ...supportedEarlierLevels,
];

/** Emulates an earlier release: runs the current code, but advertises compatibility levels only up to `level`. */
export function emulateRelease(level: number): OtherRelease {
  return { level, NodeProcess, openLogStore, StoreCaches, serveCaches: startCaches };
}
