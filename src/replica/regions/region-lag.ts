/**
 * The replication lag between regions. Each node reports in its heartbeats the lag of the partitions that it compares with the other region
 * (region-anti-entropy.ts). So all nodes of both regions know the lag of both.
 *
 * The Merkle hashes of the two regions can't show the lag: under continuous writes they always differ by the records in flight.
 */

import type { NodeCondition, RegionLag } from '../../protocol/messages.ts';

/** The lag of a region, from the heartbeats of its nodes; undefined if none has reported a lag. */
export function lagOf(conditions: readonly (NodeCondition | undefined)[]): RegionLag | undefined {
  const told = conditions.flatMap((condition) => condition?.regionLag ?? []);
  if (told.length === 0) return undefined;
  return {
    ms: Math.max(...told.map(({ ms }) => ms)),
    partitions: told.reduce((sum, { partitions }) => sum + partitions, 0),
  };
}
