/**
 * Orders the expiry updates (`EXPIRE`, `GETEX`) of an active-active key against its writes and deletes.
 *
 * An expiry update stores the value that it read under a new dot. By dots alone, it would undo every earlier write that it has not seen,
 * such as a logout in the other region during a network partition. So it records when that value was written, and versions are ordered by
 * the time of their value first, and by the time of their expiry second.
 *
 * The index, the Merkle trees and log replay compare only dots. A version that wins despite its lower dot is therefore *restamped*: stored
 * again, with its write times, under the dot that follows the loser's. The tombstone floor cannot pass either version until then, because
 * their replicas differ.
 */

import { equalBytes } from '../bytes/bytes.ts';
import type { Checksum } from '../bytes/crc32.ts';
import { compareTimes, hlcCounterMax, nextTime, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import { lastWriteTime } from './history.ts';
import { mergeRecords } from './merge.ts';
import { encodeRecord, type StoredRecord } from './record.ts';
import type { PlainWriteTimes } from './tagged-fields.ts';

/** The actor of every restamped version, so that replicas which restamp the same version get the same record. */
export const restampActor = '~restamped';

/** Whether a record is an expiry update, restamped or not. */
export function isExpiryUpdate({ writeTimes }: StoredRecord): boolean {
  return writeTimes !== undefined && compareTimes(writeTimes.written, writeTimes.valueWritten) > 0;
}

/**
 * The write times of an expiry update of `record` at `nowMs`. The update follows `record`, even if this node's clock is behind. If the
 * record still holds siblings, `siblingTime` is the timestamp of the one that was read.
 */
export function computeExpiryUpdateTimes(
  record: StoredRecord,
  nowMs: number,
  siblingTime?: HlcTime,
): PlainWriteTimes {
  const { written, valueWritten } = resolveWriteTimes(record);
  return {
    written: nowMs > written.wallMs ? { wallMs: nowMs, counter: 0 } : nextTime(written),
    valueWritten: siblingTime ?? valueWritten,
  };
}

/** Merges two records of a key without siblings. Returns one of them, or the winner restamped. */
export function mergeByWriteTimes(left: StoredRecord, right: StoredRecord, checksum: Checksum): StoredRecord {
  const later = mergeRecords(left, right);
  const earlier = later === left ? right : left;
  return outranks(earlier, later) ? restamp(earlier, later, checksum) : later;
}

/**
 * Merges a record into a stored hint. The hint's dot grows as little as possible. An expiry update may carry the only copy of its value, so
 * its hint must keep the tombstone floor below the time of that value (`mayRevivePurgedValue`).
 */
export function mergeIntoHint(hint: StoredRecord, record: StoredRecord, checksum: Checksum): StoredRecord {
  if (outranks(hint, record)) return hint;
  if (!outranks(record, hint)) return mergeRecords(hint, record);
  const { valueWritten } = resolveWriteTimes(record);
  return restamp(record, compareTimes(valueWritten, hint) > 0 ? valueWritten : hint, checksum);
}

/** Whether two records carry values that were written at the same time. */
export function hasSameValueTime(left: StoredRecord, right: StoredRecord): boolean {
  return compareTimes(resolveWriteTimes(left).valueWritten, resolveWriteTimes(right).valueWritten) === 0;
}

/** Whether two records are the same expiry update, although one of them may have been restamped. */
export function isSameExpiryUpdate(left: StoredRecord, right: StoredRecord): boolean {
  if (!isExpiryUpdate(left) || outranks(left, right) || outranks(right, left)) return false;
  return left.expiresAtMs === right.expiresAtMs && equalBytes(left.version.value, right.version.value);
}

/** Whether the value of an expiry update is so old that it may have been deleted, and its tombstone purged. */
export function mayRevivePurgedValue(record: StoredRecord, floorMs: number): boolean {
  return isExpiryUpdate(record) && resolveWriteTimes(record).valueWritten.wallMs < floorMs;
}

/**
 * The hints of one key as reads may see them. Whoever reads a hint may pass it on, and that copy may arrive after a delete has been purged.
 * So an expiry update is shown only under the timestamp of its value, and only if one of the hints keeps the floor below that timestamp.
 */
export function selectReadableHints(hints: readonly StoredRecord[], checksum: Checksum): StoredRecord[] {
  const oldestMs = Math.min(...hints.map(({ wallMs }) => wallMs));
  return hints
    .filter((hint) => !mayRevivePurgedValue(hint, oldestMs))
    .map((hint) =>
      mayRevivePurgedValue(hint, hint.wallMs)
        ? restamp(hint, resolveWriteTimes(hint).valueWritten, checksum)
        : hint,
    );
}

/**
 * The version to store for an expiry update of a key that the replica lacks. A cache that has evicted the value may also have evicted the
 * value's delete, so the update then becomes a tombstone.
 */
export function applyEvictionCutoff(
  record: StoredRecord,
  cutoffMs: number,
  checksum: Checksum,
): StoredRecord {
  if (!isExpiryUpdate(record) || resolveWriteTimes(record).valueWritten.wallMs > cutoffMs) return record;
  const cutoff = { wallMs: cutoffMs, counter: hlcCounterMax };
  const writeTimes = { written: cutoff, valueWritten: cutoff };
  const dot = { ...nextTime(record), actor: restampActor };
  return encodeRecord({ key: record.key, dot, tombstone: true, writeTimes }, checksum, record.token);
}

/** Whether `record` wins by its write times. Among versions without write times, and on a tie, the dots decide. */
function outranks(record: StoredRecord, other: StoredRecord): boolean {
  if (record.writeTimes === undefined && other.writeTimes === undefined) return false;
  // Only consensus writes B+trees and intents, so they precede every expiry update.
  if (record.isTree || record.isIntent) return false;
  const [times, otherTimes] = [resolveWriteTimes(record), resolveWriteTimes(other)];
  const valueOrder = compareTimes(times.valueWritten, otherTimes.valueWritten);
  return (valueOrder || compareTimes(times.written, otherTimes.written)) > 0;
}

/** The write times of any version without siblings, whether or not it stores them. */
export function resolveWriteTimes(record: StoredRecord): PlainWriteTimes {
  const { writeTimes, history, wallMs, counter } = record;
  if (writeTimes !== undefined) return writeTimes;
  const { wallMs: writtenMs, counter: writtenCounter } =
    history === undefined ? { wallMs, counter } : lastWriteTime(record);
  const written = { wallMs: writtenMs, counter: writtenCounter };
  return { written, valueWritten: history?.valueWritten ?? written };
}

function restamp(record: StoredRecord, after: HlcTime, checksum: Checksum): StoredRecord {
  const { value, contentType, expiresAtMs, tombstone } = record.version;
  const content = record.isStub ? { tombstone: true } : { value, contentType, expiresAtMs, tombstone };
  const dot = { ...nextTime(after), actor: restampActor };
  const writeTimes = resolveWriteTimes(record);
  return encodeRecord({ key: record.key, dot, writeTimes, ...content }, checksum, record.token);
}
