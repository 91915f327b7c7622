/** Parses the lists of key prefixes that options take. */

import { UsageFailure } from '../../program/command-failure.ts';

/** Splits a list at commas, semicolons and newlines, and trims the entries. A prefix that contains a separator must be given as JSON. */
export function splitList(text: string): readonly string[] {
  return text
    .split(/[,;\n]/)
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '');
}

/** Extracts the key prefix from a list entry. A trailing `*` is dropped, so `cache:*` means `cache:`. */
export function parsePrefix(entry: string): string {
  return entry.trim().replace(/\*$/, '');
}

/** Parses `cart/,notes/`, or a JSON array as in a nodes file. */
export function parseList(text: string): readonly unknown[] {
  const trimmed = text.trim();
  if (!trimmed.startsWith('[')) {
    return splitList(trimmed).map(parsePrefix);
  }
  try {
    // The cast is safe: valid JSON that starts with `[` is an array.
    return JSON.parse(trimmed) as readonly unknown[];
  } catch {
    throw new UsageFailure(
      `${text} is not a list: write cart/,notes/, or '["cart/","notes/"]' as in nodes.json.`,
    );
  }
}
