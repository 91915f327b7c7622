/** Reads the list of slow requests for `status` and the console, so this file must not import anything that requires Node. */

import type { RequestsPage } from './console-schemas.ts';

/** The default length of a node's slow log. */
const defaultSlowLogMax = 128;

/** Whether more requests may have been slow than a page lists. A node of an earlier release does not say. */
export function hasMoreSlow({ slow, more_slow: hasMore }: RequestsPage): boolean {
  return hasMore ?? slow.length >= defaultSlowLogMax;
}
