/**
 * Accounts for reads that found neither a value nor a tombstone, which happens once tombstone GC has purged the tombstone.
 *
 * If the key was already known to have a version, such a read is treated as having seen a delete. If the newest version known at the start
 * of the read is a delete, that delete is chosen. Otherwise the choice is the earliest later delete that may have taken effect. The read is
 * dropped from the history if no client learned the timestamp of that delete, or if Paxos may have applied a late, unacknowledged delete
 * (see `mayBeDeletedLate`). If no delete explains the read, it stays unchanged, so that the checkers report it.
 */

import { compareDots, noDot, type Dot } from '../../core/record/dot.ts';
import { VersionTimeline } from '../checkers/version-timeline.ts';
import { groupByKey } from '../checkers/violation.ts';
import {
  acknowledgedDot,
  returnedDot,
  isWrite,
  mayHaveTakenEffect,
  assignedDot,
  type Operation,
  type ReadOperation,
} from './history.ts';

/**
 * Returns the operations in the same order, with each read of a purged tombstone attributed to a delete. `otherOperations` are the operations of
 * other clients. A read may be attributed to a delete in `otherOperations`, but the results of those operations do not count as known versions.
 */
export function attributePurgedDeletes<Op extends Operation>(
  operations: readonly Op[],
  history: readonly Operation[] = operations,
  otherOperations: readonly Operation[] = [],
): Op[] {
  const historyByKey = groupByKey(history);
  const operationsByKey =
    otherOperations.length === 0 ? historyByKey : groupByKey([...history, ...otherOperations]);
  const timelines = new Map<string, VersionTimeline>();
  const newestVersionBefore = (key: string, micros: number): ReturnType<VersionTimeline['newestBefore']> => {
    let timeline = timelines.get(key);
    if (timeline === undefined) {
      const observedDot = (operation: Operation): Dot | undefined =>
        acknowledgedDot(operation) ?? returnedDot(operation);
      timeline = new VersionTimeline(historyByKey.get(key) ?? [], observedDot);
      timelines.set(key, timeline);
    }
    return timeline.newestBefore(micros);
  };
  return operations.flatMap((operation) => {
    if (!isEmptyRead(operation)) return [operation];
    const knownVersion = newestVersionBefore(operation.key, operation.startMicros);
    if (knownVersion === undefined) return [operation];
    if (isDeleteOrExpiring(knownVersion.operation)) return [asTombstoneRead(operation, knownVersion.dot)];
    const keyOperations = operationsByKey.get(operation.key) ?? [];
    if (keyOperations.some((write) => isDeleteWithUnknownDot(write, operation))) return [];
    const dot = findEarliestDeleteAfter(knownVersion.dot, operation, keyOperations);
    if (dot !== undefined) return [asTombstoneRead(operation, dot)];
    return mayBeDeletedLate(knownVersion.dot, operation, keyOperations) ? [] : [operation];
  });
}

function isEmptyRead(operation: Operation): operation is ReadOperation {
  const outcome = operation.end?.outcome;
  return !isWrite(operation) && outcome?.kind === 'missing' && outcome.fingerprint === undefined;
}

/** Whether an operation wrote or read a tombstone or a value with an expiry time. */
export function isDeleteOrExpiring(operation: Operation): boolean {
  if (isWrite(operation)) return operation.kind === 'delete' || (operation.expiresAtMs ?? 0) > 0;
  const outcome = operation.end?.outcome;
  return outcome?.kind === 'missing' || (outcome?.kind === 'found' && outcome.version.expiresAtMs > 0);
}

/** Whether a write may have deleted the key before the read finished, with a timestamp that its client never learned. */
function isDeleteWithUnknownDot(write: Operation, read: Operation): boolean {
  const endMicros = read.end?.micros ?? Number.POSITIVE_INFINITY;
  return (
    isWrite(write) &&
    isDeleteOrExpiring(write) &&
    write.startMicros <= endMicros &&
    assignedDot(write) === undefined &&
    mayHaveTakenEffect(write)
  );
}

/**
 * Whether a late, unacknowledged delete may have removed the version `observedDot`. That is possible if no client's write has this version id.
 * `observedDot` may then be an older value that Paxos rewrote with a ballot as its timestamp. A delete older than the ballot still wins, provided
 * that it is later than every acknowledged write before the ballot.
 */
function mayBeDeletedLate(observedDot: Dot, read: Operation, operations: readonly Operation[]): boolean {
  const isClientVersion = operations.some(
    (write) => compareDots(assignedDot(write) ?? noDot, observedDot) === 0,
  );
  const acknowledgedDots = operations
    .flatMap((write) => acknowledgedDot(write) ?? [])
    .filter((dot) => compareDots(dot, observedDot) < 0);
  const lastAckedDot = acknowledgedDots.toSorted(compareDots).at(-1) ?? noDot;
  return !isClientVersion && findEarliestDeleteAfter(lastAckedDot, read, operations) !== undefined;
}

function findEarliestDeleteAfter(
  dot: Dot,
  read: Operation,
  operations: readonly Operation[],
): Dot | undefined {
  const endMicros = read.end?.micros ?? Number.POSITIVE_INFINITY;
  let earliest: Dot | undefined;
  for (const write of operations) {
    if (!isWrite(write) || !isDeleteOrExpiring(write) || write.startMicros > endMicros) continue;
    const deleteDot = assignedDot(write);
    if (deleteDot === undefined || !mayHaveTakenEffect(write) || compareDots(deleteDot, dot) <= 0) continue;
    if (earliest === undefined || compareDots(deleteDot, earliest) < 0) earliest = deleteDot;
  }
  return earliest;
}

function asTombstoneRead<Op extends Operation>(operation: Op, dot: Dot): Op {
  const { end } = operation;
  if (isWrite(operation) || end?.outcome.kind !== 'missing') return operation;
  const fingerprint = { dot, tombstone: true, expiresAtMs: 0, checksum: 0 };
  return { ...operation, end: { ...end, outcome: { ...end.outcome, fingerprint } } };
}
