/**
 * Describes an earlier release, which some simulated nodes run until their cluster is upgraded. This tests mixed-version clusters under all
 * faults. Tests load the real code of that release from the Git history (`test/support/releases/`). Outside those tests, the current code
 * stands in for the earlier release.
 */

import { startCaches } from '../node/start-caches.ts';
import { NodeProcess } from '../node/node-process.ts';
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

/** Emulates an earlier release: runs the current code, but advertises compatibility levels only up to `level`. */
export function emulateRelease(level: number): OtherRelease {
  return { level, NodeProcess, openLogStore, StoreCaches, serveCaches: startCaches };
}
