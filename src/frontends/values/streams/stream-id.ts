/**
 * Stream entry ids, such as `1526919030474-55`: a 64-bit timestamp in milliseconds and a 64-bit sequence number. An id is represented as
 * one 128-bit number, so that it is easy to compare and increment.
 */

import type { BinaryText } from '../text-codec.ts';

export type StreamId = bigint;

const halfBits = 64n;
const halfMax = (1n << halfBits) - 1n;
/** The maximum length of an id string that Redis accepts. */
const textLengthMax = 127;

export const minStreamId: StreamId = 0n;
export const maxStreamId: StreamId = (1n << (2n * halfBits)) - 1n;

export function createStreamId(ms: bigint, sequence: bigint): StreamId {
  return (ms << halfBits) | sequence;
}

export function millisecondsOf(id: StreamId): bigint {
  return id >> halfBits;
}

export function formatStreamId(id: StreamId): string {
  return `${id >> halfBits}-${id & halfMax}`;
}

/** Parses an id. Returns undefined if the text is invalid. `defaultSequence` selects the sequence number if the text omits it. */
export function parseStreamId(text: string, defaultSequence: 'min' | 'max' = 'min'): StreamId | undefined {
  const [, ms, sequence] = /^\+?(\d+)(?:-\+?(\d+))?$/.exec(text.slice(0, textLengthMax + 1)) ?? [];
  if (ms === undefined || text.length > textLengthMax) return undefined;
  const numbers = [
    BigInt(ms),
    sequence === undefined ? (defaultSequence === 'min' ? 0n : halfMax) : BigInt(sequence),
  ];
  const [first = 0n, second = 0n] = numbers;
  return numbers.some((number) => number > halfMax) ? undefined : createStreamId(first, second);
}

/**
 * Generates the id of a new entry. It is always greater than `last`, even if the clock has gone backwards. Returns undefined if the ids are
 * exhausted.
 */
export function generateStreamId(last: StreamId, nowMs: number): StreamId | undefined {
  const now = createStreamId(BigInt(nowMs), 0n);
  return now > last ? now : nextStreamId(last);
}

export function nextStreamId(id: StreamId): StreamId | undefined {
  return id === maxStreamId ? undefined : id + 1n;
}

/** Encodes an id as a 16-byte key. Keys sort in id order. */
export function encodeStreamId(id: StreamId): BinaryText {
  const bytes = Buffer.allocUnsafe(16);
  bytes.writeBigUInt64BE(id >> halfBits, 0);
  bytes.writeBigUInt64BE(id & halfMax, 8);
  return bytes.toString('latin1');
}

/** Decodes the id in the last 16 bytes of a key. */
export function decodeStreamId(key: BinaryText): StreamId {
  const bytes = Buffer.from(key.slice(-16).padStart(16, '\0'), 'latin1');
  return createStreamId(bytes.readBigUInt64BE(0), bytes.readBigUInt64BE(8));
}
