/**
 * Records which data a power loss may destroy. The simulated disk tracks the time of the log's oldest unsynced write, and only data written
 * since then is at risk.
 */

import type { NodeId } from '../../core/config.ts';
import type { SimDisk } from './sim-disk.ts';

export interface PowerLoss {
  readonly node: NodeId;
  readonly atMicros: number;
  /** All data written to the log before this time was durable when the power failed. */
  readonly durableUntilMicros: number;
  /** When the process started serving; undefined if the node was not serving. */
  readonly servingSinceMicros: number | undefined;
}

export function describePowerLoss(
  atMicros: number,
  { id, disk }: { readonly id: NodeId; readonly disk: SimDisk },
  servingSinceMicros: number | undefined,
): PowerLoss {
  const durableUntilMicros = disk.unsyncedSinceMicros('log/', '.seg') ?? atMicros;
  return { node: id, atMicros, durableUntilMicros, servingSinceMicros };
}
