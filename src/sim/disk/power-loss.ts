/**
 * Records which data a power loss may destroy, just before it happens. The simulated disk knows the time of the log's oldest unsynced
 * write.
 */

import type { NodeId } from '../../core/config.ts';
import type { SimDisk } from './sim-disk.ts';

export interface PowerLoss {
  readonly node: NodeId;
  readonly atMicros: number;
  /** Data that was written to the log before this time was durable. */
  readonly durableToMicros: number;
  /** When the process had begun to serve; undefined if no process served. */
  readonly servingSinceMicros: number | undefined;
}

export function powerLossAt(
  atMicros: number,
  { id, disk }: { readonly id: NodeId; readonly disk: SimDisk },
  servingSinceMicros: number | undefined,
): PowerLoss {
  const durableToMicros = disk.unsyncedSinceMicros('log/', '.seg') ?? atMicros;
  return { node: id, atMicros, durableToMicros, servingSinceMicros };
}
