/**
 * The frame of an internode request that is part of a traced client request. The first column is the byte offset.
 *
 *    1  u8         kind, plus 64
 *   24  55 × u8    `traceparent` of the span, ASCII
 *   79             message body
 */

import { headerBytes, invalidFrame } from './message-frame.ts';

const tracedBit = 64;
const replyBit = 128;
const traceparentBytes = 55;
const fieldsStart = headerBytes + traceparentBytes;
const traceparentPattern = /^[\da-f]{2}-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/;

export function isTraced(kind: number): boolean {
  return (kind & tracedBit) !== 0 && (kind & replyBit) === 0;
}

/** Returns a copy of the frame with the `traceparent` inserted. Throws `FRAME_INVALID` if the `traceparent` is malformed. */
export function withTraceparent(frame: Uint8Array, traceparent: string): Uint8Array {
  if (!traceparentPattern.test(traceparent)) throw invalidFrame('a span has an invalid traceparent');
  const traced = new Uint8Array(frame.length + traceparentBytes);
  traced.set(frame.subarray(0, headerBytes));
  traced[1] = (frame[1] ?? 0) | tracedBit;
  traced.set(new TextEncoder().encode(traceparent), headerBytes);
  traced.set(frame.subarray(headerBytes), fieldsStart);
  return traced;
}

/** Splits a traced frame into the original frame and its `traceparent`. Throws `FRAME_INVALID` if the `traceparent` is malformed. */
export function withoutTraceparent(traced: Uint8Array): {
  readonly frame: Uint8Array;
  readonly traceparent: string;
} {
  const traceparent = new TextDecoder().decode(traced.subarray(headerBytes, fieldsStart));
  if (!traceparentPattern.test(traceparent))
    throw invalidFrame(`a traced message of kind ${traced[1]} has no valid traceparent`);
  const frame = new Uint8Array(traced.length - traceparentBytes);
  frame.set(traced.subarray(0, headerBytes));
  frame[1] = (traced[1] ?? 0) & ~tracedBit;
  frame.set(traced.subarray(fieldsStart), headerBytes);
  return { frame, traceparent };
}
