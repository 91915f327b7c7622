/**
 * Checks that an ordinary restart is never mistaken for a rolled-back disk. If disks keep durable data, peers must accept a node after any
 * crash, since a refusal would keep the node out needlessly.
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
  const message = `peers refused ${doubted} starts of nodes whose disks had kept all durable data`;
  return [{ guarantee: 'restarts-are-let-in', key: undefined, message }];
}
