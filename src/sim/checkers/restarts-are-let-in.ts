/**
 * Checks that an ordinary restart is never mistaken for a disk rollback. As long as a node's disk retains all fsynced data, its peers must
 * accept it after any crash. Rejecting it would needlessly keep it out of the cluster.
 */

import { losesDurableBytes, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { Violation } from './broken-promise.ts';

/** `doubted` is the number of times that a peer rejected a node because its disk seemed to be rolled back. */
export function restartsAreLetIn(evidence: {
  readonly plan: SwarmPlan;
  readonly doubted: number;
}): Violation[] {
  const { plan, doubted } = evidence;
  if (doubted === 0 || plan.durability.mode !== 'always' || losesDurableBytes(plan)) return [];
  const message = `peers rejected a restarted node ${doubted} times, although no disk had lost durable data`;
  return [{ guarantee: 'restarts-are-let-in', key: undefined, message }];
}
