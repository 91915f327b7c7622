/**
 * Keeps optional transactions away from the records that other clients are updating (`MultiKeyUpdateRequest.yieldsToContention`).
 *
 * A transaction holds each of its records until the slowest of them is written, and one conflict aborts it as a whole. So a *yielding* update
 * takes no leases, and is refused instead. It also heeds weaker signs of contention than those that make an ordinary update take a lease.
 */

import { actorNodeId } from '../../core/record/dot.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { ContendedRecords } from '../consensus/contended-records.ts';
import type { NamedKey, PendingUpdate } from '../consensus/pending-update.ts';

const contendedRefusal = { code: 'OVERLOADED', message: 'other clients are updating the same keys' } as const;

export class YieldingUpdates {
  readonly #getNodeContext: () => NodeContext;
  /** The yielding updates of several records. Settled ones are removed when the next update arrives. */
  readonly #inFlight = new Set<PendingUpdate>();
  /** The records on which another client of this node has met a yielding update. */
  readonly #collisions: ContendedRecords;

  constructor(nodeContext: () => NodeContext) {
    this.#getNodeContext = nodeContext;
    this.#collisions = new ContendedRecords(nodeContext().clock);
  }

  /** Called for each update of a client. */
  onEnqueued(update: PendingUpdate): void {
    if (this.#inFlight.size > 0) {
      for (const other of this.#inFlight) {
        if (other.isSettled) this.#inFlight.delete(other);
        else if (!yields(update))
          for (const key of update.records) if (other.uses(key)) this.#collisions.add(key);
      }
    }
    if (yields(update)) this.#inFlight.add(update);
  }

  /** Whether a new yielding update should leave a record out. */
  shouldAvoid(key: NamedKey): boolean {
    return this.#collisions.has(key) || isUpdatedElsewhere(key, this.#getNodeContext());
  }
}

/** Refuses the yielding updates of a batch that would have to take leases. Returns whether there were any. */
export function refuseYielding(updates: readonly PendingUpdate[]): boolean {
  const yielding = updates.filter(yields);
  for (const update of yielding) update.fail(contendedRefusal);
  return yielding.length > 0;
}

/** Like `refuseYielding`, for updates of a record that another node is updating. A script may have found that record only when it ran. */
export function refuseIfUpdatedElsewhere(
  updates: readonly PendingUpdate[],
  nodeContext: NodeContext,
): boolean {
  if (!updates.some(yields)) return false;
  return refuseYielding(
    updates.filter(({ records }) => records.some((key) => isUpdatedElsewhere(key, nodeContext))),
  );
}

/** Whether this node's copy of a record is a recent update by another node. */
export function isUpdatedElsewhere({ token }: NamedKey, { replica, clock, config }: NodeContext): boolean {
  const dot = replica.promises.consensusDot(token);
  if (dot === undefined || clock.wallNow() - dot.wallMs >= replicaLimits.contentionMs) return false;
  return !isOwnNode(dot.actor, config);
}

/** Whether an actor is this process, or another worker of its node. A pipeline's own updates run on all of them. */
export function isOwnNode(actor: string, { id, members }: NodeContext['config']): boolean {
  const nodeOf = (memberId: string): string =>
    members.find((member) => member.id === memberId)?.node ?? memberId;
  return nodeOf(actorNodeId(actor)) === nodeOf(id);
}

/** An update with an earlier attempt must go on, to learn the outcome of that attempt. */
export function yields({ request, isMultiRecord, wasAttempted }: PendingUpdate): boolean {
  return request.yieldsToContention === true && isMultiRecord && !wasAttempted;
}
