/**
 * An earlier release, which some nodes run until their cluster is upgraded, so that mixed-version clusters are tested under all faults.
 * Tests load the real code of that release from the history of the repository (`test/support/releases/`). Otherwise the current code stands
 * in for it.
 */

import { firstLevel, latestLevel } from '../core/ring/cluster-level.ts';
import { serveCaches } from '../replica/caches/serve-caches.ts';
import { NodeProcess } from '../replica/node-process.ts';
import { StoreCaches } from '../storage/caches/store-caches.ts';
import { openLogStore } from '../storage/log-store.ts';

/** The entry points of a release that a simulated machine calls. */
export interface OtherRelease {
  /** The latest compatibility level (version of formats and protocols) that the release supports. */
  readonly level: number;
  readonly NodeProcess: Pick<typeof NodeProcess, 'start'>;
  readonly openLogStore: typeof openLogStore;
  readonly StoreCaches: typeof StoreCaches;
  readonly serveCaches: typeof serveCaches;
}

/** The compatibility levels of the releases that are guaranteed to work with this release: the last two. */
export const supportedEarlierLevels: readonly number[] = [latestLevel - 2, latestLevel - 1];

/** The levels from which a simulated upgrade may start. Nodes still support the first level, so it is included too, with less weight. */
export const drawnEarlierLevels: readonly number[] = [
  firstLevel,
  ...supportedEarlierLevels,
  ...supportedEarlierLevels,
];

/** The current code, announcing that it supports compatibility levels only up to `level`. */
export function presentProgramAt(level: number): OtherRelease {
  return { level, NodeProcess, openLogStore, StoreCaches, serveCaches };
}
