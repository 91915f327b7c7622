/**
 * Writes batches to the end of the log, one at a time, and handles disk failures:
 *
 * - Full disk: the partial write is truncated and the batch is refused. The next batch is attempted as usual. If a batch will eventually
 *   free disk space, it may use the reserve, which is space set aside for this purpose (log-reserve.ts).
 * - Any other failed write: the segment is sealed after its last good batch, and the next batch starts a new segment. Recovery tolerates
 *   any bytes after the last good batch.
 * - Failed fsync: all further writes are refused. Nothing is retried, because the page cache may differ from the disk (Rebello et al. 2020,
 *   "Can applications recover from fsync failures?"). The node must restart and recover from the disk.
 * - Deleted segment file: all writes are refused while it is missing. The node keeps running, since its open file may be the last copy.
 *
 * After a full disk or a failed write, the state stays `full` or `read-only` until `probeDisk` finds enough free space. To avoid flapping,
 * the state is not reset when a small batch succeeds in the meantime.
 */

import type { Durability } from '../../core/config.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { assert, errorCodeOf, errorMessageOf, StoreError } from '../../core/errors.ts';
import { logEntriesMax } from '../../core/cluster/incarnation.ts';
import { storageLimits } from '../storage-limits.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import { writeAtomically } from '../node-files/atomic-write.ts';
import { replenishReserve } from '../node-files/reserve.ts';
import type { Batch } from './batch.ts';
import { chooseSlotBytes, DoublewriteBuffer, encodeSegmentStart } from './doublewrite.ts';
import { logBoundFile, writeLogBound } from './log-bound.ts';
import { firstGeneration, slotBytesMin } from './segment-format.ts';
import { logDirectory, segmentPath } from './segment-name.ts';
import type { LogReserve } from './log-reserve.ts';
import type { LogTail } from './log-tail.ts';
import { Preallocator } from './preallocator.ts';
import { Segment, type BatchLocation, type SegmentTable } from './segment.ts';
import type { LogHistory } from '../history/log-history.ts';
import type { SpareFiles } from './spare-files.ts';
import { UnlinkDetector } from './unlink-detector.ts';

export interface LogWriterOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  readonly checksum: Checksum;
  readonly durability: Durability;
  readonly segmentBytesMax: number;
  readonly preallocatedBytes?: number;
  readonly segments: SegmentTable;
  readonly spares: SpareFiles;
  readonly history: Pick<LogHistory, 'end'>;
  readonly reserve: LogReserve;
  readonly tail: LogTail;
  /**
   * `activeSegment` is the last segment, if it can accept more batches. `lastSegmentId` is the id of the last segment, or 0 in an empty log. `sequence`
   * is the number of entries ever appended to the log.
   */
  readonly activeSegment: Segment | undefined;
  readonly lastSegmentId: number;
  readonly sequence: number;
  /** The value in `log-bound.json`. */
  readonly logBound: number;
  /** Called when a segment is sealed. */
  readonly onSealed: () => void;
  /** Called once after a failed fsync. */
  readonly onFailed: (reason: string) => void;
}

export class LogWriter {
  readonly unlinkDetector: UnlinkDetector;
  readonly #options: LogWriterOptions;
  #activeSegment: Segment | undefined;
  /** Preallocates the active segment's file by writing zeros ahead of the last batch. */
  #preallocator: Preallocator | undefined;
  readonly #zeros: Uint8Array;
  readonly #normalSlotBytes: number;
  /** Segments that were abandoned after a failed write and still need an fsync. */
  readonly #unsyncedSegments = new Set<Segment>();
  readonly #doublewrites = new WeakMap<Segment, DoublewriteBuffer>();
  /** The last call of `sync`; never rejects. */
  #lastSync: Promise<unknown> = Promise.resolve();
  #lastSegmentId: number;
  #sequence: number;
  #logBound: number;
  #state: 'open' | 'full' | 'read-only' | 'failed' = 'open';
  #reason = '';
  /** Set while a segment's file is missing. It overrides every state but `failed`. */
  #unlinkedReason: string | undefined;
  /** The monotonic time of the last failed write or failed disk probe (`probeDisk`). */
  #refusedAtMs = 0;
  /** The size of the largest batch that was refused since the disk was last writable. Each failed disk probe halves this number. */
  #refusedBytes = 0;
  #lastSyncWallMs: number | undefined;
  #cancelSyncTimer: CancelTimer | undefined;

