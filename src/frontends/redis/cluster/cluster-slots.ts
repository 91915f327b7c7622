/**
 * The hash slots of Redis Cluster. Cluster-mode clients use them to choose a node for each key.
 *
 * In this store, any node serves any key, so slots only spread the load. Each node has a fixed share of the slots. If a node is down, its
 * share is divided among the live nodes. No other slots move.
 */

export const slotCount = 16_384;

/** A node and its client address. `ids` has the id of each of the node's workers, which all share that address. */
export interface ClusterMember {
  readonly ids: readonly string[];
  readonly host: string;
  readonly port: number;
}

export interface SlotRange<Node> {
  readonly from: number;
  /** The last slot of the range. */
  readonly to: number;
  readonly node: Node;
}

/** The slot ranges of the live nodes, in order; empty if no node is up. */
export function slotRanges<Node>(
  nodes: readonly Node[],
  isUp: (node: Node) => boolean,
): readonly SlotRange<Node>[] {
  const takers = nodes.filter(isUp);
  if (takers.length === 0) return [];
  return nodes.flatMap((node, index) => {
    const share = { from: shareStart(index, nodes.length), end: shareStart(index + 1, nodes.length) };
    return divided(share, isUp(node) ? [node] : takers);
  });
}

function shareStart(index: number, count: number): number {
  return Math.floor((index * slotCount) / count);
}

function divided<Node>(
  { from, end }: { readonly from: number; readonly end: number },
  nodes: readonly Node[],
): SlotRange<Node>[] {
  const startOf = (index: number): number => from + Math.floor((index * (end - from)) / nodes.length);
  return nodes
    .map((node, index) => ({ from: startOf(index), to: startOf(index + 1) - 1, node }))
    .filter((range) => range.from <= range.to);
}

/** The slot of a key, derived from the checksum of the key or of its hash tag (`user` in `{user}:name`). */
export function slotOf(key: Uint8Array): number {
  const open = key.indexOf(0x7b);
  const close = open < 0 ? -1 : key.indexOf(0x7d, open + 1);
  const hashed = close > open + 1 ? key.subarray(open + 1, close) : key;
  let checksum = 0;
  // CRC-16/XMODEM.
  for (const byte of hashed) {
    checksum ^= byte << 8;
    for (let bit = 0; bit < 8; bit++) {
      checksum = ((checksum << 1) ^ ((checksum & 0x8000) === 0 ? 0 : 0x1021)) & 0xffff;
    }
  }
  return checksum % slotCount;
}
