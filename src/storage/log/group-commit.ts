/**
 * Group commit: while one batch is being written, the next batch collects new entries (DeWitt et al. 1984).
 *
 * Entries become visible in batch order, once their batch is as durable as configured. An idle log commits at the end of the event-loop
 * tick, so all writes of a tick share an fsync.
 *
 * On a slow disk, a batch waits briefly for more writes, as with PostgreSQL's `commit_delay` and `commit_siblings`. The batch waits only if
 * an fsync takes several times as long as the wait, and the recent writes came in several arrivals. An arrival is a group of entries that a
 * client or peer sent together. So one or two clients never cause a wait, however many writes they pipeline.
 *
 * A large value gets a batch of its own. While that batch is queued, a few batches of later, small entries may overtake it. This is safe
 * because the order of writes to different keys doesn't matter. An entry never overtakes a queued entry that it depends on, such as an
 * earlier version of its key.
 */

import type { ByteRange } from '../../core/bytes/bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { LatencyHistogram } from '../../core/latency/latency-histogram.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import { StoreError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import { Batch, BatchBuffers, RunCopy } from './batch.ts';
import type { BatchPlace } from './segment.ts';
import { batchHeaderBytes, segmentHeaderBytes } from './segment-format.ts';
import { SlowCommits } from './slow-commits.ts';

/** The weight of the latest write in the moving average of write durations, as in TCP's round-trip estimate (RFC 6298). */
const latestWriteShare = 1 / 8;

export interface GroupCommitOptions<Entry, Rows> {
  readonly clock: Clock;
  readonly checksum: Checksum;
  /** Whether each batch is fsynced. Without fsyncs, waiting for more writes gains nothing. */
  readonly syncsEach: boolean;
  /**
   * The maximum segment size. A batch of several entries never exceeds this size. The reason is that on a full disk, compaction has only
   * one segment's worth of space into which to copy live entries.
   */
  readonly segmentBytesMax: number;
  /** Writes a batch, or rejects with a `StoreError`. */
  readonly write: (batch: Batch<Entry, Rows>) => Promise<BatchPlace>;
  /** Makes a batch visible to readers, and replies to the callers that wrote its entries. */
  readonly onDurable: (batch: Batch<Entry, Rows>, place: BatchPlace) => void;
  readonly onRefused: (batch: Batch<Entry, Rows>, error: StoreError) => void;
}

/** Queues batches and writes them one at a time. See `Batch` for `Entry` and `Rows`. */
export class GroupCommit<Entry = unknown, Rows = unknown> {
  /** The durations of batch writes. */
  readonly durations = new LatencyHistogram();
  readonly #options: GroupCommitOptions<Entry, Rows>;
  /** The number of bytes available for batches in an empty segment. */
  readonly #segmentRoom: number;
  readonly #buffers = new BatchBuffers();
  /** Batches that are waiting to be written, and tasks to run between them. */
  readonly #queue: (Batch<Entry, Rows> | (() => Promise<void>))[] = [];
  #queueBytes = 0;
  #isRunning = false;
  #arrival = 0;
  readonly #slowCommits = new SlowCommits();
  /** The moving average of the duration of a batch write. */
  #writeMs = 0;
  readonly #drained: (() => void)[] = [];

  constructor(options: GroupCommitOptions<Entry, Rows>) {
    this.#options = options;
    this.#segmentRoom = options.segmentBytesMax - segmentHeaderBytes;
  }

  /** Starts a new arrival. All entries that are appended until the next call belong to it. */
  beginArrival(): void {
    this.#arrival++;
  }

  /**
   * Appends an entry to a queued batch. If `follows` is `staged`, the entry goes to the end of the queue, so that it overtakes no other
   * entry. Throws `OVERLOADED` if the queue would exceed `storageLimits.logQueueBytesMax`.
   */
  append(
    kind: number,
    spaceName: Uint8Array,
    payload: ByteRange,
    follows: 'staged' | 'nothing',
    payloadChecksum?: number,
  ): { readonly batch: Batch<Entry, Rows>; readonly batchOffset: number } {
    const payloadBytes = payload.end - payload.start;
    this.#checkRoom(payloadBytes);
    const batch = this.#batchFor(payloadBytes, follows);
    const batchOffset = batch.append(kind, spaceName, payload, payloadChecksum);
    this.#noteAppended(batch, batchOffset);
    return { batch, batchOffset };
  }

  /**
   * Appends the entries that `choose` selects from `run` (consecutive encoded entries). The entries go to the end of the queue, so that
   * they overtake no other entry. Throws `OVERLOADED` like `append`.
   *
   * Returns false, and does nothing, if the last queued batch is large and small entries should overtake it. However, a run with B+tree
   * pages is always appended, so that no record is stored without its pages.
   */
  appendRun(run: EntryRun, choose: (copy: RunCopy<Entry, Rows>) => void): boolean {
    const bytes = run.end - run.start;
    this.#checkRoom(bytes);
    if (run.pages === undefined && this.#firstPassable() < this.#queue.length) return false;
    const first = this.#batchFor(bytes, 'staged');
    let before = first.bytes;
    const batchAfter = (full: Batch<Entry, Rows>): Batch<Entry, Rows> => {
      this.#noteAppended(full, before);
      const next = this.#insertBatch(this.#queue.length);
      if (run.pages !== undefined) next.needs = full;
      before = next.bytes;
      return next;
    };
    const copy = new RunCopy(first, run, { bytesMax: this.#segmentRoom, batchAfter });
    choose(copy);
    copy.close();
    const { batch } = copy;
    if (batch.count > 0) {
      this.#noteAppended(batch, before);
    } else {
      // No entry was selected, so discard the empty batch.
      this.#queue.pop();
      this.#buffers.give(batch.buffer);
    }
    return true;
  }

  /** Throws `OVERLOADED` if adding `bytes` to the queue would exceed `storageLimits.logQueueBytesMax`. */
  #checkRoom(bytes: number): void {
    // An empty queue accepts an entry of any size.
    if (this.#queueBytes === 0 || this.#queueBytes + bytes <= storageLimits.logQueueBytesMax) return;
    throw new StoreError(
      'OVERLOADED',
      `the log's write queue is full (${this.#queueBytes + bytes} bytes, limit ${storageLimits.logQueueBytesMax}); try again shortly`,
      { retryable: true },
    );
  }

  #noteAppended(batch: Batch<Entry, Rows>, batchOffset: number): void {
    batch.noteArrival(this.#arrival);
    this.#queueBytes += batch.bytes - batchOffset;
    this.#schedule();
  }

  /** The current write latency if the disk is slow; otherwise undefined. */
  get slowMs(): number | undefined {
    return this.#slowCommits.slowMs(this.#options.clock.monotonicNow());
  }

  /** The total size of the entries that are not durable yet. */
  get queuedBytes(): number {
    return this.#queueBytes;
  }

  /** Resolves once nothing is queued or in flight. */
  drained(): Promise<void> {
    if (!this.#isRunning) return Promise.resolve();
    return new Promise((resolve) => this.#drained.push(resolve));
  }

  /** Runs `work` after all entries appended so far have been written or have failed, and before any later write. */
  between(work: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#queue.push(() => work().then(resolve, reject));
      this.#schedule();
    });
  }

  #batchFor(length: number, follows: 'staged' | 'nothing'): Batch<Entry, Rows> {
    const at =
      follows === 'nothing' && length <= storageLimits.batchCopyBytesMax
        ? this.#firstPassable()
        : this.#queue.length;
    const bytesMax = Math.min(limits.batchBytesMax, this.#segmentRoom);
    const before = at === 0 ? undefined : this.#queue[at - 1];
    if (before instanceof Batch && before.hasRoomFor(length, bytesMax)) return before;
    return this.#insertBatch(at);
  }

  #insertBatch(at: number): Batch<Entry, Rows> {
    const batch = new Batch<Entry, Rows>({ checksum: this.#options.checksum, buffer: this.#buffers.take() });
    for (const passed of this.#queue.slice(at)) if (passed instanceof Batch) passed.overtakenBy++;
    this.#queue.splice(at, 0, batch);
    return batch;
  }

  /** The queue position of the first large batch that a small entry may still overtake; the queue's length if there is none. */
  #firstPassable(): number {
    let at = this.#queue.length;
    for (; at > 0; at--) {
      const batch = this.#queue[at - 1];
      const mayBePassed =
        batch instanceof Batch && batch.isLong && batch.overtakenBy < storageLimits.longBatchOvertakenMax;
      if (!mayBePassed) break;
    }
    return at;
  }

  #schedule(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#runInNextTurn();
  }

  /**
   * Processes the next item in the queue. This method and the methods it calls avoid `async`: a batch often holds only a few writes, so the
   * promises would cost more than the writes.
   */
  #run(): void {
    const next = this.#queue.shift();
    if (next === undefined) {
      this.#isRunning = false;
      for (const resolve of this.#drained.splice(0)) resolve();
    } else if (next instanceof Batch) {
      this.#commit(next);
    } else {
      void next().then(() => this.#runInNextTurn());
    }
  }

  #runInNextTurn(): void {
    this.#options.clock.setImmediate(() => this.#run());
  }

  #commit(batch: Batch<Entry, Rows>): void {
    this.#slowCommits.begin(this.#options.clock.monotonicNow());
    const refusal = batch.needs?.refusal;
    if (refusal !== undefined) return this.#onRefused(batch, refusal);
    this.#options.write(batch).then(
      (place) => this.#onWritten(batch, place),
      (error: unknown) => this.#onRefused(batch, error),
    );
  }

  #onWritten(batch: Batch<Entry, Rows>, place: BatchPlace): void {
    const tookMs = this.#slowCommits.end(this.#options.clock.monotonicNow());
    this.#writeMs += (tookMs - this.#writeMs) * latestWriteShare;
    this.durations.add(tookMs);
    try {
      this.#options.onDurable(batch, place);
      batch.settle(undefined);
    } catch (error) {
      this.#onRefused(batch, error);
      return;
    }
    this.#onSettled(batch);
  }

  #onRefused(batch: Batch<Entry, Rows>, error: unknown): void {
    this.#slowCommits.end(this.#options.clock.monotonicNow());
    const refusal = error instanceof StoreError ? error : unexpected(error);
    this.#options.onRefused(batch, refusal);
    batch.settle(refusal);
    this.#onSettled(batch);
  }

  #onSettled(batch: Batch<Entry, Rows>): void {
    this.#queueBytes -= batch.bytes - batchHeaderBytes;
    this.#buffers.give(batch.buffer);
    // Clients that just received a reply may write again in this tick. Waiting lets those writes share the next fsync.
    const isSlow = this.#options.syncsEach && this.#writeMs >= storageLimits.commitDelayFromWriteMs;
    if (isSlow && this.#hasCompany(batch)) {
      this.#options.clock.startTimer(storageLimits.commitDelayMs, () => this.#run());
    } else {
      this.#runInNextTurn();
    }
  }

  /** Whether enough clients are writing that more writes are likely to arrive soon. False if two or more batches are already queued. */
  #hasCompany(last: Batch<Entry, Rows>): boolean {
    const waiting = this.#queue[0];
    const arrivals = last.arrivals + (waiting instanceof Batch ? waiting.arrivals : 0);
    return this.#queue.length < 2 && arrivals >= storageLimits.commitDelayFromArrivals;
  }
}

function unexpected(error: unknown): StoreError {
  return new StoreError('INTERNAL', 'a batch could not be written', { cause: error });
}
