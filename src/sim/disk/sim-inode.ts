/**
 * The content of a simulated file in two states: `written`, which reads see, and `durable`, which survives a power loss. A list holds the
 * writes that are not durable yet.
 *
 * An fsync makes durable exactly the writes that had completed when it was requested. After a failed fsync those writes are abandoned:
 * reads still see them, but no later fsync makes them durable. Page caches behave like this (Rebello et al., "Can Applications Recover from
 * fsync Failures?", 2020). Any subset of the unsynced writes may survive a power loss, and each may be torn at any byte. A file may also
 * keep its new length but lose the new data, which then reads as zeros. Each write is timestamped, so that a checker knows which writes a
 * power loss could destroy.
 */

import type { Random } from '../../ports/random.ts';
import { PagedBytes } from './paged-bytes.ts';

/**
 * What happens to unsynced data in a crash. `lose` discards all of it, and `tear` preserves a random part. `keep` models a process crash:
 * the data stays in the page cache, but a later power loss may still destroy it.
 */
export type UnsyncedPolicy = 'lose' | 'tear' | 'keep';

type FileChange = { readonly atMicros: number } & (
  | { readonly kind: 'write'; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: 'truncate'; readonly length: number }
);

export interface WriteInFlight {
  readonly chunks: readonly Uint8Array[];
  readonly position: number;
}

export class SimInode {
  readonly kind = 'file';
  readonly written = new PagedBytes();
  readonly durable = new PagedBytes();
  #unsyncedChanges: FileChange[] = [];
  /**
   * The number of changes removed from the front of `#unsyncedChanges`. Counting them keeps the positions returned by `syncMark` valid while other
   * fsyncs finish.
   */
  #dequeuedCount = 0;
  readonly #inFlight = new Set<WriteInFlight>();
  readonly #nowMicros: () => number;
  /** Time of the first write that will never become durable because its fsync failed. */
  #abandonedSinceMicros: number | undefined;

  constructor(nowMicros: () => number = () => 0) {
    this.#nowMicros = nowMicros;
  }

  /** Time of the oldest write that is not durable; undefined if all writes are durable. */
  get unsyncedSinceMicros(): number | undefined {
    return this.#abandonedSinceMicros ?? this.#unsyncedChanges[0]?.atMicros;
  }

  /** Registers a write as in flight. A crash may apply only a prefix of it. */
  beginWrite(write: WriteInFlight): void {
    this.#inFlight.add(write);
  }

  /** Completes an in-flight write, applying at most its first `bytesMax` bytes. */
  completeWrite(write: WriteInFlight, bytesMax = Number.POSITIVE_INFINITY): void {
    if (this.#inFlight.delete(write)) this.#apply(write, bytesMax);
  }

  truncate(length: number): void {
    this.written.truncate(length);
    this.#unsyncedChanges.push({ kind: 'truncate', length, atMicros: this.#nowMicros() });
  }

  /** The current position in the sequence of changes. An fsync that begins now covers all changes up to this position. */
  syncMark(): number {
    return this.#dequeuedCount + this.#unsyncedChanges.length;
  }

  /** Makes the changes up to position `mark` (from `syncMark`) durable. */
  syncTo(mark: number): void {
    for (const change of this.#takeUnsynced(mark)) applyChange(this.durable, change);
  }

  /** Handles a failed fsync: the changes up to position `mark` stay readable but never become durable. */
  abandonTo(mark: number): void {
    const firstChange = this.#takeUnsynced(mark)[0];
    this.#abandonedSinceMicros ??= firstChange?.atMicros;
  }

  crash(policy: UnsyncedPolicy, random: Random): void {
    for (const write of this.#inFlight) {
      const length = totalBytes(write.chunks);
      if (policy !== 'lose') this.#apply(write, random.below(length + 1));
    }
    this.#inFlight.clear();
    if (policy === 'keep') return;
    if (policy === 'tear') applyTornWrites(this.durable, this.#unsyncedChanges, random);
    this.#unsyncedChanges = [];
    this.#abandonedSinceMicros = undefined;
    this.written.copyFrom(this.durable);
  }

  /** Copies the durable content into a new file. */
  durableCopy(): SimInode {
    const copy = new SimInode();
    copy.editDurably((content) => content.copyFrom(this.durable));
    return copy;
  }

  /** Runs `edit` on both the written and the durable content, to inject corruption or set up a test without an fsync. */
  editDurably(edit: (content: PagedBytes) => void): void {
    edit(this.written);
    edit(this.durable);
  }

  #apply(write: WriteInFlight, bytesMax: number): void {
    const bytes = concatenate(write.chunks, bytesMax);
    if (bytes.length === 0) return;
    this.written.write(bytes, write.position);
    this.#unsyncedChanges.push({
      kind: 'write',
      position: write.position,
      bytes,
      atMicros: this.#nowMicros(),
    });
  }

  #takeUnsynced(mark: number): FileChange[] {
    const count = Math.max(0, mark - this.#dequeuedCount);
    this.#dequeuedCount += count;
    return this.#unsyncedChanges.splice(0, count);
  }
}

/** Simulates a power loss by applying a random part of the unsynced changes: none, a prefix, or any subset. Writes may be torn. */
function applyTornWrites(content: PagedBytes, changes: readonly FileChange[], random: Random): void {
  const mode = random.below(3);
  if (mode === 0) return;
  if (mode === 1) {
    const intactCount = random.below(changes.length + 1);
    for (const change of changes.slice(0, intactCount)) applyChange(content, change);
    const tornChange = changes[intactCount];
    if (tornChange?.kind === 'write') {
      content.write(
        tornChange.bytes.subarray(0, random.below(tornChange.bytes.length + 1)),
        tornChange.position,
      );
    }
    return;
  }
  for (const change of changes) applyTornChange(content, change, random);
}

function applyTornChange(content: PagedBytes, change: FileChange, random: Random): void {
  const mode = random.below(4);
  if (mode === 0) return;
  if (mode === 1 || change.kind === 'truncate') return applyChange(content, change);
  const { bytes, position } = change;
  const end = position + bytes.length;
  // The file system may have persisted the new file length but not the data. The missing bytes then read as zeros.
  if (mode === 2 && content.length < end) content.truncate(end);
  const from = random.below(bytes.length + 1);
  const to = from + random.below(bytes.length - from + 1);
  if (to > from) content.write(bytes.subarray(from, to), position + from);
}

function applyChange(content: PagedBytes, change: FileChange): void {
  if (change.kind === 'write') content.write(change.bytes, change.position);
  else content.truncate(change.length);
}

/** The first `bytesMax` bytes of the chunks, as a copy. */
function concatenate(chunks: readonly Uint8Array[], bytesMax: number): Uint8Array {
  const bytes = new Uint8Array(Math.min(bytesMax, totalBytes(chunks)));
  let offset = 0;
  for (const chunk of chunks) {
    const part = chunk.subarray(0, bytes.length - offset);
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}

export function totalBytes(chunks: readonly Uint8Array[]): number {
  let count = 0;
  for (const chunk of chunks) count += chunk.length;
  return count;
}
