/**
 * The shape of a partition's Merkle tree: which tokens each tree node covers.
 *
 * The root (depth 0) covers the whole partition, and each tree node has 16 children, selected by the next four bits of the token (Merkle
 * 1987; DeCandia et al. 2007, §4.7). The storage engine keeps only the root's hash. It computes the hash of any other tree node on demand,
 * from the records in that node's token range. Those records are adjacent in the ordered index.
 *
 * Nodes below the root are needed only where replicas differ, and keeping them would cost 8 to 20 bytes per key and up to 8 additions per
 * write. The roots are recomputed when the index is loaded, because a tree on disk, as in Riak, could disagree with the data. A root covers
 * all versions, so a comparison up to a timestamp must scan a recently written partition.
 */

import { assert } from '../errors.ts';
import type { TokenRange } from '../ring/token.ts';

/** A node in the Merkle tree of one partition. */
export interface MerkleNode {
  readonly partition: number;
  /** The distance from the root: from 0 to `merkleDepthMax`. */
  readonly depth: number;
  /** The `4 × depth` bits that all tokens under this node have in common, after the bits of the partition number. */
  readonly prefix: number;
}

/** The number of children per node. With 16, a single difference among 16 million versions is found in six round trips. */
export const merkleFanOut = 16;
/** Maximum depth, at which the prefix has 32 bits. With four billion leaves per partition, a leaf rarely contains two keys. */
export const merkleDepthMax = 8;

const tokenBits = 64;
const bitsPerLevel = 4;

/** The node that covers a whole partition. */
export function merkleRoot(partition: number): MerkleNode {
  return { partition, depth: 0, prefix: 0 };
}

/** Returns the children of a node in token order. A node at `merkleDepthMax` has no children. */
export function merkleChildren(node: MerkleNode): readonly MerkleNode[] {
  if (node.depth >= merkleDepthMax) return [];
  const { partition, depth, prefix } = node;
  return Array.from({ length: merkleFanOut }, (_, child) => ({
    partition,
    depth: depth + 1,
    prefix: prefix * merkleFanOut + child,
  }));
}

/** Whether a tree node received from a peer is valid in a cluster with `partitionCount` partitions. */
export function isValidMerkleNode(node: MerkleNode, partitionCount: number): boolean {
  return (
    isIndexBelow(node.partition, partitionCount) &&
    isIndexBelow(node.depth, merkleDepthMax + 1) &&
    isIndexBelow(node.prefix, merkleFanOut ** node.depth)
  );
}

/** Returns the token range that a node covers. `partitionCount` is the partition count: a power of two, at most 2^16. */
export function merkleRange(node: MerkleNode, partitionCount: number): TokenRange {
  assert(isValidMerkleNode(node, partitionCount), 'expected a valid Merkle tree node');
  const prefixBits = Math.log2(partitionCount) + bitsPerLevel * node.depth;
  // `prefixValue` is less than 2^48, so the floating-point arithmetic that follows is exact.
  const prefixValue = node.partition * merkleFanOut ** node.depth + node.prefix;
  if (prefixBits <= 32) {
    const width = 2 ** (32 - prefixBits);
    return {
      first: { high: prefixValue * width, low: 0 },
      last: { high: (prefixValue + 1) * width - 1, low: 0xffff_ffff },
    };
  }
  const width = 2 ** (tokenBits - prefixBits);
  const high = Math.floor(prefixValue / 2 ** (prefixBits - 32));
  const low = (prefixValue - high * 2 ** (prefixBits - 32)) * width;
  return { first: { high, low }, last: { high, low: low + width - 1 } };
}

function isIndexBelow(value: number, end: number): boolean {
  return Number.isInteger(value) && value >= 0 && value < end;
}
