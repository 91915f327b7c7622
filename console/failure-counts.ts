/** Counts failed and slow requests. Nodes list only their most recent requests, so a count may be a lower bound. */

import type { RequestsPage } from '../src/frontends/http/console/console-schemas.ts';

export interface RequestCount {
  readonly count: number;
  /** Whether the true count may be higher than `count`. */
  readonly isLowerBound: boolean;
}

/** A list of this length or more may have been truncated. A node lists up to 50 failures per second and, by default, 128 slow requests. */
const failuresListedMin = 50;
const slowListedMin = 128;

/** The number of failures in the last ten minutes. Only the last minute is counted exactly. */
export function countFailed({ failed, failed_last_minute: lastMinute }: RequestsPage): RequestCount {
  const count = Math.max(failed.length, lastMinute);
  return { count, isLowerBound: count > failed.length || count >= failuresListedMin };
}

export function countSlow({ slow }: RequestsPage): RequestCount {
  return { count: slow.length, isLowerBound: slow.length >= slowListedMin };
}

/** Formats a count as `12`, or as `200+` if it is a lower bound. */
export function formatRequestCount({ count, isLowerBound }: RequestCount): string {
  return `${count.toLocaleString('en')}${isLowerBound ? '+' : ''}`;
}
