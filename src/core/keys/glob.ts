/**
 * Matches Redis glob patterns, such as those of `SCAN` and `PSUBSCRIBE`: `*`, `?`, `[abc]`, `[^a-z]`, and `\` before a literal
 * character.
 *
 * Keys and channels are bytes, so patterns match bytes. The search backtracks only to the last star,
 * so it takes O(pattern length × key length).
 */

const star = 0x2a;
const question = 0x3f;
const bracket = 0x5b;
const closingBracket = 0x5d;
const caret = 0x5e;
const dash = 0x2d;
const backslash = 0x5c;

/** Whether a key matches a pattern. */
export function matchesGlob(pattern: Uint8Array, key: Uint8Array): boolean {
  let at = 0;
  let keyAt = 0;
  let afterStar = -1;
  let starKeyAt = 0;
  while (keyAt < key.length) {
    if (pattern[at] === star) {
      afterStar = ++at;
      starKeyAt = keyAt;
      continue;
    }
    const next = matchOne(pattern, at, key[keyAt] ?? 0);
    if (next >= 0) {
      at = next;
      keyAt++;
    } else if (afterStar >= 0) {
      // Let the star match one more byte.
      at = afterStar;
      keyAt = ++starKeyAt;
    } else {
      return false;
    }
  }
  while (pattern[at] === star) at++;
  return at >= pattern.length;
}

/** The literal prefix that every match of a pattern has. */
export function literalPrefix(pattern: Uint8Array): Uint8Array {
  const prefix: number[] = [];
  for (let at = 0; at < pattern.length; at++) {
    const byte = pattern[at] ?? 0;
    if (byte === star || byte === question || byte === bracket) break;
    // A trailing backslash is a literal.
    if (byte === backslash && at + 1 < pattern.length) at++;
    prefix.push(pattern[at] ?? 0);
  }
  return Uint8Array.from(prefix);
}

/** Matches one byte against the pattern element at `at`. Returns the position after that element, or -1 on a mismatch. */
function matchOne(pattern: Uint8Array, at: number, byte: number): number {
  const expected = pattern[at];
  if (expected === undefined) return -1;
  if (expected === question) return at + 1;
  if (expected === bracket) return matchClass(pattern, at + 1, byte);
  if (expected === backslash && at + 1 < pattern.length) return pattern[at + 1] === byte ? at + 2 : -1;
  return expected === byte ? at + 1 : -1;
}

/** Matches one byte against a character class. An unclosed class extends to the end of the pattern, as in Redis. */
function matchClass(pattern: Uint8Array, start: number, byte: number): number {
  let at = start;
  const negated = pattern[at] === caret;
  if (negated) at++;
  let found = false;
  for (; at < pattern.length && pattern[at] !== closingBracket; at++) {
    if (pattern[at] === backslash && at + 1 < pattern.length) at++;
    const low = pattern[at] ?? 0;
    let high = low;
    if (pattern[at + 1] === dash && at + 2 < pattern.length && pattern[at + 2] !== closingBracket) {
      high = pattern[at + 2] ?? 0;
      at += 2;
    }
    if (byte >= Math.min(low, high) && byte <= Math.max(low, high)) found = true;
  }
  return found === negated ? -1 : Math.min(at + 1, pattern.length);
}
