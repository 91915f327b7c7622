/**
 * Stream entry ids, such as `1526919030474-55`: a 64-bit timestamp in milliseconds and a 64-bit sequence number. An id is represented as
 * one 128-bit number, so that it is easy to compare and increment.
 */

import type { BinaryText } from '../text-codec.ts';

export type StreamId = bigint;

const half = 64n;
const halfMax = (1n << half) - 1n;
/** The maximum length of an id string that Redis accepts. */
const textMax = 127;

export const leastId: StreamId = 0n;
export const greatestId: StreamId = (1n << (2n * half)) - 1n;

export function idOf(ms: bigint, sequence: bigint): StreamId {
  return (ms << half) | sequence;
}

export function millisecondsOf(id: StreamId): bigint {
  return id >> half;
}

export function textOfId(id: StreamId): string {
  return `${id >> half}-${id & halfMax}`;
}

/** Parses an id. Returns undefined if the text is invalid. `otherwise` selects the sequence number if the text omits it. */
export function idIn(text: string, otherwise: 'least' | 'greatest' = 'least'): StreamId | undefined {
  const [, ms, sequence] = /^\+?(\d+)(?:-\+?(\d+))?$/.exec(text.slice(0, textMax + 1)) ?? [];
  if (ms === undefined || text.length > textMax) return undefined;
  const numbers = [
    BigInt(ms),
    sequence === undefined ? (otherwise === 'least' ? 0n : halfMax) : BigInt(sequence),
  ];
  const [first = 0n, second = 0n] = numbers;
  return numbers.some((number) => number > halfMax) ? undefined : idOf(first, second);
}

/**
 * Generates the id of a new entry. It is always greater than `last`, even if the clock has gone backwards. Returns undefined if the ids are
 * exhausted.
 */
export function newId(last: StreamId, nowMs: number): StreamId | undefined {
  const now = idOf(BigInt(nowMs), 0n);
  return now > last ? now : idAfter(last);
}

export function idAfter(id: StreamId): StreamId | undefined {
  return id === greatestId ? undefined : id + 1n;
}

/** Encodes an id as a 16-byte key. Keys sort in id order. */
export function keyOfId(id: StreamId): BinaryText {
  const bytes = Buffer.allocUnsafe(16);
  bytes.writeBigUInt64BE(id >> half, 0);
  bytes.writeBigUInt64BE(id & halfMax, 8);
  return bytes.toString('latin1');
}

/** Decodes the id in the last 16 bytes of a key. */
export function idOfKey(key: BinaryText): StreamId {
  const bytes = Buffer.from(key.slice(-16).padStart(16, '\0'), 'latin1');
  return idOf(bytes.readBigUInt64BE(0), bytes.readBigUInt64BE(8));
}
