/**
 * Records of keys that keep siblings. They are sent and stored like other records, but merged by joining their siblings.
 *
 * A joined record gets a later dot (version id: timestamp and actor) than both of its inputs, unless it equals the later input. So
 * the index, log replay and the Merkle tree, which compare only dots, keep the more complete record. Usually the dot is derived from
 * the content, so replicas that joined the same writes in a different order hold equal records. Otherwise anti-entropy makes them
 * equal.
 */

import { equalBytes } from '../bytes.ts';
import type { Checksum } from '../crc32.ts';
import type { HlcTime } from '../hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../record/dot.ts';
import { compareVersions, mergeRecords } from '../record/merge.ts';
import { decodeIntent } from '../record/write-intent.ts';
import { encodeRecord, type StoredRecord, type Version } from '../record/record.ts';
import { joinSeen, latestSeen, seenOne, seenPlain } from './seen.ts';
import { decodeSiblings, encodeSiblings, siblingsType } from './sibling-bytes.ts';
import type { SiblingKeys } from './sibling-keys.ts';
import { joinStates, type SiblingState } from './sibling-state.ts';

/**
 * The actor in the dot of every joined record. It sorts after the actors of all nodes. Each sibling keeps its own dot, which names
 * its coordinator.
 */
export const joinedActor = '~siblings';

/** Whether a record holds siblings, or is a write to a key that keeps them. */
export function holdsSiblings(record: StoredRecord): boolean {
  return record.actor === joinedActor || record.hasContentType(siblingsType);
}

/** The version that a reader of a single value sees: the newest sibling, or a plain value. */
export function shownVersion(version: Version, nowMs: number): Version {
  const { dot, tombstone, checksum } = version;
  const siblings = version.contentType === siblingsType ? decodeSiblings(version.value)?.siblings : undefined;
  const newest = siblings?.findLast(({ expiresAtMs }) => expiresAtMs === 0 || expiresAtMs > nowMs);
  if (newest === undefined) return version;
  const { value, contentType, expiresAtMs } = newest;
  return { dot, tombstone, checksum, value, contentType, expiresAtMs };
}

/** The result of `shownVersion` as a plain record with the same dot. */
export function plainRecordOf(record: StoredRecord, nowMs: number, checksum: Checksum): StoredRecord {
  if (!holdsSiblings(record)) return record;
  const { key, version } = record;
  const { dot, value, contentType, expiresAtMs } = shownVersion(version, nowMs);
  const isGone = contentType === siblingsType;
  const content = isGone ? { tombstone: true } : { value, contentType, expiresAtMs };
  return encodeRecord({ key, dot, ...content }, checksum);
}

/** The siblings of a record. A plain value, from before its key kept siblings, is one sibling. */
export function siblingsOf(record: StoredRecord): SiblingState {
  if (record.isIntent) {
    // The key began to keep siblings during a transaction. The transaction may have been acknowledged, so its after image must stay.
    const { after } = decodeIntent(record);
    return after === undefined ? { siblings: [], seen: seenPlain(record.version.dot) } : siblingsOf(after);
  }
  const { dot, contentType, value, expiresAtMs, tombstone } = record.version;
  const decoded = contentType === siblingsType ? decodeSiblings(value) : undefined;
  if (decoded === undefined) {
    return { siblings: tombstone ? [] : [{ dot, contentType, expiresAtMs, value }], seen: seenPlain(dot) };
  }
  const { siblings, seen, isWrite, after } = decoded;
  if (!isWrite) return { siblings, seen };
  return {
    siblings: siblings.map((sibling) => ({ ...sibling, dot })),
    seen: joinSeen(seen, seenOne(dot, after)),
  };
}

/**
 * Merges two records of one key. If the key keeps siblings, they are joined; otherwise the later record wins, but siblings are
 * still joined with siblings. Without `keys`, the key is assumed to keep siblings, so that nothing is lost.
 */
export function mergeHeld(
  left: StoredRecord,
  right: StoredRecord,
  checksum: Checksum,
  keys?: SiblingKeys,
): StoredRecord {
  const [one, other] = [holdsSiblings(left), holdsSiblings(right)];
  const isJoined = keys === undefined || keys.has(left) ? one || other : one && other;
  return isJoined ? joinRecords(left, right, checksum, keys?.plainUntilMs(left)) : mergeRecords(left, right);
}

/**
 * Joins two records of one key: returns one of them, or a new record with a later dot. `sinceMs` is when the key began to keep
 * siblings, or 0.
 */
export function joinRecords(
  left: StoredRecord,
  right: StoredRecord,
  checksum: Checksum,
  sinceMs = 0,
): StoredRecord {
  const later = compareVersions(left.version, right.version) >= 0 ? left : right;
  const state = joinStates(siblingsOf(left), siblingsOf(right), sinceMs);
  return holdsJust(later, state)
    ? later
    : recordOf(later.key, state, dotOf(state, later.version.dot), checksum);
}

/** Whether a record is exactly what `recordOf` writes for a state. */
export function holdsJust(record: StoredRecord, state: SiblingState): boolean {
  return record.actor === joinedActor && equalBytes(record.version.value, encodeSiblings(state));
}

export function recordOf(key: Uint8Array, state: SiblingState, dot: Dot, checksum: Checksum): StoredRecord {
  const { siblings } = state;
  const canExpire = siblings.every(({ expiresAtMs }) => expiresAtMs !== 0);
  return encodeRecord(
    {
      key,
      dot,
      value: encodeSiblings(state),
      contentType: siblingsType,
      tombstone: siblings.length === 0,
      expiresAtMs: canExpire ? Math.max(0, ...siblings.map(({ expiresAtMs }) => expiresAtMs)) : 0,
    },
    checksum,
  );
}

/**
 * The dot of a state: its latest seen time, with the counter raised for each further sibling. The dot is always later than
 * `after`.
 */
export function dotOf({ siblings, seen }: SiblingState, after: Dot | undefined): Dot {
  const latest = latestSeen(seen) ?? { wallMs: 0, counter: 0 };
  const dot = { ...countedOn(latest, Math.max(0, siblings.length - 1)), actor: joinedActor };
  if (after === undefined || compareDots(dot, after) > 0) return dot;
  return nextDot(after);
}

/** The first dot of a joined record that is later than `after`. */
export function nextDot(after: HlcTime): Dot {
  return { ...countedOn(after, 1), actor: joinedActor };
}

function countedOn({ wallMs, counter }: HlcTime, count: number): HlcTime {
  const next = counter + count;
  return next <= 0xffff ? { wallMs, counter: next } : { wallMs: wallMs + 1, counter: 0 };
}
