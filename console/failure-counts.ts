/** The numbers of failed and slow requests. Nodes list only the latest ones, so the length of a list may be a lower bound. */

import type { RequestsPage } from '../src/frontends/http/console/console-schemas.ts';

export interface RequestCount {
  readonly count: number;
  /** There may be more. */
  readonly isLowerBound: boolean;
}

/** A node lists up to 50 failures per second, and by default 128 slow requests. Shorter lists are complete. */
const failuresListedMin = 50;
const slowListedMin = 128;

/** The number of failures in the last ten minutes. Only the last minute is counted exactly. */
export function failedCount({ failed, failed_last_minute: lastMinute }: RequestsPage): RequestCount {
  const count = Math.max(failed.length, lastMinute);
  return { count, isLowerBound: count > failed.length || count >= failuresListedMin };
}

export function slowCount({ slow }: RequestsPage): RequestCount {
  return { count: slow.length, isLowerBound: slow.length >= slowListedMin };
}

/** `12`, or `200+`. */
export function countText({ count, isLowerBound }: RequestCount): string {
  return `${count.toLocaleString('en')}${isLowerBound ? '+' : ''}`;
}
