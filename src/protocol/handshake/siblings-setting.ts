/**
 * Formats the `siblings` setting as a short string that two nodes compare in their handshake.
 *
 * If one node kept all siblings of a key and another kept only the latest version, the replicas would never converge.
 */

import { crc32 } from '../../core/bytes/crc32.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';

/**
 * Maximum size of the string. A hello message must have room for one such string plus the longest node and cluster names. A refusal message
 * must have room for two such strings.
 */
const textBytesMax = 150;
const truncatedBytesMax = 120;

/**
 * Sent instead of the prefix list when the setting is stored in the cluster-wide configuration, which overrides each node's configuration
 * file.
 */
export const clusterWideSiblings = '*';

/**
 * Formats a prefix list. The result does not depend on the order of the list, and is empty for an empty list. A long result is truncated,
 * and ends with a checksum of the whole list.
 */
export function describeSiblings(prefixes: readonly SiblingPrefix[] = []): string {
  const text = prefixes
    .map(({ prefix, redis }) => JSON.stringify(prefix) + (redis === 'newest' ? ' (Redis: newest)' : ''))
    .toSorted()
    .join(', ');
  const bytes = new TextEncoder().encode(text);
  if (bytes.length <= textBytesMax) return text;
  // `stream: true` drops a multi-byte character that was split by the truncation.
  const truncated = new TextDecoder().decode(bytes.subarray(0, truncatedBytesMax), { stream: true });
  return `${truncated}... (checksum ${crc32(bytes).toString(16)})`;
}
