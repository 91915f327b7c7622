/**
 * An earlier release, which some nodes run until their cluster is upgraded, so that two releases serve together under all faults. Tests
 * load the real code from the history of the repository (`test/support/releases/`). Otherwise the current code plays that release.
 */

import { firstLevel, latestLevel } from '../core/ring/cluster-level.ts';
import { serveCaches } from '../replica/caches/serve-caches.ts';
import { NodeProcess } from '../replica/node-process.ts';
import { StoreCaches } from '../storage/caches/store-caches.ts';
import { openLogStore } from '../storage/log-store.ts';

/** The entry points of a release that a simulated machine calls. */
export interface OtherRelease {
  /** The latest compatibility level that it speaks. */
  readonly level: number;
  readonly NodeProcess: Pick<typeof NodeProcess, 'start'>;
  readonly openLogStore: typeof openLogStore;
  readonly StoreCaches: typeof StoreCaches;
  readonly serveCaches: typeof serveCaches;
}

/** The compatibility levels of the releases that are guaranteed to work with this release: the last two. */
export const supportedEarlierLevels: readonly number[] = [latestLevel - 2, latestLevel - 1];

/** The levels that a seed draws for an upgrade. Nodes still speak the first level, so it is drawn too, but less often. */
export const drawnEarlierLevels: readonly number[] = [
  firstLevel,
  ...supportedEarlierLevels,
  ...supportedEarlierLevels,
];

/** The current code, announcing that it supports compatibility levels only up to `level`. */
export function presentProgramAt(level: number): OtherRelease {
  return { level, NodeProcess, openLogStore, StoreCaches, serveCaches };
}
