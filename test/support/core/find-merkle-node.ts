import { merkleFanOut, type MerkleNode } from '../../../src/core/merkle/merkle-tree.ts';
import type { Token } from '../../../src/core/ring/token.ts';

/** The Merkle tree node that covers `token` at the given depth. */
export function findMerkleNode(
  token: Token,
  options: { readonly depth: number; readonly partitions: number },
): MerkleNode {
  const { depth, partitions } = options;
  const partitionBits = Math.log2(partitions);
  // Use the upper 48 bits of the token. They are enough to identify any tree node, and fit exactly in a double.
  const upper = token.high * 0x1_0000 + (token.low >>> 16);
  const fixed = Math.floor(upper / 2 ** (48 - partitionBits - Math.log2(merkleFanOut) * depth));
  const partition = Math.floor(fixed / merkleFanOut ** depth);
  return { partition, depth, prefix: fixed - partition * merkleFanOut ** depth };
}
