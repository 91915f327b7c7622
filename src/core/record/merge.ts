/**
 * Conflict resolution for all keys except those that keep siblings (siblings/sibling-state.ts).
 *
 * `mergeRecords` is commutative, associative and idempotent. Client writes, read repair, hinted handoff, anti-entropy, snapshot loading and
 * log replay therefore all reduce to one operation: send a record to a replica and merge it there.
 *
 * The last write wins: versions are ordered by their `dot`. If a fault gives two versions the same `dot`, the
 * tie is broken by tombstone flag, checksum, expiry and finally the raw bytes, so that all replicas still converge.
 */

import { compareBytes } from '../bytes/bytes.ts';
import { compareDots } from './dot.ts';
import { assert } from '../errors.ts';
import type { StoredRecord, VersionFingerprint } from './record.ts';

/** Compares two versions by their fingerprints. The greater version wins a merge; equal fingerprints give zero. */
export function compareVersions(left: VersionFingerprint, right: VersionFingerprint): number {
  return (
    compareDots(left.dot, right.dot) ||
    Number(left.tombstone) - Number(right.tombstone) ||
    left.checksum - right.checksum ||
    left.expiresAtMs - right.expiresAtMs
  );
}

/** Merges two records of the same key, and returns the winner unchanged. */
export function mergeRecords(left: StoredRecord, right: StoredRecord): StoredRecord {
  assert(compareBytes(left.key, right.key) === 0, 'records to be merged must have the same key');
  const order = compareVersions(left.version, right.version) || compareBytes(left.bytes, right.bytes);
  return order >= 0 ? left : right;
}

/** Whether `incoming` would replace a replica's stored version. */
export function supersedes(incoming: VersionFingerprint, stored: VersionFingerprint | undefined): boolean {
  return stored === undefined || compareVersions(incoming, stored) > 0;
}
