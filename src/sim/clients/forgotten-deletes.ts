/**
 * Accounts for reads that found neither a value nor a tombstone, which happens once tombstone GC has purged the tombstone.
 *
 * If the key was already known to have a version, such a read is treated as having seen a delete. If the newest version known at the start
 * of the read is a delete, that delete is chosen. Otherwise the choice is the earliest later delete that may have taken effect. The read is
 * dropped from the history if no client learned the timestamp of that delete, or if Paxos may have applied a late, unacknowledged delete
 * (see `mayBeDeletedLate`). If no delete explains the read, it stays unchanged, so that the checkers report it.
 */

import { compareDots, noDot, type Dot } from '../../core/record/dot.ts';
import { VersionFloor } from '../checkers/version-floor.ts';
import { byKey } from '../checkers/broken-promise.ts';
import {
  acknowledgedDot,
  dotRead,
  isWrite,
  mayHaveTakenEffect,
  mintedDot,
  type Operation,
  type ReadOperation,
} from './history.ts';

/**
 * Returns the operations in the same order, with each read of a purged tombstone attributed to a delete. `others` are the operations of
 * other clients. A read may be attributed to a delete in `others`, but the results of those operations do not count as known versions.
 */
export function withForgottenDeletes<Kind extends Operation>(
  operations: readonly Kind[],
  history: readonly Operation[] = operations,
  others: readonly Operation[] = [],
): Kind[] {
  const ofKey = byKey(history);
  const allOfKey = others.length === 0 ? ofKey : byKey([...history, ...others]);
  const floors = new Map<string, VersionFloor>();
  const shownBefore = (key: string, micros: number): ReturnType<VersionFloor['before']> => {
    let floor = floors.get(key);
    if (floor === undefined) {
      const shown = (operation: Operation): Dot | undefined =>
        acknowledgedDot(operation) ?? dotRead(operation);
      floor = new VersionFloor(ofKey.get(key) ?? [], shown);
      floors.set(key, floor);
    }
    return floor.before(micros);
  };
  return operations.flatMap((operation) => {
    if (!isOfNothing(operation)) return [operation];
    const known = shownBefore(operation.key, operation.startMicros);
    if (known === undefined) return [operation];
    if (showsDelete(known.operation)) return [readingOf(operation, known.dot)];
    const ofSameKey = allOfKey.get(operation.key) ?? [];
    if (ofSameKey.some((write) => isUnstampedDelete(write, operation))) return [];
    const dot = earliestDeleteAfter(known.dot, operation, ofSameKey);
    if (dot !== undefined) return [readingOf(operation, dot)];
    return mayBeDeletedLate(known.dot, operation, ofSameKey) ? [] : [operation];
  });
}

function isOfNothing(operation: Operation): operation is ReadOperation {
  const outcome = operation.end?.outcome;
  return !isWrite(operation) && outcome?.kind === 'missing' && outcome.fingerprint === undefined;
}

/** Whether an operation wrote or read a tombstone or a value with an expiry time. */
export function showsDelete(operation: Operation): boolean {
  if (isWrite(operation)) return operation.kind === 'delete' || (operation.expiresAtMs ?? 0) > 0;
  const outcome = operation.end?.outcome;
  return outcome?.kind === 'missing' || (outcome?.kind === 'found' && outcome.version.expiresAtMs > 0);
}

/** Whether a write may have deleted the key before the read finished, with a timestamp that its client never learned. */
function isUnstampedDelete(write: Operation, read: Operation): boolean {
  const endMicros = read.end?.micros ?? Number.POSITIVE_INFINITY;
  return (
    isWrite(write) &&
    showsDelete(write) &&
    write.startMicros <= endMicros &&
    mintedDot(write) === undefined &&
    mayHaveTakenEffect(write)
  );
}

/**
 * Whether a late, unacknowledged delete may have removed the version `shown`. That is possible if no client's write has this version id.
 * `shown` may then be an older value that Paxos rewrote with a ballot as its timestamp. A delete older than the ballot still wins, provided
 * that it is later than every acknowledged write before the ballot.
 */
function mayBeDeletedLate(shown: Dot, read: Operation, operations: readonly Operation[]): boolean {
  const isWritten = operations.some((write) => compareDots(mintedDot(write) ?? noDot, shown) === 0);
  const acknowledged = operations
    .flatMap((write) => acknowledgedDot(write) ?? [])
    .filter((dot) => compareDots(dot, shown) < 0);
  const last = acknowledged.toSorted(compareDots).at(-1) ?? noDot;
  return !isWritten && earliestDeleteAfter(last, read, operations) !== undefined;
}

function earliestDeleteAfter(dot: Dot, read: Operation, operations: readonly Operation[]): Dot | undefined {
  const endMicros = read.end?.micros ?? Number.POSITIVE_INFINITY;
  let earliest: Dot | undefined;
  for (const write of operations) {
    if (!isWrite(write) || !showsDelete(write) || write.startMicros > endMicros) continue;
    const minted = mintedDot(write);
    if (minted === undefined || !mayHaveTakenEffect(write) || compareDots(minted, dot) <= 0) continue;
    if (earliest === undefined || compareDots(minted, earliest) < 0) earliest = minted;
  }
  return earliest;
}

function readingOf<Kind extends Operation>(operation: Kind, dot: Dot): Kind {
  const { end } = operation;
  if (isWrite(operation) || end?.outcome.kind !== 'missing') return operation;
  const fingerprint = { dot, tombstone: true, expiresAtMs: 0, checksum: 0 };
  return { ...operation, end: { ...end, outcome: { ...end.outcome, fingerprint } } };
}
