/**
 * Group commit: while one batch is being written, the next batch collects new entries (DeWitt et al. 1984).
 *
 * Entries become visible in batch order, once their batch is as durable as configured. An idle log commits at the end of the event-loop
 * tick, so all writes of a tick share an fsync.
 *
 * On a slow disk, a batch waits briefly for more writes, as with PostgreSQL's `commit_delay` and `commit_siblings`. The batch waits only if
 * an fsync takes several times as long as the wait, and the recent writes came in several arrivals. An arrival is a group of entries that a
 * client or peer sent together. So one or two clients never cause a wait, however many writes they pipeline. Without the wait, a
 * write that just misses a batch would wait for two fsyncs. The fsync's time is a moving average, since a minimum would ignore the load.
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
import { Batch, BufferPool, RunCopier } from './batch.ts';
import { chooseSlotBytes, firstBatchOffset } from './doublewrite.ts';
import type { LogReserve } from './log-reserve.ts';
import type { BatchLocation } from './segment.ts';
import { batchHeaderBytes } from './segment-format.ts';
import { SlowDiskDetector } from './slow-disk-detector.ts';

/** The weight of the latest write in the moving average of write durations, as in TCP's round-trip estimate (RFC 6298). */
const latestWriteWeight = 1 / 8;

export interface GroupCommitOptions<Entry, Rows> {
  readonly clock: Clock;
  readonly checksum: Checksum;
  /** Whether each batch is fsynced. Without fsyncs, waiting for more writes gains nothing. */
  readonly syncsEachBatch: boolean;
  /**
   * The maximum segment size. A batch of several entries never exceeds this size. The reason is that on a full disk, compaction has only
   * one segment's worth of space into which to copy live entries.
   */
  readonly segmentBytesMax: number;
  /** `storageLimits.logQueueBytesMax` by default. */
  readonly queueBytesMax?: number | undefined;
  readonly reserve: Pick<LogReserve, 'isInUse'>;
  /** Writes a batch, or rejects with a `StoreError`. */
  readonly write: (batch: Batch<Entry, Rows>) => Promise<BatchLocation>;
  /** Makes a batch visible to readers, and replies to the callers that wrote its entries. */
  readonly onDurable: (batch: Batch<Entry, Rows>, location: BatchLocation) => void;
  readonly onFailed: (batch: Batch<Entry, Rows>, error: StoreError) => void;
}

/** Queues batches and writes them one at a time. See `Batch` for `Entry` and `Rows`. */
export class GroupCommit<Entry = unknown, Rows = unknown> {
  /** The durations of batch writes. */
  readonly durations = new LatencyHistogram();
  readonly #options: GroupCommitOptions<Entry, Rows>;
  /** The number of bytes available for batches in an empty segment. */
  readonly #segmentCapacity: number;
  readonly #bufferPool = new BufferPool();
  /** Batches that are waiting to be written, and tasks to run between them. */
  readonly #queue: (Batch<Entry, Rows> | (() => Promise<void>))[] = [];
  #queueBytes = 0;
  #isRunning = false;
  #arrivalNumber = 0;
  readonly #slowDiskDetector: SlowDiskDetector;
  /** The moving average of the duration of a batch write. */
  #meanWriteMs = 0;
  readonly #drainWaiters: (() => void)[] = [];

  constructor(options: GroupCommitOptions<Entry, Rows>) {
    this.#options = options;
    this.#slowDiskDetector = new SlowDiskDetector(options.clock);
    this.#segmentCapacity =
      options.segmentBytesMax - firstBatchOffset(chooseSlotBytes(options.segmentBytesMax));
  }

  /** Starts a new arrival. All entries that are appended until the next call belong to it. */
  beginArrival(): void {
    this.#arrivalNumber++;
  }

  /**
   * Appends an entry to a queued batch. If `ordering` is `in-order`, the entry goes to the end of the queue, so that it overtakes no other
   * entry. Throws `OVERLOADED` if the queue would exceed `queueBytesMax`.
   */
  append(
    kind: number,
    spaceName: Uint8Array,
    payload: ByteRange,
    ordering: 'in-order' | 'may-overtake',
    payloadChecksum?: number,
  ): { readonly batch: Batch<Entry, Rows>; readonly batchOffset: number } {
    const payloadBytes = payload.end - payload.start;
    this.#checkCapacity(payloadBytes);
    const batch = this.#batchFor(payloadBytes, ordering);
    const batchOffset = batch.append(kind, spaceName, payload, payloadChecksum);
    this.#onAppended(batch, batchOffset);
    return { batch, batchOffset };
  }

