/**
 * Tombstone garbage collection: decides which versions the replicas of a partition may drop.
 *
 * The tombstone floor is a timestamp up to which all replicas durably hold the same versions, and no node can deliver another version
 * (docs/decisions/0012-deletes-need-no-timer.md). So a tombstone below the floor is no longer needed, and each replica may drop it at any
 * time. From then on, the replica refuses versions older than the floor.
 *
 * Expiry times are compared with the floor, not with a wall clock, so all replicas drop the same versions.
 */

import type { VersionDigest } from './record/record.ts';

/** The initial floor: all versions lie above it. */
export const noFloorMs = 0;

/** Whether a version's timestamp is at or below the floor. */
export function isBelowFloor(version: Pick<VersionDigest, 'dot'>, floorMs: number): boolean {
  return version.dot.wallMs <= floorMs;
}

/** Whether a version can be dropped without changing any read: it is at or below the floor, and is a tombstone or had expired by then. */
export function isCollectable(
  version: Pick<VersionDigest, 'dot' | 'tombstone' | 'expiresAtMs'>,
  floorMs: number,
): boolean {
  const isExpired = version.expiresAtMs !== 0 && version.expiresAtMs <= floorMs;
  return floorMs > noFloorMs && isBelowFloor(version, floorMs) && (version.tombstone || isExpired);
}
