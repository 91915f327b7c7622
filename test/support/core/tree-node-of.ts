import { treeFanOut, type TreeNode } from '../../../src/core/tree/hash-tree.ts';
import type { Token } from '../../../src/core/ring/token.ts';

/** The Merkle tree node at a depth that covers a token. */
export function treeNodeOf(
  token: Token,
  options: { readonly depth: number; readonly partitions: number },
): TreeNode {
  const { depth, partitions } = options;
  const partitionBits = Math.log2(partitions);
  // The upper 48 bits of the token: enough for every node, and exact.
  const upper = token.high * 0x1_0000 + (token.low >>> 16);
  const fixed = Math.floor(upper / 2 ** (48 - partitionBits - Math.log2(treeFanOut) * depth));
  const partition = Math.floor(fixed / treeFanOut ** depth);
  return { partition, depth, prefix: fixed - partition * treeFanOut ** depth };
}