  /**
   * Appends the entries that `select` selects from `run`. The entries go to the end of the queue, so that
   * they overtake no other entry. Throws `OVERLOADED` like `append`.
   *
   * Returns false, and does nothing, if the last queued batch is large and small entries should overtake it. However, a run with B+tree
   * pages is always appended, so that no record is stored without its pages.
   */
  appendRun(run: EntryRun, select: (copier: RunCopier<Entry, Rows>) => void): boolean {
    const bytes = run.end - run.start;
    this.#checkCapacity(bytes);
    if (run.pages === undefined && this.#firstOvertakableIndex() < this.#queue.length) return false;
    const firstBatch = this.#batchFor(bytes, 'in-order');
    let startBytes = firstBatch.bytes;
    const nextBatch = (fullBatch: Batch<Entry, Rows>): Batch<Entry, Rows> => {
      this.#onAppended(fullBatch, startBytes);
      const next = this.#appendBatch();
      if (run.pages !== undefined) next.dependency = fullBatch;
      startBytes = next.bytes;
      return next;
    };
    const copier = new RunCopier(firstBatch, run, { bytesMax: this.#segmentCapacity, nextBatch });
    select(copier);
    copier.flush();
    this.#endRun(copier.batch, startBytes);
    return true;
  }

  /**
   * Like `appendRun`, but all entries share one batch, even if it exceeds a segment, and no later entry overtakes it. `select` may append
   * further entries to that batch.
   */
  appendWhole(run: EntryRun, select: (copier: RunCopier<Entry, Rows>) => void): void {
    this.#checkCapacity(run.end - run.start);
    const batch = this.#batchFor(run.end - run.start, 'in-order');
    const startBytes = batch.bytes;
    batch.overtakenCount = Infinity;
    select(new RunCopier(batch, run, { bytesMax: Infinity, nextBatch: () => batch }));
    this.#endRun(batch, startBytes);
  }

  #endRun(batch: Batch<Entry, Rows>, startBytes: number): void {
    if (batch.count > 0) return this.#onAppended(batch, startBytes);
    // No entry was selected, so discard the empty batch.
    this.#queue.pop();
    this.#bufferPool.release(batch.buffer);
  }

  /** Throws `OVERLOADED` if adding `bytes` to the queue would exceed `queueBytesMax`. */
  #checkCapacity(bytes: number): void {
    const { queueBytesMax = storageLimits.logQueueBytesMax } = this.#options;
    // An empty queue accepts an entry of any size.
    if (this.#queueBytes === 0 || this.#queueBytes + bytes <= queueBytesMax) return;
    throw new StoreError(
      'OVERLOADED',
      `the log's write queue is full (${this.#queueBytes + bytes} bytes, limit ${queueBytesMax}); try again shortly`,
      { retryable: true },
    );
  }

  #onAppended(batch: Batch<Entry, Rows>, batchOffset: number): void {
    batch.recordArrival(this.#arrivalNumber);
    this.#queueBytes += batch.bytes - batchOffset;
    this.#schedule();
  }

  /** The current write latency if the disk is slow; otherwise undefined. */
  get slowWriteMs(): number | undefined {
    return this.#slowDiskDetector.pollSlowWriteMs();
  }

  /** The total size of the entries that are not durable yet. */
  get queuedBytes(): number {
    return this.#queueBytes;
  }

  /** Resolves once nothing is queued or in flight. */
  whenDrained(): Promise<void> {
    if (!this.#isRunning) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  /** Runs `work` after all entries appended so far have been written or have failed, and before any later write. */
  runBetweenBatches(work: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#queue.push(() => work().then(resolve, reject));
      this.#schedule();
    });
  }

  #batchFor(length: number, ordering: 'in-order' | 'may-overtake'): Batch<Entry, Rows> {
    const index =
      ordering === 'may-overtake' && length <= storageLimits.batchCopyBytesMax
        ? this.#firstOvertakableIndex()
        : this.#queue.length;
    const bytesMax = Math.min(limits.batchBytesMax, this.#segmentCapacity);
    const previous = index === 0 ? undefined : this.#queue[index - 1];
    if (previous instanceof Batch && previous.canFit(length, bytesMax)) return previous;
    return index === this.#queue.length ? this.#appendBatch() : this.#insertBatch(index);
  }

  #createBatch(): Batch<Entry, Rows> {
    const batch = new Batch<Entry, Rows>({
      checksum: this.#options.checksum,
      buffer: this.#bufferPool.acquire(),
    });
    batch.predatesRelease = !this.#options.reserve.isInUse;
    return batch;
  }

  #appendBatch(): Batch<Entry, Rows> {
    const batch = this.#createBatch();
    this.#queue.push(batch);
    return batch;
  }

