/**
 * compat(level 3): at that level, a consensus version also reserves the ballots right after it for its proposer, which then uses
 * them without a prepare. So replicas promise these ballots to no other proposer.
 */

import { hlcCounterMax } from '../hybrid-logical-clock.ts';
import { compareDots, type Dot } from './dot.ts';

/** Number of ballots that a version reserves. */
export const ballotsReserved = 1_024;

/** The last ballot that a consensus version reserves, if `ballot` is another proposer's ballot in the reserved range. */
export function reservedBallotAgainst(ballot: Dot, { wallMs, counter, actor }: Dot): Dot | undefined {
  const isWithin = ballot.wallMs === wallMs && ballot.counter <= counter + ballotsReserved;
  if (!isWithin || ballot.actor === actor || compareDots(ballot, { wallMs, counter, actor }) < 0)
    return undefined;
  return { wallMs, counter: Math.min(hlcCounterMax, counter + ballotsReserved), actor };
}
