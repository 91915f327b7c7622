/**
 * The shape of a partition's Merkle tree: which tokens each tree node covers.
 *
 * The root (depth 0) covers the whole partition, and each tree node has 16 children, selected by the next four bits of the token (Merkle
 * 1987; DeCandia et al. 2007, §4.7). The storage engine keeps only the root's hash. It computes the hash of any other tree node on demand,
 * from the records in that node's token range. Those records are adjacent in the ordered index.
 */

import { assert } from '../errors.ts';
import type { TokenRange } from '../ring/token.ts';

/** A node in the Merkle tree of one partition. */
export interface TreeNode {
  readonly partition: number;
  /** The distance from the root: from 0 to `treeDepthMax`. */
  readonly depth: number;
  /** The `4 × depth` bits that all tokens under this node have in common, after the bits of the partition number. */
  readonly prefix: number;
}

/** The number of children per node. With 16, a single difference among 16 million versions is found in six round trips. */
export const treeFanOut = 16;
/** Maximum depth, at which the prefix has 32 bits. With four billion leaves per partition, a leaf rarely contains two keys. */
export const treeDepthMax = 8;

const tokenBits = 64;
const bitsPerLevel = 4;

/** The node that covers a whole partition. */
export function treeRoot(partition: number): TreeNode {
  return { partition, depth: 0, prefix: 0 };
}

/** Returns the children of a node in token order. A node at `treeDepthMax` has no children. */
export function treeChildren(node: TreeNode): readonly TreeNode[] {
  if (node.depth >= treeDepthMax) return [];
  const { partition, depth, prefix } = node;
  return Array.from({ length: treeFanOut }, (_, child) => ({
    partition,
    depth: depth + 1,
    prefix: prefix * treeFanOut + child,
  }));
}

/** Whether a tree node received from a peer is valid in a cluster with `partitions` partitions. */
export function isTreeNode(node: TreeNode, partitions: number): boolean {
  return (
    isBelow(node.partition, partitions) &&
    isBelow(node.depth, treeDepthMax + 1) &&
    isBelow(node.prefix, treeFanOut ** node.depth)
  );
}

/** Returns the token range that a node covers. `partitions` is the partition count: a power of two, at most 2^16. */
export function treeRange(node: TreeNode, partitions: number): TokenRange {
  assert(isTreeNode(node, partitions), 'expected a valid Merkle tree node');
  const fixedBits = Math.log2(partitions) + bitsPerLevel * node.depth;
  // `fixed` is less than 2^48, so the floating-point arithmetic that follows is exact.
  const fixed = node.partition * treeFanOut ** node.depth + node.prefix;
  if (fixedBits <= 32) {
    const width = 2 ** (32 - fixedBits);
    return {
      first: { high: fixed * width, low: 0 },
      last: { high: (fixed + 1) * width - 1, low: 0xffff_ffff },
    };
  }
  const width = 2 ** (tokenBits - fixedBits);
  const high = Math.floor(fixed / 2 ** (fixedBits - 32));
  const low = (fixed - high * 2 ** (fixedBits - 32)) * width;
  return { first: { high, low }, last: { high, low: low + width - 1 } };
}

function isBelow(value: number, end: number): boolean {
  return Number.isInteger(value) && value >= 0 && value < end;
}
