/**
 * Converts the operations on one key to the history of a register whose values are dots.
 *
 * A write is *indeterminate* if its outcome was `unknown` or it got no reply. If the client never learned the write's dot, the dot is taken
 * from a read that returned the written version. A put is matched to such a read by its value. A tombstone has no value, so an unmatched
 * tombstone is attributed to the earliest unanswered delete on the node that created the tombstone.
 *
 * A write is *overtaken* if a version with a higher timestamp had been acknowledged or read before the write started. The write loses under
 * last-write-wins even though it happened later.
 */

import { compareDots, formatDot, actorNodeId, type Dot } from '../../core/record/dot.ts';
import { VersionTimeline } from '../checkers/version-timeline.ts';
import {
  acknowledgedDot,
  returnedDot,
  isWrite,
  mayHaveTakenEffect,
  assignedDot,
  type Operation,
  type ReadOperation,
  type WriteOperation,
} from '../clients/history.ts';
import { parseWriterId } from '../clients/unique-value.ts';
import type { RegisterOperation } from './register.ts';

interface TimestampedWrite {
  readonly id: number;
  readonly dot: Dot;
  readonly startMicros: number;
  readonly endMicros: number | undefined;
}

/** A write that lost to a version that was acknowledged or read before the write started. */
export interface OvertakenWrite {
  readonly id: number;
  readonly dot: Dot;
  readonly newerVersion: { readonly operation: Operation; readonly dot: Dot };
}

/** The history of one key as a register. Construct it from all operations on the key, sorted by start time. */
export class KeyRegister {
  readonly #writes: readonly TimestampedWrite[];
  readonly #reads: readonly RegisterOperation[];
  readonly #timeline: VersionTimeline;

  constructor(operations: readonly Operation[]) {
    const successfulReads = operations.filter(isSuccessfulRead);
    this.#writes = collectTimestampedWrites(operations, successfulReads);
    this.#reads = successfulReads.map((read) => ({
      id: read.id,
      kind: 'read',
      value: formatOptionalDot(returnedDot(read)),
      startMicros: read.startMicros,
      endMicros: read.end?.micros,
    }));
    this.#timeline = new VersionTimeline(
      operations,
      (operation) => acknowledgedDot(operation) ?? returnedDot(operation),
    );
  }

  /** The writes and successful reads, with their actual start and end times. */
  operations(): RegisterOperation[] {
    return [...this.#writes.map(toRegisterWrite), ...this.#reads];
  }

  overtakenWrites(): OvertakenWrite[] {
    return this.#writes.flatMap(({ id, dot, startMicros }) => {
      const newest = this.#timeline.newestBefore(startMicros);
      return newest !== undefined && compareDots(dot, newest.dot) < 0
        ? [{ id, dot, newerVersion: newest }]
        : [];
    });
  }
}

function isSuccessfulRead(operation: Operation): operation is ReadOperation {
  const kind = operation.end?.outcome.kind;
  return !isWrite(operation) && (kind === 'found' || kind === 'missing');
}

function collectTimestampedWrites(
  operations: readonly Operation[],
  reads: readonly ReadOperation[],
): TimestampedWrite[] {
  const writes = operations.filter(isWrite).filter(mayHaveTakenEffect);
  const writesByDot = new Map<string, TimestampedWrite>();
  for (const write of writes) {
    const dot = assignedDot(write);
    if (dot === undefined) continue;
    const endMicros = acknowledgedDot(write) === undefined ? undefined : write.end?.micros;
    writesByDot.set(formatDot(dot), { id: write.id, dot, startMicros: write.startMicros, endMicros });
  }
  const writesWithoutDot = writes.filter((write) => assignedDot(write) === undefined);
  for (const read of reads) {
    const dot = returnedDot(read);
    if (dot === undefined || writesByDot.has(formatDot(dot))) continue;
    const write = findWriteByDot(read, dot, writesWithoutDot);
    if (write === undefined) continue;
    writesByDot.set(formatDot(dot), {
      id: write.id,
      dot,
      startMicros: write.startMicros,
      endMicros: undefined,
    });
  }
  return [...writesByDot.values()];
}

/** Finds the unanswered write that produced the version `dot`, which `read` returned. If several writes match, returns the first. */
function findWriteByDot(
  read: ReadOperation,
  dot: Dot,
  writesWithoutDot: readonly WriteOperation[],
): WriteOperation | undefined {
  const outcome = read.end?.outcome;
  if (outcome?.kind === 'found') {
    const id = parseWriterId(outcome.version.value);
    return writesWithoutDot.find((write) => write.id === id);
  }
  const isTombstone = outcome?.kind === 'missing' && outcome.fingerprint?.tombstone === true;
  return writesWithoutDot.find(
    (write) => write.node === actorNodeId(dot.actor) && (write.kind === 'delete') === isTombstone,
  );
}

function toRegisterWrite(write: TimestampedWrite): RegisterOperation {
  const { id, dot, startMicros, endMicros } = write;
  return { id, kind: 'write', value: formatDot(dot), startMicros, endMicros };
}

function formatOptionalDot(dot: Dot | undefined): string | undefined {
  return dot === undefined ? undefined : formatDot(dot);
}