  /** Queues a batch that overtakes those from `index` on. */
  #insertBatch(index: number): Batch<Entry, Rows> {
    const batch = this.#createBatch();
    for (const queuedItem of this.#queue.slice(index))
      if (queuedItem instanceof Batch) queuedItem.overtakenCount++;
    this.#queue.splice(index, 0, batch);
    return batch;
  }

  /** The queue position of the first large batch that a small entry may still overtake; the queue's length if there is none. */
  #firstOvertakableIndex(): number {
    let index = this.#queue.length;
    for (; index > 0; index--) {
      const batch = this.#queue[index - 1];
      const canOvertake =
        batch instanceof Batch &&
        batch.isLarge &&
        batch.overtakenCount < storageLimits.largeBatchOvertakesMax;
      if (!canOvertake) break;
    }
    return index;
  }

  #schedule(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#runNextLater();
  }

  /**
   * Processes the next item in the queue. This method and the methods it calls avoid `async`: a batch often holds only a few writes, so the
   * promises would cost more than the writes.
   */
  readonly #runNext = (): void => {
    const next = this.#queue.shift();
    if (next === undefined) {
      this.#isRunning = false;
      if (this.#drainWaiters.length > 0) for (const resolve of this.#drainWaiters.splice(0)) resolve();
    } else if (next instanceof Batch) {
      this.#commit(next);
    } else {
      void next().then(() => this.#runNextLater());
    }
  };

  #runNextLater(): void {
    this.#options.clock.setImmediate(this.#runNext);
  }

  #commit(batch: Batch<Entry, Rows>): void {
    this.#slowDiskDetector.begin();
    const failure = batch.dependency?.failure;
    if (failure !== undefined) return this.#onFailed(batch, failure);
    this.#options.write(batch).then(
      (location) => this.#onWritten(batch, location),
      (error: unknown) => this.#onFailed(batch, error),
    );
    this.#slowDiskDetector.onSubmitted();
  }

  #onWritten(batch: Batch<Entry, Rows>, location: BatchLocation): void {
    const durationMs = this.#slowDiskDetector.end();
    this.#meanWriteMs += (durationMs - this.#meanWriteMs) * latestWriteWeight;
    this.durations.add(durationMs);
    try {
      this.#options.onDurable(batch, location);
      batch.settle(undefined);
    } catch (error) {
      this.#onFailed(batch, error);
      return;
    }
    this.#onSettled(batch);
  }

  #onFailed(batch: Batch<Entry, Rows>, error: unknown): void {
    this.#slowDiskDetector.end();
    const failure = error instanceof StoreError ? error : unexpectedError(error);
    this.#options.onFailed(batch, failure);
    batch.settle(failure);
    this.#onSettled(batch);
  }

  #onSettled(batch: Batch<Entry, Rows>): void {
    this.#queueBytes -= batch.bytes - batchHeaderBytes;
    this.#bufferPool.release(batch.buffer);
    // Clients that just received a reply may write again in this tick. Waiting lets those writes share the next fsync.
    const isSlow = this.#options.syncsEachBatch && this.#meanWriteMs >= storageLimits.commitDelayWriteMsMin;
    if (isSlow && this.#hasConcurrentWriters(batch)) {
      this.#options.clock.startTimer(storageLimits.commitDelayMs, this.#runNext);
    } else {
      this.#runNextLater();
    }
  }

  /** Whether enough clients are writing that more writes are likely to arrive soon. False if two or more batches are already queued. */
  #hasConcurrentWriters(lastBatch: Batch<Entry, Rows>): boolean {
    const nextItem = this.#queue[0];
    const arrivalCount = lastBatch.arrivalCount + (nextItem instanceof Batch ? nextItem.arrivalCount : 0);
    return this.#queue.length < 2 && arrivalCount >= storageLimits.commitDelayArrivalsMin;
  }
}

function unexpectedError(error: unknown): StoreError {
  return new StoreError('INTERNAL', 'a batch could not be written', { cause: error });
}