  constructor(options: LogWriterOptions) {
    this.#options = options;
    this.#activeSegment = options.activeSegment;
    const { preallocatedBytes = storageLimits.preallocatedBytes, durability } = options;
    this.#zeros = new Uint8Array(durability.mode === 'always' ? preallocatedBytes : 0);
    this.#normalSlotBytes = chooseSlotBytes(options.segmentBytesMax);
    this.#preallocate();
    this.#lastSegmentId = options.lastSegmentId;
    this.#sequence = options.sequence;
    this.#logBound = options.logBound;
    this.unlinkDetector = new UnlinkDetector({
      ...options,
      onChecked: (segment) => this.#setUnlinked(segment),
    });
  }

  get state(): 'open' | 'full' | 'read-only' | 'failed' {
    return this.#unlinkedReason === undefined || this.#state === 'failed' ? this.#state : 'read-only';
  }

  get reason(): string {
    return this.#state === 'failed' ? this.#reason : (this.#unlinkedReason ?? this.#reason);
  }

  /** Number of entries ever appended to the log. */
  get sequence(): number {
    return this.#sequence;
  }

  get lastSyncWallMs(): number | undefined {
    return this.#lastSyncWallMs;
  }

  /**
   * Writes a batch and makes it as durable as configured. On failure, rejects with the error to report for every entry of the batch.
   * `freesSpace` returns whether the batch will eventually free disk space. Only such a batch may use the reserve.
   */
  async write(batch: Batch, freesSpace: () => boolean): Promise<BatchLocation> {
    if (this.#state === 'failed') throw this.failedError();
    if (this.#unlinkedReason !== undefined) throw new StoreError('DISK_WRITE_FAILED', this.#unlinkedReason);
    let segment: Segment;
    try {
      segment = this.#segmentWithCapacity(batch.bytes) ?? (await this.#rotateSegment());
    } catch (error) {
      return await this.#writeWithReserve(batch, freesSpace, error);
    }
    // Queued writes must not take the space that has since been released for deletes and compaction.
    if (this.#options.reserve.isInUse && batch.predatesRelease && !freesSpace()) throw this.diskFullError();
    const batchMark = segment.batchMark;
    assert(batchMark !== undefined, 'the active segment must have a batch mark');
    assert(this.#sequence + batch.count <= logEntriesMax, 'the sequence numbers of this log are used up');
    const offset = nextOffset(segment);
    const padding =
      segment.isReused === true ? -(offset + batch.bytes) & (storageLimits.diskPageBytes - 1) : 0;
    const chunks = batch.seal(batchMark, this.#sequence, padding);
    const pendingZeros = this.#preallocator?.beforeWrite(offset, offset + batch.bytes);
    if (pendingZeros !== undefined) await pendingZeros;
    let isWritten = false;
    try {
      await segment.file.write(chunks, offset);
      isWritten = true;
      if (padding > 0) dropPadding(chunks, padding);
      this.#doublewriteOf(segment).stage(offset, chunks);
      if (this.#options.durability.mode === 'always') await this.#commit(segment, offset + batch.bytes);
      else this.#syncLater();
    } catch (error) {
      if (errorCodeOf(error) === 'DISK_SYNC_FAILED') throw error;
      // The same batch overwrites whatever part of it has reached the file.
      if (!isWritten && (await this.#giveUpHistory(error))) return await this.write(batch, freesSpace);
      const refusal = await this.#afterFailedWrite(segment, error, { isWritten });
      return await this.#writeWithReserve(batch, freesSpace, refusal);
    }
    segment.end = offset + batch.bytes;
    this.#sequence += batch.count;
    this.#options.tail.append(segment, offset, chunks);
    return { segment, offset };
  }

  /** Deletes the history if `error` means that the disk is full. Resolves to whether that has freed space. */
  async #giveUpHistory(error: unknown): Promise<boolean> {
    return errorCodeOf(error) === 'DISK_FULL' && (await this.#options.history.end().catch(() => false));
  }

  /** Retries a refused batch with space from the reserve. Rejects with `refusal` if the batch may not use the reserve. */
  async #writeWithReserve(batch: Batch, freesSpace: () => boolean, refusal: unknown): Promise<BatchLocation> {
    const canUseReserve = errorCodeOf(refusal) === 'DISK_FULL' && freesSpace();
    if (canUseReserve && (await this.#options.reserve.releaseForDelete(batch.bytes)))
      return await this.write(batch, freesSpace);
    this.#refusedBytes = Math.max(this.#refusedBytes, batch.bytes);
    throw refusal;
  }

  /** Makes everything written so far durable. Rejects with `DISK_SYNC_FAILED`, or with the error of a failed write. */
  sync(): Promise<void> {
    // One at a time, since each writes to the doublewrite buffer.
    const result = this.#lastSync.then(() => this.#syncSegments());
    this.#lastSync = result.catch(() => undefined);
    return result;
  }

  async #syncSegments(): Promise<void> {
    if (this.#state === 'failed') throw this.failedError();
    const active = this.#activeSegment;
    const segments = [...this.#unsyncedSegments, ...(active !== undefined && active.end > 0 ? [active] : [])];
    for (const segment of segments) {
      if (segment.syncedEnd >= segment.end) continue;
      if (segment !== segments.at(-1)) {
        // An abandoned file may refuse writes. It needs no slot, since the header of the next segment tells where it ends.
        await this.#fsync(segment);
        segment.syncedEnd = segment.end;
      } else {
        await this.#commit(segment, segment.end).catch(async (error: unknown) => {
          if (errorCodeOf(error) === 'DISK_SYNC_FAILED') throw error;
          // The batches were acknowledged, so they are fsynced even without a slot.
          await this.#fsync(segment);
          throw this.#refuseWrites(error);
        });
      }
      if (segment.syncedEnd >= segment.end) this.#unsyncedSegments.delete(segment);
    }
  }

  /**
   * Probes whether the disk accepts writes again. Does nothing if the last failure was recent, unless `hasFreedSpace` reports that space has
   * just been freed. The disk must have space for the whole reserve, plus a test file of at least twice the size of the refused batch.
   */
  async probeDisk(hasFreedSpace: boolean): Promise<void> {
    if (this.#state !== 'full' && this.#state !== 'read-only') return;
    const { disk, clock, reserve, segments, segmentBytesMax } = this.#options;
    if (!hasFreedSpace && clock.monotonicNow() - this.#refusedAtMs < storageLimits.diskProbeIntervalMs)
      return;
    const path = `${logDirectory}/trial.tmp`;
    try {
      const isReserveRestored = !reserve.isInUse || (await reserve.replenish(segments.bytes));
      if (!isReserveRestored) throw new StoreError('DISK_FULL', this.#reason);
      const file = await disk.open(path, 'create');
      try {
        const marginBytes = Math.max(
          storageLimits.diskMarginFraction * segmentBytesMax,
          2 * this.#refusedBytes,
        );
        const zeros = new Uint8Array(Math.min(storageLimits.diskProbeBytes, marginBytes));
        for (let offset = 0; offset < marginBytes; offset += zeros.length) await file.write([zeros], offset);
        await file.sync();
      } finally {
        await file.close();
        await disk.remove(path);
      }
    } catch {
      this.#refusedAtMs = clock.monotonicNow();
      // Require less space next time. The disk may never again have space for the refused batch, although smaller batches would fit.
      this.#refusedBytes /= 2;
      return;
    }
    this.#refusedBytes = 0;
    await replenishReserve(disk);
    await reserve.replenish(segments.bytes);
    this.#setState('open', '');
  }

  /** Seals the active segment; the next batch starts a new segment. */
  async seal(): Promise<void> {
    const segment = this.#activeSegment;
    if (segment === undefined || segment.end === 0) return;
    try {
      await this.sync();
    } catch (error) {
      if (errorCodeOf(error) === 'DISK_SYNC_FAILED') throw error;
      return this.#abandon(segment);
    }
    await this.#truncateExcess(segment);
    this.#activeSegment = undefined;
    this.#doublewrites.delete(segment);
    segment.sealed = true;
    this.#options.onSealed();
  }

  stop(): void {
    this.#cancelSyncTimer?.();
    this.#cancelSyncTimer = undefined;
  }

  /**
   * Enters the `full` state, and returns the error for a refused write. While the reserve is in use, a write is refused unless it will free
   * disk space.
   */
  diskFullError(): StoreError {
    const message = 'the disk is full: only deletes are accepted until there is free space again';
    this.#setState('full', message);
    return new StoreError('DISK_FULL', message, { retryable: true });
  }

  failedError(): StoreError {
    return new StoreError('DISK_SYNC_FAILED', this.#reason);
  }

  #segmentWithCapacity(bytes: number): Segment | undefined {
    const active = this.#activeSegment;
    if (active === undefined || active.end === 0) return active;
    // An earlier release wrote no doublewrite buffer, and a full disk gets only a minimal one.
    if (active.slotBytes < this.#slotBytes) return undefined;
    return active.end + bytes <= this.#options.segmentBytesMax ? active : undefined;
  }

  /** The slot size for a new segment. On a full disk, deletes may need all of the reserve. */
  get #slotBytes(): number {
    return this.#state === 'full' ? slotBytesMin : this.#normalSlotBytes;
  }

  async #rotateSegment(): Promise<Segment> {
    if (this.#activeSegment !== undefined) await this.seal();
    return await this.#createSegment();
  }

  async #createSegment(): Promise<Segment> {
    const { disk, random, segments, spares, checksum } = this.#options;
    const id = this.#lastSegmentId + 1;
    assert(id <= 0xffff_ffff, 'the segment ids of this log are used up');
    const name = { firstId: id, lastId: id, generation: firstGeneration };
    const path = segmentPath(name);
    const slotBytes = this.#slotBytes;
    const header = { ...name, batchMark: random.below(2 ** 32), sequence: this.#sequence, slotBytes };
    let segment: Segment;
    try {
      const start = (isReused: boolean): Uint8Array[] =>
        encodeSegmentStart({ ...header, isReused }, checksum);
      const reusedFile = await spares.reuseAs(path, start(true));
      if (reusedFile === undefined) await writeAtomically(disk, path, (file) => file.write(start(false), 0));
      const file = reusedFile ?? (await disk.open(path, 'readwrite'));
      segment = new Segment({ ...header, isReused: reusedFile !== undefined, file, end: 0 });
      segments.add(segment);
    } catch (error) {
      if (await this.#giveUpHistory(error)) return await this.#createSegment();
      throw this.#creationError(path, error);
    }
    this.#lastSegmentId = id;
    try {
      if (segment.isReused === true) await disk.syncDirectory(logDirectory);
    } catch (error) {
      this.#abandon(segment);
      throw this.#creationError(path, error);
    }
    this.#activeSegment = segment;
    if (segment.isReused === true) this.#preallocator = undefined;
    else this.#preallocate();
    return segment;
  }

  #creationError(path: string, error: unknown): StoreError {
    return errorCodeOf(error) === 'DISK_SYNC_FAILED'
      ? this.#enterFailedState(`the new segment ${path} cannot be made durable`, error)
      : this.#refuseWrites(error);
  }

  /** Starts preallocation at the end of the active segment, which is also the end of its file. */
  #preallocate(): void {
    const segment = this.#activeSegment;
    const zeros = this.#zeros;
    if (segment === undefined || zeros.length === 0) return;
    this.#preallocator = new Preallocator({
      file: segment.file,
      end: nextOffset(segment),
      zeros,
      endMax: this.#options.segmentBytesMax,
    });
  }

  /** Truncates a sealed segment's file after its last batch, removing preallocated zeros or the stale content of a recycled file. */
  async #truncateExcess(segment: Segment): Promise<void> {
    const hasZeros = await this.#preallocator?.extendsPast(segment.end);
    if (hasZeros !== true && segment.isReused !== true) return;
    try {
      await segment.file.truncate(segment.end);
    } catch (error) {
      // The failure is harmless. Recovery ignores stale batches, because each batch header carries its segment's random id (the batch
      // mark).
      const fields = { file: segment.path, offset: segment.end, error: errorMessageOf(error) };
      this.#options.observer.log(
        'warn',
        'log.truncate-failed',
        `${segment.path} could not be truncated`,
        fields,
      );
    }
    await this.#fsync(segment);
  }

  /** Makes the segment durable up to `end`, the end of its last batch. */
  async #commit(segment: Segment, end: number): Promise<void> {
    const durableEnd = Math.max(segment.start, segment.syncedEnd);
    await this.#doublewriteOf(segment).commit(durableEnd, () => this.#fsync(segment));
    if (this.#logBound <= segment.sequence) await this.#raiseLogBound(segment.sequence + 1);
    segment.syncedEnd = end;
  }

  async #raiseLogBound(sequence: number): Promise<void> {
    try {
      await writeLogBound(this.#options.disk, sequence);
    } catch (error) {
      if (errorCodeOf(error) !== 'DISK_SYNC_FAILED') throw error;
      throw this.#enterFailedState(`${logBoundFile.path} cannot be made durable`, error);
    }
    this.#logBound = sequence;
  }

  #doublewriteOf(segment: Segment): DoublewriteBuffer {
    const { file, batchMark, slotBytes } = segment;
    assert(batchMark !== undefined, 'the active segment must have a batch mark');
    let buffer = this.#doublewrites.get(segment);
    if (buffer === undefined) {
      buffer = new DoublewriteBuffer({ file, batchMark, slotBytes, checksum: this.#options.checksum });
      this.#doublewrites.set(segment, buffer);
    }
    return buffer;
  }

  #fsync(segment: Segment): Promise<void> {
    return segment.file.sync().then(
      () => {
        this.#lastSyncWallMs = this.#options.clock.wallNow();
      },
      (error: unknown) => {
        throw this.#enterFailedState(`${segment.path} cannot be fsynced`, error);
      },
    );
  }

  /**
   * Starts the fsync timer if the durability mode is `interval`. A running timer is not restarted, so no write waits longer than the
   * interval for its fsync.
   */
  #syncLater(): void {
    const { durability, clock } = this.#options;
    if (durability.mode !== 'interval' || this.#cancelSyncTimer !== undefined) return;
    this.#cancelSyncTimer = clock.startTimer(durability.intervalMs, () => {
      this.#cancelSyncTimer = undefined;
      // A failure has already changed the state, and was reported.
      this.sync().catch(() => undefined);
    });
  }

  /**
   * Truncates the data of a failed write. Returns the error for the batch. `isWritten` is true if the batch was written, and its
   * commit failed.
   */
  async #afterFailedWrite(
    segment: Segment,
    error: unknown,
    { isWritten }: { readonly isWritten: boolean },
  ): Promise<StoreError> {
    const refusal = this.#refuseWrites(error);
    if (refusal.code === 'DISK_FULL') await this.#options.spares.removeAll();
    let isTruncated = false;
    await this.#preallocator?.extendsPast(0);
    try {
      await segment.file.truncate(nextOffset(segment));
      this.#preallocate();
      isTruncated = true;
    } catch (cause) {
      this.#options.observer.log(
        'warn',
        'log.truncate-failed',
        `${segment.path} could not be truncated after a failed write; continuing in a new segment`,
        { file: segment.path, offset: segment.end, error: errorMessageOf(cause) },
      );
    }
    if (isWritten) {
      // The whole batch and its slot may be on the disk, and must not return after a restart.
      await this.#doublewriteOf(segment)
        .revert(nextOffset(segment))
        .catch(() => undefined);
      await this.#fsync(segment);
    }
    if (!isTruncated || refusal.code !== 'DISK_FULL') this.#abandon(segment);
    return refusal;
  }

  #abandon(segment: Segment): void {
    this.#activeSegment = undefined;
    if (segment.end > 0) {
      segment.sealed = true;
      if (segment.syncedEnd < segment.end) this.#unsyncedSegments.add(segment);
      this.#options.onSealed();
      return;
    }
    this.#options.segments.remove(segment);
    segment.retire();
    // If the removal fails too, recovery just finds an empty segment.
    this.#options.disk.remove(segment.path).catch(() => undefined);
  }

  #refuseWrites(error: unknown): StoreError {
    const isFull = errorCodeOf(error) === 'DISK_FULL';
    const reason = errorMessageOf(error);
    this.#refusedAtMs = this.#options.clock.monotonicNow();
    this.#setState(isFull ? 'full' : 'read-only', reason);
    return new StoreError(isFull ? 'DISK_FULL' : 'DISK_WRITE_FAILED', reason, {
      cause: error,
      retryable: isFull,
    });
  }

