/**
 * Checks that an ordinary restart is never mistaken for a disk rollback. As long as a node's disk retains all fsynced data, its peers must
 * accept it after any crash. Rejecting it would needlessly keep it out of the cluster.
 */

import { canLoseDurableData, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { Violation } from './violation.ts';

/** `rejectionCount` is the number of times that a peer rejected a node because its disk seemed to be rolled back. */
export function checkRestartsAdmitted(input: {
  readonly plan: SwarmPlan;
  readonly rejectionCount: number;
}): Violation[] {
  const { plan, rejectionCount } = input;
  if (rejectionCount === 0 || plan.durability.mode !== 'always' || canLoseDurableData(plan)) return [];
  const message = `peers rejected a restarted node ${rejectionCount} times, although no disk had lost durable data`;
  return [{ guarantee: 'restarts-are-let-in', key: undefined, message }];
}
