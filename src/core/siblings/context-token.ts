/**
 * A causal context is an opaque string that records which versions of a key a client has read. The client sends it back with its next
 * write.
 *
 * The context starts with a checksum of the key and the context's body. The checksum detects a context that belongs to another key. Such a
 * context could supersede versions that the client never saw.
 *
 * A context lists the versions as spans: ranges of one writer's timestamps. It is sent in an HTTP header, so it is truncated to
 * `contextSpansMax` spans. Truncation is safe, since a truncated context supersedes fewer versions. But if a replica has missed an
 * overwrite, it may then return the overwritten version until it has caught up.
 */

import { readUint32, writeUint32 } from '../bytes/bytes.ts';
import type { Checksum } from '../bytes/crc32.ts';
import { compareTimes } from '../clock/hybrid-logical-clock.ts';
import { keyBytes, keyToString } from '../record/key-bytes.ts';
import { coversAny, filterContext, type CausalContext } from './causal-context.ts';
import { decodeContext, encodeContext } from './sibling-codec.ts';
import type { Sibling } from './sibling-state.ts';

const checksumBytes = 4;

/** Maximum number of spans in a context. This many spans take 3 KiB when encoded, well below the 16 KiB limit on headers. */
const contextSpansMax = 128;

/**
 * Encodes `causalContext` as a context. If the context must be truncated, the spans that cover `siblings` have
 * priority, followed by the most recent spans.
 */
export function encodeContextToken(
  key: Uint8Array,
  causalContext: CausalContext,
  checksum: Checksum,
  siblings: readonly Sibling[] = [],
): string {
  const body = encodeContext(truncateContext(causalContext, siblings));
  const bytes = new Uint8Array(checksumBytes + body.length);
  writeUint32(bytes, 0, checksum(body, checksum(key)));
  bytes.set(body, checksumBytes);
  return btoa(keyToString(keyBytes(bytes)))
    .replace(/=+$/, '')
    .replaceAll('+', '-')
    .replaceAll('/', '_');
}

/** Parses a context; undefined if the text is not a context of this key. */
export function parseContextToken(
  key: Uint8Array,
  encoded: string,
  checksum: Checksum,
): CausalContext | undefined {
  if (!/^[\w-]+$/.test(encoded) || encoded.length % 4 === 1) return undefined;
  const text = atob(encoded.replaceAll('-', '+').replaceAll('_', '/'));
  const bytes = Uint8Array.from(text, (character) => character.charCodeAt(0));
  const body = bytes.subarray(checksumBytes);
  if (bytes.length < checksumBytes || readUint32(bytes, 0) !== checksum(body, checksum(key)))
    return undefined;
  return decodeContext(body);
}

function truncateContext(causalContext: CausalContext, siblings: readonly Sibling[]): CausalContext {
  const spans = [...causalContext].flatMap(([actor, actorSpans]) =>
    actorSpans.map((span) => ({ span, coversSibling: coversAny(actor, span, siblings) })),
  );
  if (spans.length <= contextSpansMax) return causalContext;
  spans.sort(
    (left, right) =>
      Number(right.coversSibling) - Number(left.coversSibling) || compareTimes(right.span.to, left.span.to),
  );
  const retained = new Set(spans.slice(0, contextSpansMax).map(({ span }) => span));
  return filterContext(causalContext, (span) => retained.has(span));
}