  #setUnlinked(segment: Segment | undefined): void {
    const reason =
      segment &&
      `the data file ${segment.path} was deleted, moved or replaced while in use. ` +
        'Restart this node to fetch its data from other replicas; if there are none, run `export` first';
    if (reason === this.#unlinkedReason) return;
    this.#unlinkedReason = reason;
    const { observer } = this.#options;
    if (reason === undefined) observer.log('info', 'log.files-restored', 'no data file is missing any more');
    else observer.log('error', 'log.file-missing', `writes are refused: ${reason}`);
  }

  #enterFailedState(problem: string, error: unknown): StoreError {
    const reason = `${problem}: ${errorMessageOf(error)}. Data written since the last fsync may not be on disk; restart the node.`;
    if (this.#state !== 'failed') {
      this.#setState('failed', reason);
      this.#options.onFailed(reason);
    }
    return this.failedError();
  }

  #setState(state: 'open' | 'full' | 'read-only' | 'failed', reason: string): void {
    if (this.#state === state || this.#state === 'failed') return;
    this.#state = state;
    this.#reason = reason;
    const { observer } = this.#options;
    if (state === 'open') observer.log('info', 'log.writable', 'the disk accepts writes again');
    else observer.log('error', `log.${state}`, `writes are refused: ${reason}`);
  }
}

function dropPadding(chunks: Uint8Array[], paddingBytes: number): void {
  const lastChunk = chunks.pop();
  if (lastChunk !== undefined) chunks.push(lastChunk.subarray(0, lastChunk.length - paddingBytes));
}

/** The file offset of a segment's next batch. */
function nextOffset(segment: Segment): number {
  return Math.max(segment.start, segment.end);
}
