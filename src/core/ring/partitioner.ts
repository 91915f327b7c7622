/**
 * A partitioner maps a key to its token, and so to its partition. A cluster chooses its partitioner when it is founded, and keeps it.
 *
 *   murmur3       the token is the key's hash (token.ts)
 *   redis-slots   the bits of the token that select the partition come from the key's Redis Cluster hash slot, and all other bits from its
 *                 hash. Each partition is then a range of slots, so cluster-mode clients can send each key to one of its replicas
 *
 * CRC-16 collisions are easy to construct. Keys that share a slot therefore share only their partition: within it, the hash spreads them
 * evenly over the index table and the Merkle tree. For the same reason, promises and hints have one index table per partition, like records.
 *
 * A hash tag counts only in the name of a key group, or a million separate keys could share one partition. Nodes send no `MOVED`, since any
 * node can serve any key, and a redirect to a failed node would turn a slower request into an error. A cluster cannot be converted, because
 * every key would move, and checkpoints and floors are per partition.
 */

import { assert, outOfRange } from '../errors.ts';
import { murmurHash, type Token } from './token.ts';

export const partitionerNames = ['murmur3', 'redis-slots'] as const;
export type PartitionerName = (typeof partitionerNames)[number];

export interface Partitioner {
  readonly name: PartitionerName;
  /** Computes the token of the key in `bytes[start, end)`; by default, all of `bytes`. */
  readonly tokenOf: (bytes: Uint8Array, start?: number, end?: number) => Token;
}

/** The settings from which a cluster's partitioner follows. */
export interface PartitionerSettings {
  /** `murmur3` if absent. */
  readonly partitioner?: PartitionerName | undefined;
  readonly partitions: number;
}

/** The number of hash slots in Redis Cluster, and so the maximum number of partitions with `redis-slots`. */
export const slotCount = 16_384;

export const murmur3: Partitioner = { name: 'murmur3', tokenOf: murmurHash };

export function createPartitioner({ partitioner = 'murmur3', partitions }: PartitionerSettings): Partitioner {
  if (partitioner === 'murmur3') return murmur3;
  assert(partitions <= slotCount, 'expected each partition to have at least one hash slot');
  const hashMask = 0xffff_ffff >>> Math.log2(partitions);
  return {
    name: partitioner,
    tokenOf: (bytes, start = 0, end = bytes.length) => {
      // A hash tag counts only in the name of a key group. Otherwise a million keys with one tag would all be in one partition.
      const braceBytes = isHashTag(bytes, start, end) ? 1 : 0;
      const slot = computeSlot(bytes, start + braceBytes, end - braceBytes);
      const { high, low } = murmurHash(bytes, start, end);
      return { high: (((slot << slotShift) & ~hashMask) | (high & hashMask)) >>> 0, low };
    },
  };
}

export function isPartitionerName(value: unknown): value is PartitionerName {
  return partitionerNames.some((name) => name === value);
}

/** The slot that Redis Cluster assigns to a key: the checksum of its hash tag (`user` in `{user}:name`), or else of the whole key. */
export function slotOf(key: Uint8Array): number {
  const openIndex = key.indexOf(openingBrace);
  const closeIndex = openIndex < 0 ? -1 : key.indexOf(closingBrace, openIndex + 1);
  return closeIndex > openIndex + 1
    ? computeSlot(key, openIndex + 1, closeIndex)
    : computeSlot(key, 0, key.length);
}

const [openingBrace, closingBrace] = [0x7b, 0x7d];
/** Moves a slot to the top of a 32-bit word. */
const slotShift = 32 - Math.log2(slotCount);

/** CRC-16/XMODEM of each byte value. */
const crc16Table = Uint16Array.from({ length: 256 }, (_, byte) => {
  let checksum = byte << 8;
  for (let bit = 0; bit < 8; bit++) checksum = (checksum << 1) ^ ((checksum & 0x8000) === 0 ? 0 : 0x1021);
  return checksum;
});

function computeSlot(bytes: Uint8Array, start: number, end: number): number {
  let checksum = 0;
  for (let at = start; at < end; at++) {
    const index = (checksum >>> 8) ^ (bytes[at] ?? outOfRange());
    checksum = ((checksum << 8) & 0xffff) ^ (crc16Table[index] ?? outOfRange());
  }
  return checksum % slotCount;
}

/** Whether the whole key is one hash tag, such as `{user}`. */
function isHashTag(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start <= 2 || bytes[start] !== openingBrace || bytes[end - 1] !== closingBrace) return false;
  return bytes.indexOf(closingBrace, start) === end - 1;
}
