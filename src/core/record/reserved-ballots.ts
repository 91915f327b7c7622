/**
 * compat(level 3): at compatibility level 3, a consensus version also reserves the next ballots for its proposer, which can then use them
 * without a prepare. So replicas must not promise these ballots to any other proposer.
 */

import { hlcCounterMax } from '../hybrid-logical-clock.ts';
import { compareDots, type Dot } from './dot.ts';

/** Number of ballots that a version reserves. */
export const ballotsReserved = 1_024;

/** If `ballot` belongs to another proposer and lies in the range that the version reserves, returns the last reserved ballot. */
export function reservedBallotAgainst(ballot: Dot, { wallMs, counter, actor }: Dot): Dot | undefined {
  const isWithin = ballot.wallMs === wallMs && ballot.counter <= counter + ballotsReserved;
  if (!isWithin || ballot.actor === actor || compareDots(ballot, { wallMs, counter, actor }) < 0)
    return undefined;
  return { wallMs, counter: Math.min(hlcCounterMax, counter + ballotsReserved), actor };
}
