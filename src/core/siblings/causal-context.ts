/**
 * A causal context records which versions of a key a client has read. The client sends this text back with its
 * write.
 *
 * The text begins with a checksum over the key and the rest: a context of another key would hide versions
 * that its writer never saw.
 *
 * A context lists the versions as spans: ranges of one writer's timestamps. It is sent in a header, so it is truncated to
 * `contextSpansMax` spans. That is safe, since a truncated context supersedes fewer versions. But a replica that has missed an
 * overwrite may then show the overwritten version until it has caught up.
 */

import { readUint32, writeUint32 } from '../bytes.ts';
import type { Checksum } from '../crc32.ts';
import { compareTimes } from '../hybrid-logical-clock.ts';
import { keyBytes, keyText } from '../record/key-bytes.ts';
import { coversAny, partOfSeen, type Seen } from './seen.ts';
import { decodeSeen, encodeSeen } from './sibling-bytes.ts';
import type { Sibling } from './sibling-state.ts';

const checksumBytes = 4;

/** Maximum number of spans in a context: 3 KiB of text, while headers may have 16 KiB. */
const contextSpansMax = 128;

/** `siblings` are the versions that the client is shown. Their spans are kept first, then the most recent spans. */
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
