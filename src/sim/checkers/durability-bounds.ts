/**
 * Checks that the weaker durability levels lose no more data than documented. Levels `interval` and `never` may lose writes only in a power
 * loss. With `interval`, the loss is limited to one fsync interval of writes.
 *
 * A simulated disk records the time of its oldest unsynced write, so the possible loss is known exactly. A write may be lost only if at
 * least W nodes lost power while it may have been unsynced on their disks. With fewer such nodes, at least one copy survives.
 */

import type { Durability } from '../../core/config.ts';
import type { WriteOperation } from '../clients/history.ts';
import type { PowerLoss } from '../disk/power-loss.ts';
import type { Violation } from './violation.ts';

const guarantee = 'losses-stay-within-the-level';

/**
 * Whether at least W replicas may have lost a write, either in a power loss or because they are among the `unreliableNodes`. Such a node's disk may lose even
 * fsynced data.
 */
export function mayBeLostInPowerLoss(
  write: WriteOperation,
  powerLosses: readonly PowerLoss[],
  unreliableNodes: ReadonlySet<string> = new Set(),
): boolean {
  const outcome = write.end?.outcome;
  if (write.end === undefined || outcome?.kind !== 'stored') return true;
  const { micros } = write.end;
  const overlappingLosses = powerLosses.filter(
    ({ atMicros, durableUntilMicros }) => atMicros >= write.startMicros && durableUntilMicros <= micros,
  );
  return new Set([...unreliableNodes, ...overlappingLosses.map(({ node }) => node)]).size >= outcome.required;
}

export function checkDurabilityBounds(input: {
  readonly durability: Durability;
  readonly powerLosses: readonly PowerLoss[];
  /** How late an fsync may be, because of late timers, slow disks or paused processes. */
  readonly slackMicros: number;
}): Violation[] {
  const { durability, powerLosses, slackMicros } = input;
  // `always` acknowledges only fsynced writes, and `never` sets no bound.
  if (durability.mode !== 'interval') return [];
  const { intervalMs } = durability;
  const violations: Violation[] = [];
  for (const { node, atMicros, durableUntilMicros, servingSinceMicros } of powerLosses) {
    // The bound does not apply to unsynced data that an earlier process left behind, since nothing fsyncs it until the next start.
    if (servingSinceMicros === undefined || servingSinceMicros > durableUntilMicros) continue;
    const unsyncedMs = (atMicros - durableUntilMicros) / 1_000;
    if (unsyncedMs <= intervalMs + slackMicros / 1_000) continue;
    const message = `${node} lost power with ${Math.round(unsyncedMs)} ms of its log not fsynced; the durability level allows ${intervalMs} ms`;
    violations.push({ guarantee, key: undefined, message });
  }
  return violations;
}
