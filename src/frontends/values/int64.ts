/** 64-bit integers in stored values. They are represented as `number` up to 2^53, and as `bigint` beyond that. */

import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';

export type Int64 = number | bigint;

/**
 * Parses a 64-bit decimal integer as strictly as Redis does: no plus sign, spaces or leading zeros. Returns undefined if the text is
 * invalid.
 */
export function tryParseInt64(bytes: Uint8Array | undefined): Int64 | undefined {
  const text = bytes === undefined || bytes.length > 20 ? '' : keyToString(keyBytes(bytes));
  if (!/^(?:0|-?[1-9]\d*)$/.test(text)) return undefined;
  const value = Number(text);
  if (Number.isSafeInteger(value)) return value;
  const exact = BigInt(text);
  return fits64Bits(exact) ? exact : undefined;
}

export function fits64Bits(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value;
}
