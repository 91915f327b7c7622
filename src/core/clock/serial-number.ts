/** Sequence numbers that are sent in 32 bits, and therefore wrap (RFC 1982). */

export const serialNumberRange = 2 ** 32;

/**
 * Recovers a sender's full counter from its low 32 bits. Returns the value nearest to `expected` that has these bits and is not negative.
 * The result is correct as long as the counter is within 2^31 of `expected`.
 */
export function unwrapSerial(lowBits: number, expected: number): number {
  const nearest = expected + ((lowBits - expected) | 0);
  return nearest < 0 ? nearest + serialNumberRange : nearest;
}
