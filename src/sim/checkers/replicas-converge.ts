/**
 * Checks convergence: some time after the last fault all replicas of a key hold the same bytes, even without reads.
 *
 * The checker compares both the bytes and the Merkle hashes that anti-entropy uses. Comparing only hashes could miss a bug in the
 * hashing. Comparing only bytes could miss hashes that differ for equal data, which would keep anti-entropy busy forever.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { describeVersion } from '../narrator.ts';
import { equalHashes, type RangeHash } from '../../core/merkle/range-hash.ts';
import type { Violation } from './violation.ts';

export interface KeyCopies {
  readonly key: string;
  /** The copy on each replica's own disk. */
  readonly copies: readonly { readonly node: string; readonly record: StoredRecord | undefined }[];
}

export interface PartitionHashes {
  readonly partition: number;
  /** The partition's Merkle root hash on each replica. */
  readonly hashes: readonly { readonly node: string; readonly hash: RangeHash }[];
}

export function checkReplicasConverge(input: {
  readonly copies: readonly KeyCopies[];
  readonly hashes?: readonly PartitionHashes[];
}): Violation[] {
  const violations: Violation[] = (input.hashes ?? []).flatMap(({ partition, hashes }) => {
    const [first] = hashes;
    if (first === undefined || hashes.every(({ hash }) => equalHashes(hash, first.hash))) return [];
    const counts = hashes.map(({ node, hash }) => `${node}: ${hash.count} versions`).join(', ');
    const message = `the Merkle hashes of partition ${partition} differ: ${counts}`;
    return [{ guarantee: 'replicas-converge', key: undefined, message }];
  });
  for (const { key, copies } of input.copies) {
    const first = copies[0]?.record;
    if (copies.every(({ record }) => hasSameBytes(record, first))) continue;
    const descriptions = copies.map(
      ({ node, record }) => `${node}: ${record === undefined ? 'nothing' : describeVersion(record.version)}`,
    );
    violations.push({
      guarantee: 'replicas-converge',
      key,
      message: `the replicas differ: ${descriptions.join(', ')}`,
    });
  }
  return violations;
}

function hasSameBytes(left: StoredRecord | undefined, right: StoredRecord | undefined): boolean {
  if (left === undefined || right === undefined) return left === right;
  return equalBytes(left.bytes, right.bytes);
}
