/**
 * Checks convergence: some time after the last fault all replicas of a key hold the same bytes, even without reads.
 *
 * The checker compares both the bytes and the Merkle hashes (`sums`) that anti-entropy uses. Comparing only hashes could miss a bug in the
 * hashing. Comparing only bytes could miss hashes that differ for equal data, which would keep anti-entropy busy forever.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { describeVersion } from '../narrator.ts';
import { equalHashes, type RangeHash } from '../../core/merkle/range-hash.ts';
import type { Violation } from './broken-promise.ts';

export interface CopiesOfKey {
  readonly key: string;
  /** The copy on each replica's own disk. */
  readonly copies: readonly { readonly node: string; readonly record: StoredRecord | undefined }[];
}

export interface SumsOfPartition {
  readonly partition: number;
  /** The partition's Merkle root hash on each replica. */
  readonly sums: readonly { readonly node: string; readonly sum: RangeHash }[];
}

export function replicasConverge(evidence: {
  readonly copies: readonly CopiesOfKey[];
  readonly sums?: readonly SumsOfPartition[];
}): Violation[] {
  const broken: Violation[] = (evidence.sums ?? []).flatMap(({ partition, sums }) => {
    const [first] = sums;
    if (first === undefined || sums.every(({ sum }) => equalHashes(sum, first.sum))) return [];
    const counts = sums.map(({ node, sum }) => `${node}: ${sum.count} versions`).join(', ');
    const message = `the Merkle hashes of partition ${partition} differ: ${counts}`;
    return [{ guarantee: 'replicas-converge', key: undefined, message }];
  });
  for (const { key, copies } of evidence.copies) {
    const first = copies[0]?.record;
    if (copies.every(({ record }) => isSame(record, first))) continue;
    const held = copies.map(
      ({ node, record }) => `${node}: ${record === undefined ? 'nothing' : describeVersion(record.version)}`,
    );
    broken.push({ guarantee: 'replicas-converge', key, message: `the replicas differ: ${held.join(', ')}` });
  }
  return broken;
}

function isSame(left: StoredRecord | undefined, right: StoredRecord | undefined): boolean {
  if (left === undefined || right === undefined) return left === right;
  return equalBytes(left.bytes, right.bytes);
}
