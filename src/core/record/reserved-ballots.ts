/**
 * compat(level 3): at compatibility level 3, a version written through Paxos also reserves the next ballots for its proposer. The proposer
 * can use these ballots without a prepare phase, so replicas must not promise them to any other proposer.
 */

import { hlcCounterMax } from '../clock/hybrid-logical-clock.ts';
import { compareDots, type Dot } from './dot.ts';

/** Number of ballots that a version reserves. */
export const reservedBallotCount = 1_024;

/**
 * Checks `ballot` against the range that a stored version reserves. If `ballot` is in that range and belongs to another proposer, returns
 * the last reserved ballot. Otherwise returns undefined.
 */
export function findConflictingReservation(ballot: Dot, { wallMs, counter, actor }: Dot): Dot | undefined {
  const isInRange = ballot.wallMs === wallMs && ballot.counter <= counter + reservedBallotCount;
  if (!isInRange || ballot.actor === actor || compareDots(ballot, { wallMs, counter, actor }) < 0)
    return undefined;
  return { wallMs, counter: Math.min(hlcCounterMax, counter + reservedBallotCount), actor };
}
