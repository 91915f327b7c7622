/**
 * Changes the expiry of a sibling without rewriting it, for active-active keys.
 *
 * A rewrite would be a new sibling, which survives a concurrent delete and hides a concurrent write. An expiry update instead names the
 * sibling by its dot, and has no value. So it cannot revive that sibling or replace another one.
 *
 * Each sibling's expiry is a last-write-wins register: the state keeps the latest update, and the join copies its expiry into the sibling,
 * where readers find it. An update that arrives before its sibling waits in the state. If the sibling never arrives because its tombstone
 * has been purged, the update is collected at the tombstone floor. Updates are not in the causal context, so they do not make it grow.
 */

import { compareTimes, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import { compareDots, formatDot, type Dot } from '../record/dot.ts';

export interface ExpiryUpdate {
  readonly siblingDot: Dot;
  /** The timestamp of the write that made the update. */
  readonly time: HlcTime;
  /** The sibling's new expiry time (wall ms); 0 if it never expires. */
  readonly expiresAtMs: number;
}

/** Returns the latest update of each sibling, sorted by the sibling's dot. The expiry breaks a tie, so the input order does not matter. */
export function selectLatestUpdates(updates: readonly ExpiryUpdate[]): readonly ExpiryUpdate[] {
  const sorted = updates.toSorted(
    (left, right) =>
      compareDots(left.siblingDot, right.siblingDot) ||
      compareTimes(left.time, right.time) ||
      left.expiresAtMs - right.expiresAtMs,
  );
  return [...indexBySibling(sorted).values()];
}

/** Gives each sibling the expiry of its update, if it has one. */
export function applyExpiryUpdates<Sibling extends { readonly dot: Dot; readonly expiresAtMs: number }>(
  siblings: readonly Sibling[],
  updates: readonly ExpiryUpdate[],
): readonly Sibling[] {
  if (updates.length === 0) return siblings;
  const updatesBySibling = indexBySibling(updates);
  return siblings.map((sibling) => {
    const update = updatesBySibling.get(formatDot(sibling.dot));
    return update === undefined ? sibling : { ...sibling, expiresAtMs: update.expiresAtMs };
  });
}

/** Of several updates of one sibling, the last in the list is kept. */
function indexBySibling(updates: readonly ExpiryUpdate[]): ReadonlyMap<string, ExpiryUpdate> {
  return new Map(updates.map((update) => [formatDot(update.siblingDot), update]));
}
