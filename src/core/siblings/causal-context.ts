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
import { keyBytes, keyText } from '../record/key-bytes.ts';
import { coversAny, partOfSeen, type Seen } from './seen.ts';
import { decodeSeen, encodeSeen } from './sibling-bytes.ts';
import type { Sibling } from './sibling-state.ts';

const checksumBytes = 4;

/** Maximum number of spans in a context. This many spans take 3 KiB when encoded, well below the 16 KiB limit on headers. */
const contextSpansMax = 128;

/**
 * Encodes `seen` as a context. If the context must be truncated, the spans that cover `siblings` (the versions returned to the client) have
 * priority, followed by the most recent spans.
 */
export function contextOf(
  key: Uint8Array,
  seen: Seen,
  checksum: Checksum,
  siblings: readonly Sibling[] = [],
): string {
  const body = encodeSeen(shortened(seen, siblings));
  const bytes = new Uint8Array(checksumBytes + body.length);
  writeUint32(bytes, 0, checksum(body, checksum(key)));
  bytes.set(body, checksumBytes);
  return btoa(keyText(keyBytes(bytes)))
    .replace(/=+$/, '')
    .replaceAll('+', '-')
    .replaceAll('/', '_');
}

/** Parses a context; undefined if the text is not a context of this key. */
export function seenOf(key: Uint8Array, context: string, checksum: Checksum): Seen | undefined {
  if (!/^[\w-]+$/.test(context) || context.length % 4 === 1) return undefined;
  const text = atob(context.replaceAll('-', '+').replaceAll('_', '/'));
  const bytes = Uint8Array.from(text, (character) => character.charCodeAt(0));
  const body = bytes.subarray(checksumBytes);
  if (bytes.length < checksumBytes || readUint32(bytes, 0) !== checksum(body, checksum(key)))
    return undefined;
  return decodeSeen(body);
}

function shortened(seen: Seen, siblings: readonly Sibling[]): Seen {
  const spans = [...seen].flatMap(([actor, ofActor]) =>
    ofActor.map((span) => ({ span, isShown: coversAny(actor, span, siblings) })),
  );
  if (spans.length <= contextSpansMax) return seen;
  spans.sort(
    (one, other) => Number(other.isShown) - Number(one.isShown) || compareTimes(other.span.to, one.span.to),
  );
  const kept = new Set(spans.slice(0, contextSpansMax).map(({ span }) => span));
  return partOfSeen(seen, (span) => kept.has(span));
}
