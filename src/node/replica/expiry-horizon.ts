/** Decides from when the value of an expired version may be dropped, although the tombstone floor has not passed the version yet. */

import type { Timing } from '../../core/config.ts';
import type { TimeBounds } from '../../core/clock/time-bounds.ts';

export interface HorizonInputs {
  readonly nodeClock: { timeBounds(): TimeBounds };
  readonly config: { readonly timing: Pick<Timing, 'floorLagMs'> };
}

/**
 * The expiry horizon: a value that expired at or before this time is never needed again. 0 if no value may be dropped.
 *
 * The horizon trails the time that a majority of the clocks has passed, so a minority of fast clocks cannot move it. It trails by as much as
 * the tombstone floor does, so no value is dropped earlier than a healthy cluster could have purged it.
 */
export function expiryHorizonMs({ nodeClock, config }: HorizonInputs, time = nodeClock.timeBounds()): number {
  return Math.max(0, time.earliestMs - config.timing.floorLagMs);
}
