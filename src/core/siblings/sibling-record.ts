/**
 * Records of keys that keep siblings. They are sent and stored like other records, but two such records are merged by
 * joining their sets of siblings.
 *
 * A joined record gets a later dot than both of its inputs, unless it
 * equals the later input. This makes the more complete record win in the index, in log replay and in the Merkle tree, all of which compare
 * only dots. Usually the dot is derived from the content. Replicas then hold identical records even if they joined the same writes in a
 * different order. If the dots do differ, anti-entropy reconciles the records.
 */

import { equalBytes } from '../bytes/bytes.ts';
import type { Checksum } from '../bytes/crc32.ts';
import { compareTimes, nextTime, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../record/dot.ts';
import {
  hasSameValueTime,
  mergeByWriteTimes,
  resolveWriteTimes,
  restampActor,
} from '../record/expiry-update.ts';
import { compareVersions, mergeRecords } from '../record/merge.ts';
import { decodeIntent } from '../record/write-intent.ts';
import { encodeRecord, type StoredRecord, type Version } from '../record/record.ts';
import type { PlainWriteTimes } from '../record/tagged-fields.ts';
import {
  joinContexts,
  contextForDot,
  contextForLww,
  contextForRewrite,
  previousTime,
} from './causal-context.ts';
import { decodeSiblings, encodeSiblings, siblingsContentType } from './sibling-codec.ts';
import type { ExpiryUpdate } from './sibling-expiry.ts';
import type { SiblingKeys } from './sibling-keys.ts';
import { hasValueWrittenAt, joinStates, latestWriteTime, type SiblingState } from './sibling-state.ts';

/**
 * The actor in the dot of every joined record. It sorts after the actors of all nodes. Each sibling keeps its own dot, whose
 * actor is the node that coordinated the write.
 */
export const joinedActor = '~siblings';

/** Whether a record holds siblings. A new write to a key that keeps siblings also counts. */
export function hasSiblings(record: StoredRecord): boolean {
  return record.actor === joinedActor || record.hasContentType(siblingsContentType);
}

/** Whether a record holds nothing but expiry updates. Such a record does not show whether its key has a value. */
export function hasOnlyExpiryUpdates(record: StoredRecord): boolean {
  if (!hasSiblings(record)) return false;
  const { causalContext, expiryUpdates } = readSiblings(record);
  return expiryUpdates !== undefined && causalContext.size === 0;
}

/** Whether an expiry update may have given the record its dot. Such a record is joined with siblings even if they have been disabled. */
export function mayHaveExpiryUpdateDot(record: StoredRecord): boolean {
  if (!hasSiblings(record)) return record.writeTimes !== undefined;
  return (readSiblings(record).expiryUpdates?.length ?? 0) > 0;
}

/** The timestamp of the newest sibling with this value; undefined if the record has no such sibling. */
export function findSiblingTime(record: StoredRecord, value: Uint8Array): HlcTime | undefined {
  if (!hasSiblings(record)) return undefined;
  return readSiblings(record).siblings.findLast((sibling) => equalBytes(sibling.value, value))?.dot;
}

/**
 * Returns the version to show to a client that expects a single value: the newest unexpired sibling, or `version` itself if there is none.
 */
export function visibleVersion(version: Version, nowMs: number): Version {
  const { dot, tombstone, checksum } = version;
  const siblings =
    version.contentType === siblingsContentType ? decodeSiblings(version.value)?.siblings : undefined;
  const newest = siblings?.findLast(({ expiresAtMs }) => expiresAtMs === 0 || expiresAtMs > nowMs);
  if (newest === undefined) return version;
  const { value, contentType, expiresAtMs } = newest;
  return { dot, tombstone, checksum, value, contentType, expiresAtMs };
}

/** Converts a record with siblings to a single-value record with the same dot. The value is chosen by `visibleVersion`. */
export function toSingleValueRecord(record: StoredRecord, nowMs: number, checksum: Checksum): StoredRecord {
  if (!hasSiblings(record)) return record;
  const { key, version } = record;
  const { dot, value, contentType, expiresAtMs } = visibleVersion(version, nowMs);
  const isDeleted = contentType === siblingsContentType || record.isStub;
  const content = isDeleted ? { tombstone: true } : { value, contentType, expiresAtMs };
  return encodeRecord({ key, dot, ...content }, checksum, record.token);
}

/**
 * Returns the siblings of a record. A last-write-wins value, written before siblings were enabled for the key, is treated as one sibling.
 */
export function readSiblings(record: StoredRecord): SiblingState {
  if (record.isIntent) {
    // Siblings were enabled for the key during a transaction. The transaction may have been acknowledged, so keep the value that it wrote.
    const { after } = decodeIntent(record);
    return after === undefined
      ? { siblings: [], causalContext: contextForLww(record.version.dot) }
      : readSiblings(after);
  }
  const { dot, contentType, value } = record.version;
  const decoded = contentType === siblingsContentType ? decodeSiblings(value) : undefined;
  if (decoded === undefined) return readLwwVersion(record);
  const { isNewWrite, previousWriteTime, ...state } = decoded;
  if (!isNewWrite) return state;
  const { siblings, causalContext, expiryUpdates } = state;
  if (expiryUpdates !== undefined) {
    const time = { wallMs: dot.wallMs, counter: dot.counter };
    return {
      siblings: [],
      causalContext,
      expiryUpdates: expiryUpdates.map((update) => ({ ...update, time })),
    };
  }
  return {
    siblings: siblings.map((sibling) => ({ ...sibling, dot })),
    causalContext: joinContexts(causalContext, contextForDot(dot, previousWriteTime)),
  };
}

/**
 * Like `readSiblings`, for a join with `other`. A stub from before siblings were enabled has lost its value, but it does not delete that
 * value if `other` has updated the value's expiry.
 */
export function readSiblingsForJoin(record: StoredRecord, other: StoredRecord): SiblingState {
  if (!record.isStub || hasSiblings(record)) return readSiblings(record);
  const writeTimes = resolveWriteTimes(record);
  const isUpdated = readSiblings(other).expiryUpdates?.some(({ siblingDot }) =>
    [record, writeTimes.valueWritten].some((time) => compareTimes(siblingDot, time) === 0),
  );
  if (isUpdated !== true) return readSiblings(record);
  const causalContext = contextForLww({ ...previousTime(writeTimes.valueWritten), actor: restampActor });
  return { siblings: [], causalContext, expiryUpdates: toExpiryUpdates(record, writeTimes) };
}

/** Whether `record` holds the value that `update`, a version with write times, carries. A stub of that value counts too. */
export function holdsValueOf(record: StoredRecord, update: StoredRecord): boolean {
  if (record.isStub && !hasSiblings(record)) return hasSameValueTime(record, update);
  return hasValueWrittenAt(readSiblings(record), resolveWriteTimes(update).valueWritten);
}

/** A version with write times is ordered by the time of its value, not by its dot. */
function readLwwVersion(record: StoredRecord): SiblingState {
  const { writeTimes, version } = record;
  const { contentType, value, expiresAtMs, tombstone } = version;
  const dot = writeTimes === undefined ? version.dot : { ...writeTimes.valueWritten, actor: restampActor };
  const causalContext = contextForLww(dot);
  if (tombstone || record.isStub) return { siblings: [], causalContext };
  const siblings = [{ dot, contentType, expiresAtMs, value }];
  if (writeTimes !== undefined)
    return { siblings, causalContext, expiryUpdates: toExpiryUpdates(record, writeTimes) };
  const times = resolveWriteTimes(record);
  const isRewrite = compareTimes(times.valueWritten, dot) < 0;
  return { siblings, causalContext: isRewrite ? contextForRewrite({ dot, ...times }) : causalContext };
}

/** The expiry update that a version without siblings amounts to, if any. */
function toExpiryUpdates(
  { expiresAtMs }: StoredRecord,
  { written, valueWritten }: PlainWriteTimes,
): ExpiryUpdate[] {
  const siblingDot = { ...valueWritten, actor: restampActor };
  return compareTimes(written, valueWritten) > 0 ? [{ siblingDot, time: written, expiresAtMs }] : [];
}

/**
 * Merges two records of one key. If the key keeps siblings, the records are joined when either holds siblings. For any other key, they are
 * joined only when both hold siblings, or one holds siblings and either reflects an expiry update. In all other cases the later record wins.
 * If `siblingKeys` is omitted, the key is assumed to keep siblings, so that nothing is lost.
 */
export function reconcileRecords(
  left: StoredRecord,
  right: StoredRecord,
  checksum: Checksum,
  siblingKeys?: SiblingKeys,
): StoredRecord {
  const [leftHasSiblings, rightHasSiblings] = [hasSiblings(left), hasSiblings(right)];
  const shouldJoin =
    leftHasSiblings === rightHasSiblings
      ? leftHasSiblings
      : siblingKeys === undefined || siblingKeys.has(left) || [left, right].some(mayHaveExpiryUpdateDot);
  if (shouldJoin) return joinRecords(left, right, checksum, siblingKeys?.lwwCutoffMs(left));
  return leftHasSiblings || rightHasSiblings
    ? mergeRecords(left, right)
    : mergeByWriteTimes(left, right, checksum);
}

/**
 * Joins two records of one key. Returns one of them, or a new record with a later dot. `lwwCutoffMs` is the time at which siblings were enabled
 * for the key, or 0 if unknown.
 */
export function joinRecords(
  left: StoredRecord,
  right: StoredRecord,
  checksum: Checksum,
  lwwCutoffMs = 0,
): StoredRecord {
  const order = compareVersions(left.version, right.version);
  const newerRecord = order >= 0 ? left : right;
  // A stub is the same version as its original, so there is nothing to join.
  if (order === 0 && (left.isStub || right.isStub)) return newerRecord;
  const state = joinStates(readSiblingsForJoin(left, right), readSiblingsForJoin(right, left), lwwCutoffMs);
  return hasExactState(newerRecord, state)
    ? newerRecord
    : encodeSiblingRecord(newerRecord, state, deriveJoinedDot(state, newerRecord.version.dot), checksum);
}

/** Whether `record` is a joined record that holds exactly `state`. */
export function hasExactState(record: StoredRecord, state: SiblingState): boolean {
  return record.actor === joinedActor && equalBytes(record.version.value, encodeSiblings(state));
}

export function encodeSiblingRecord(
  { key, token }: Pick<StoredRecord, 'key' | 'token'>,
  state: SiblingState,
  dot: Dot,
  checksum: Checksum,
): StoredRecord {
  const { siblings } = state;
  const canExpire = siblings.every(({ expiresAtMs }) => expiresAtMs !== 0);
  return encodeRecord(
    {
      key,
      dot,
      value: encodeSiblings(state),
      contentType: siblingsContentType,
      tombstone: siblings.length === 0,
      expiresAtMs: canExpire ? Math.max(0, ...siblings.map(({ expiresAtMs }) => expiresAtMs)) : 0,
    },
    checksum,
    token,
  );
}

/**
 * Derives the dot of a joined record from its state. The dot's timestamp is that of the state's latest write, with the counter
 * incremented once for each sibling except the first. The result is always later than the dot `previous`.
 */
export function deriveJoinedDot(state: SiblingState, previous: Dot | undefined): Dot {
  const latest = latestWriteTime(state) ?? { wallMs: 0, counter: 0 };
  const dot = { ...nextTime(latest, Math.max(0, state.siblings.length - 1)), actor: joinedActor };
  if (previous === undefined || compareDots(dot, previous) > 0) return dot;
  return nextJoinedDot(previous);
}

/** Returns a dot for a joined record, whose timestamp immediately follows the given one. */
export function nextJoinedDot(previous: HlcTime): Dot {
  return { ...nextTime(previous), actor: joinedActor };
}
