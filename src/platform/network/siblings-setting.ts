/**
 * Formats the key prefixes that keep siblings as a short text, which two nodes compare in their handshake.
 *
 * If one node kept all siblings of a key and another kept only the latest version, the replicas would never converge.
 */

import { crc32 } from '../../core/crc32.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';

/** The handshake's hello must fit one text of this size beside the longest names, and its refusal message must fit two. */
const textBytesMax = 150;
const shownBytesMax = 120;

/** Placeholder for a list that is stored in the cluster record, where it overrides the nodes files. */
export const agreedSiblings = '*';

/**
 * The text is equal for equal lists in any order, and empty for an empty list. A long text is truncated, and ends with a checksum of the
 * whole list.
 */
export function describeSiblings(prefixes: readonly SiblingPrefix[] = []): string {
  const text = prefixes
    .map(({ prefix, redis }) => JSON.stringify(prefix) + (redis === 'newest' ? ' (Redis: newest)' : ''))
    .toSorted()
    .join(', ');
  const bytes = new TextEncoder().encode(text);
  if (bytes.length <= textBytesMax) return text;
  // An incomplete character at the end is left out.
  const shown = new TextDecoder().decode(bytes.subarray(0, shownBytesMax), { stream: true });
  return `${shown}... (checksum ${crc32(bytes).toString(16)})`;
}
