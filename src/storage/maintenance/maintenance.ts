/**
 * Schedules the store's background work: checkpoints, compaction and backups. These tasks run one at a time, so that a checkpoint never
 * sees a partial compaction, and a backup can hard-link every file.
 *
 * Several compactions may share one checkpoint (checkpoint-schedule.ts). Until that checkpoint is written, a crash may undo any of them. So
 * a compaction plan must be valid whether or not the earlier compactions are undone.
 *
 * On a full disk, compaction frees segments one run at a time. It borrows space from the reserve, and restores the reserve after each run.
 *
 * If a background task fails, the failure is logged and the task is retried later.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { assert, errorCodeOf, errorMessageOf, StoreError } from '../../core/errors.ts';
import type { HomeRegions } from '../../core/cluster/home-regions.ts';
import type { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Store } from '../store.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { LogHistory } from '../history/log-history.ts';
import { copyPast, type PastQuery } from '../history/past-copy.ts';
import { beginCopy, copyStore } from './backup.ts';
import type { Checkpointer } from './checkpointer.ts';
import {
  checkpointIntervalBytes,
  isCheckpointDue,
  canReplaceMoreFiles,
  type CheckpointSizes,
} from './checkpoint-schedule.ts';
import { compact } from './compaction.ts';
import {
  compactionTimeFraction,
  planCompaction,
  planForFullDisk,
  createCompactionRun,
  type CompactionCandidate,
  type CompactionRun,
} from './compaction-plan.ts';
import { ExpiredBytesEstimator } from './expired-bytes-estimator.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { AppliedPosition } from '../recovery/applied-position.ts';
import type { LogReserve } from '../log/log-reserve.ts';
import type { Segment } from '../log/segment.ts';
import type { SpareFiles } from '../log/spare-files.ts';
import type { TombstoneFloors } from '../floor/tombstone-floors.ts';
import { throwIfStopped } from './cpu-throttle.ts';

export interface MaintenanceOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  readonly checksum: Checksum;
  readonly index: LogIndex;
  readonly floors: TombstoneFloors;
  readonly siblingKeys: SiblingKeys;
  readonly homes: HomeRegions;
  readonly spares: SpareFiles;
  readonly history: LogHistory;
  readonly reserve: LogReserve;
  readonly checkpointer: Checkpointer;
  readonly checkpointAfterBytes?: number;
  /** The number of log bytes that recovery replayed. */
  readonly bytesSinceCheckpoint: number;
  readonly segmentBytesMax: number;
  readonly compactionBytesPerSecond?: number;
  /** See `CompactionLimits.deadBytesMin`. Defaults to the size of a few segments. */
  readonly compactionDeadBytesMin?: number;
  readonly position: () => AppliedPosition;
  readonly syncLog: () => Promise<void>;
}

/** The result of a compaction whose replaced files are still on the disk. */
interface PendingOutput {
  /** The value that the output segment's `cleanSequence` gets once the replaced files are deleted. */
  readonly cleanSequence: number;
  /** Whether the replaced files may hold hints. */
  readonly replacesHints: boolean;
}

export class Maintenance {
  readonly expiryEstimator: ExpiredBytesEstimator;
  readonly #options: Required<MaintenanceOptions>;
  readonly #abortController = new AbortController();
  /** The last queued task; never rejects. */
  #queue: Promise<unknown> = Promise.resolve();
  /** Segments that compaction has replaced. They are deleted after the next checkpoint. */
  #replacedSegments: Segment[] = [];
  readonly #pendingOutputs = new Map<Segment, PendingOutput>();
  #bytesSinceCheckpoint: number;
  /** When `#bytesSinceCheckpoint` reaches this value, a maintenance pass checks whether a checkpoint is due. */
  #checkpointIntervalBytes: number;
  #bytesSinceReplenish = 0;
  /** The earliest monotonic time at which compaction may be retried after it has failed on a full disk. */
  #reclaimRetryAtMs = 0;
  /** The number of dead bytes that remained after the last maintenance pass. */
  #deadBytesLeft = 0;
  #isPassQueued = false;
  #isHistoryUpdateQueued = false;
  /** Whether a segment has been sealed since the last batch was appended. */
  #hasNewSealedSegment = false;
  #compactionCount = 0;
  #compactedBytes = 0;

  constructor(options: MaintenanceOptions) {
    const { segmentBytesMax } = options;
    this.#options = {
      ...options,
      checkpointAfterBytes: options.checkpointAfterBytes ?? storageLimits.checkpointAfterBytesDefault,
      compactionBytesPerSecond:
        options.compactionBytesPerSecond ?? storageLimits.compactionBytesPerSecondDefault,
      compactionDeadBytesMin:
        options.compactionDeadBytesMin ?? storageLimits.compactionDeadSegmentsDefault * segmentBytesMax,
    };
    this.expiryEstimator = new ExpiredBytesEstimator(options);
    this.#bytesSinceCheckpoint = options.bytesSinceCheckpoint;
    this.#checkpointIntervalBytes = this.#options.checkpointAfterBytes;
  }

  get compactions(): number {
    return this.#compactionCount;
  }

  get compactedBytes(): number {
    return this.#compactedBytes;
  }

  /** Counts bytes appended to the log. Starts a maintenance pass if a checkpoint may be due or a segment has been sealed. */
  onAppended(bytes: number): void {
    this.#bytesSinceCheckpoint += bytes;
    this.#bytesSinceReplenish += bytes;
    if (this.#bytesSinceReplenish >= storageLimits.reserveStepFraction * this.#options.segmentBytesMax) {
      this.#bytesSinceReplenish = 0;
      this.#enqueue(async () => void (await this.#replenishReserve())).catch(() => undefined);
    }
    if (!this.#hasNewSealedSegment && this.#bytesSinceCheckpoint < this.#checkpointIntervalBytes) return;
    this.#hasNewSealedSegment = false;
    this.#queuePass();
  }

  /**
   * Starts a maintenance pass if enough dead bytes have accumulated. Deletes and expiries barely grow the log, so `onAppended` alone would not
   * trigger a pass for them. Call this method about once a second.
   */
  checkDeadBytes(): void {
    const { segmentBytesMax, compactionDeadBytesMin } = this.#options;
    if (this.expiryEstimator.tryStartScan())
      this.#enqueue(() => this.#scanExpiredBytes()).catch(() => undefined);
    const newDeadBytes = this.#deadBytes - this.#deadBytesLeft;
    if (newDeadBytes >= Math.max(segmentBytesMax, compactionDeadBytesMin)) this.#queuePass();
  }

  /** Applies the history's policy and limits. Call this method about once a second. */
  checkHistory(): void {
    const { history } = this.#options;
    if (this.#isHistoryUpdateQueued || !history.needsUpdate) return;
    this.#isHistoryUpdateQueued = true;
    this.#enqueue(async () => {
      await this.#tryTask('updating the history', () => history.update());
      this.#isHistoryUpdateQueued = false;
    }).catch(() => undefined);
  }

  get #deadBytes(): number {
    return this.#options.index.segments
      .inOrder()
      .reduce(
        (sum, segment) => sum + segment.end - segment.liveBytes + this.expiryEstimator.expiredBytes(segment),
        0,
      );
  }

  #scanExpiredBytes(): Promise<void> {
    return this.expiryEstimator.scan(this.#abortController.signal);
  }

  /** Notes that a segment was sealed, and may now be worth compacting. The next appended batch starts a maintenance pass. */
  onSealed(): void {
    this.#hasNewSealedSegment = true;
  }

  /** Writes a checkpoint once the queued tasks have finished. Rejects on an I/O error. */
  checkpoint(): Promise<void> {
    return this.#enqueue(() => this.#writeCheckpoint());
  }

  /** Copies the store to a new directory. Rejects with an I/O error or `BAD_REQUEST`. */
  backup(...[path, beforeFinish]: Parameters<Store['backup']>): Promise<void> {
    return this.#enqueue(async () => {
      await this.#writeCheckpoint();
      const { disk, index, checkpointer, floors, checksum, segmentBytesMax } = this.#options;
      const listSegments = (): readonly Segment[] => index.segments.inOrder().filter(({ end }) => end > 0);
      const { lastNumber: checkpointNumber } = checkpointer;
      const { cutoffs } = index;
      const { name: partitioner } = index.partitioner;
      await copyStore({
        disk,
        path,
        listSegments,
        beforeFinish,
        checkpointNumber,
        floors,
        cutoffs,
        checksum,
        partitioner,
        segmentBytesMax,
        signal: this.#abortController.signal,
      });
    });
  }

  /** See `Store.copyPast`. */
  copyPast(path: string, query: PastQuery): Promise<void> {
    return this.#enqueue(async () => {
      const { disk, index, history } = this.#options;
      const { partitioner } = index;
      const listRetiredFiles = (): NonNullable<ReturnType<LogHistory['listFilesSince']>> => {
        const files = history.listFilesSince(query.asOfMs);
        if (files === undefined)
          throw new StoreError('NOT_FOUND', 'its history does not reach back to that time');
        return files;
      };
      await beginCopy({ disk, path, partitioner: partitioner.name }, index.cutoffs.all);
      const segments = [...this.#replacedSegments, ...index.segments.inOrder()];
      const logFiles = segments.map((segment) => ({ name: segment, path: segment.path, end: segment.end }));
      const files = [...listRetiredFiles(), ...logFiles].filter(({ end }) => end > 0);
      const { signal } = this.#abortController;
      await copyPast({ ...this.#options, ...query, partitioner, path, files, signal });
      // The node may have lost data meanwhile.
      listRetiredFiles();
    });
  }

  /**
   * Calls `seal` to seal the last segment, then rewrites every segment that has dead entries. Segments are rewritten from oldest to newest.
   * This order also removes the entries that were needed only to supersede versions in older segments.
   */
  compactNow(seal: () => Promise<void>): Promise<void> {
    return this.#enqueue(() => this.#options.spares.withoutSpares(() => this.#compactAll(seal)));
  }

  /**
   * Reclaims dead bytes on a full disk, and returns whether any were freed. Calls `seal` to seal the last segment if most of that segment
   * is dead. Never rejects; a later call retries any failed work.
   */
  async reclaimSpace(seal: () => Promise<void>): Promise<boolean> {
    const { clock, spares, reserve } = this.#options;
    if (clock.monotonicNow() < this.#reclaimRetryAtMs) return false;
    const [initialCompactions, hadReplacedSegments] = [
      this.#compactionCount,
      this.#replacedSegments.length > 0,
    ];
    await this.#tryTask('compaction of a full disk', async () => {
      try {
        await this.#enqueue(() => spares.withoutSpares(() => this.#reclaimAll(seal)));
      } catch (error) {
        this.#reclaimRetryAtMs = clock.monotonicNow() + storageLimits.diskProbeIntervalMs;
        throw error;
      }
    });
    const hasFreedSpace =
      this.#compactionCount > initialCompactions ||
      (hadReplacedSegments && this.#replacedSegments.length === 0);
    if (!hasFreedSpace && reserve.isInUse) reserve.shareWithDeletes();
    return hasFreedSpace;
  }

  async #reclaimAll(seal: () => Promise<void>): Promise<void> {
    const { index, reserve, history, segmentBytesMax } = this.#options;
    await history.end();
    await this.#deleteReplacedFiles();
    if (this.expiryEstimator.tryStartScan()) await this.#scanExpiredBytes();
    const lastSegment = index.segments.inOrder().at(-1);
    if (
      lastSegment?.sealed === false &&
      lastSegment.liveBytes - this.expiryEstimator.expiredBytes(lastSegment) <
        (lastSegment.end - lastSegment.start) / 2
    )
      await seal();
    for (;;) {
      const candidates = this.#listCandidates();
      // Compacting a run is sure to succeed if its output fits into the reserve. If there is no such run, try a run whose output fits into
      // one disk block, since that much space may still be free.
      const plan =
        planForFullDisk(candidates, Math.min(segmentBytesMax, reserve.bytes)) ??
        planForFullDisk(candidates, storageLimits.diskPageBytes);
      if (plan === undefined) return;
      await this.#compactRun(plan);
      await this.#deleteReplacedFiles();
    }
  }

  #replenishReserve(): Promise<boolean> {
    const { index, reserve } = this.#options;
    return reserve.replenish(index.segments.bytes);
  }

  async #compactAll(seal: () => Promise<void>): Promise<void> {
    await this.#options.history.end();
    await seal();
    await this.#deleteReplacedFiles();
    await this.#scanExpiredBytes();
    for (let lastCompactedId = 0; ;) {
      const plan = this.#nextFullCompactionRun(lastCompactedId);
      if (plan === undefined) return;
      lastCompactedId = this.#options.index.segments.inOrder()[plan.to]?.lastId ?? Number.MAX_SAFE_INTEGER;
      await this.#compactRun(plan);
      await this.#deleteReplacedFiles();
    }
  }

  /** Finds the next run to compact after the segment with id `lastCompactedId`. The run has dead entries, and its output fits into one segment. */
  #nextFullCompactionRun(lastCompactedId: number): CompactionRun | undefined {
    const { index, segmentBytesMax, position } = this.#options;
    const segments = index.segments.inOrder();
    const isClean = (segment: Segment): boolean =>
      segment.isFullyLive && segment.cleanSequence > 0 && this.expiryEstimator.expiredBytes(segment) === 0;
    // All entries of a clean segment are live, so no entry up to the current sequence supersedes any of them.
    for (const segment of segments) if (isClean(segment)) segment.cleanSequence = position().sequence;
    const candidates = this.#listCandidates();
    let from = -1;
    let retainedBytes = 0;
    for (const [segmentIndex, segment] of segments.entries()) {
      if (segment.firstId <= lastCompactedId) continue;
      retainedBytes += segment.liveBytes;
      const shouldCompact = candidates[segmentIndex]?.isEligible === true && !isClean(segment);
      if (from >= 0 && (!shouldCompact || retainedBytes > segmentBytesMax))
        return createCompactionRun(candidates, from, segmentIndex - 1);
      if (from >= 0 || !shouldCompact) continue;
      from = segmentIndex;
      retainedBytes = segment.liveBytes;
    }
    return from < 0 ? undefined : createCompactionRun(candidates, from, segments.length - 1);
  }

  /** Aborts the work that can be interrupted, and waits for the rest. */
  async stop(): Promise<void> {
    this.#abortController.abort();
    await this.#queue;
  }

  /** Writes a final checkpoint, so that the next start has nothing to replay. Call it after `stop`. */
  async writeFinalCheckpoint(): Promise<void> {
    if (this.#bytesSinceCheckpoint > 0 || this.#replacedSegments.length > 0) await this.#writeCheckpoint();
  }

  #enqueue(task: () => Promise<void>): Promise<void> {
    const result = this.#queue.then(() => {
      throwIfStopped(this.#abortController.signal);
      return task();
    });
    this.#queue = result.catch(() => undefined);
    return result;
  }

  #queuePass(): void {
    if (this.#isPassQueued || this.#abortController.signal.aborted) return;
    this.#isPassQueued = true;
    // A maintenance pass reports its own failures.
    this.#enqueue(() => this.#runPass()).catch(() => undefined);
  }

  async #runPass(): Promise<void> {
    this.#isPassQueued = false;
    await this.#tryTask('checkpoint', async () => {
      if (this.#isCheckpointDue()) await this.#writeCheckpoint();
    });
    for (let didCompact = true; didCompact;) {
      didCompact = false;
      await this.#tryTask('compaction', async () => {
        didCompact = await this.#compactOnce();
      });
    }
    this.#deadBytesLeft = this.#deadBytes;
    const { checkpointer, checkpointAfterBytes } = this.#options;
    this.#checkpointIntervalBytes = checkpointIntervalBytes(
      checkpointer.estimateBytes(),
      checkpointAfterBytes,
    );
  }

  #isCheckpointDue(): boolean {
    const { reserve, checkpointAfterBytes } = this.#options;
    if (reserve.isInUse && this.#replacedSegments.length > 0) return true;
    return isCheckpointDue(this.#checkpointSizes(), checkpointAfterBytes);
  }

  #checkpointSizes(): CheckpointSizes {
    const totalBytes = (segments: readonly Segment[]): number =>
      segments.reduce((sum, { end }) => sum + end, 0);
    return {
      indexBytes: this.#options.checkpointer.estimateBytes(),
      appendedBytes: this.#bytesSinceCheckpoint,
      replacedBytes: totalBytes(this.#replacedSegments),
      outputBytes: totalBytes([...this.#pendingOutputs.keys()]),
    };
  }

  /** Deletes the files that compaction has replaced. This requires a new checkpoint that no longer refers to them. */
  async #deleteReplacedFiles(): Promise<void> {
    if (this.#replacedSegments.length === 0) return;
    await this.#writeCheckpoint().catch((error: unknown) => {
      // On a full disk, the replaced files may have been deleted although the checkpoint failed. Ignore the error then, since the missing
      // checkpoint only slows the next start.
      if (errorCodeOf(error) !== 'DISK_FULL' || this.#replacedSegments.length > 0) throw error;
    });
  }

  async #writeCheckpoint(): Promise<void> {
    const bytes = this.#bytesSinceCheckpoint;
    // Reset the count even if the checkpoint fails. Otherwise, on a full disk, every batch would trigger another attempt.
    this.#bytesSinceCheckpoint = 0;
    const { checkpointer, observer, reserve } = this.#options;
    if (reserve.isInUse) {
      await this.#deleteReplacedAndCheckpoints();
      // A checkpoint only speeds up recovery, so it must not use the space that deletes and compaction need.
      if (!(await this.#replenishReserve()))
        throw new StoreError('DISK_FULL', 'there is not enough disk space to write a checkpoint');
    }
    await this.#retryOnFullDisk({ freesSpace: false }, () => checkpointer.write());
    observer.log('debug', 'checkpoint.written', 'wrote a checkpoint of the index', { logBytes: bytes });
    await this.#recycleReplacedFiles();
  }

  async #recycleReplacedFiles(): Promise<void> {
    await this.#options.history.retire(this.#replacedSegments);
    this.#replacedSegments = [];
    // Advance `cleanSequence` only now. Until this point, a crash could have brought back the replaced files and their superseded entries.
    for (const [segment, { cleanSequence }] of this.#pendingOutputs) segment.cleanSequence = cleanSequence;
    this.#pendingOutputs.clear();
  }

  /**
   * Deletes the files that compaction has replaced, without writing a checkpoint. Existing checkpoints refer to these files, so all
   * checkpoints are deleted too, and the next start replays the whole log. Returns false if there are no replaced files.
   */
  async #deleteReplacedAndCheckpoints(): Promise<boolean> {
    if (this.#replacedSegments.length === 0) return false;
    await this.#options.checkpointer.removeAll();
    await this.#recycleReplacedFiles();
    return true;
  }

  /**
   * Runs `work`. Each time it fails because the disk is full, removes expendable files and retries. Gives up when no such files are left.
   */
  async #retryOnFullDisk<Result>(
    purpose: { readonly freesSpace: boolean },
    work: () => Promise<Result>,
  ): Promise<Result> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (errorCodeOf(error) === 'DISK_FULL' && (await this.#deleteExpendableFiles(purpose))) continue;
        if (this.#options.reserve.isInUse) await this.#replenishReserve();
        throw error;
      }
    }
  }

  /**
   * Frees disk space by removing the most expendable files. If `freesSpace` is set, the caller's work will free space, so the reserve and the
   * last checkpoint may be given up too. Returns false if nothing is left to remove.
   */
  async #deleteExpendableFiles({ freesSpace }: { readonly freesSpace: boolean }): Promise<boolean> {
    const { spares, history, checkpointer, reserve } = this.#options;
    if (
      (await history.end()) ||
      (await spares.removeAll()) ||
      (await checkpointer.retainNewest(1)) ||
      (await this.#deleteReplacedAndCheckpoints())
    )
      return true;
    return freesSpace && ((await reserve.releaseAll()) || (await checkpointer.retainNewest(0)));
  }

  /** Compacts the best run; returns false if none is worthwhile. */
  async #compactOnce(): Promise<boolean> {
    const { index, segmentBytesMax, compactionDeadBytesMin: deadBytesMin } = this.#options;
    const isLowOnSpace = !canReplaceMoreFiles(this.#checkpointSizes(), index.segments.bytes);
    const plan = planCompaction(this.#listCandidates(), { segmentBytesMax, deadBytesMin, isLowOnSpace });
    if (plan === undefined) return false;
    await this.#compactRun(plan);
    if (this.#isCheckpointDue()) await this.#deleteReplacedFiles();
    return true;
  }

  #listCandidates(): CompactionCandidate[] {
    const segments = this.#options.index.segments.inOrder();
    return segments.map((segment, segmentIndex) => ({
      bytes: segment.end,
      liveBytes: segment.liveBytes,
      expiredBytes: this.expiryEstimator.expiredBytes(segment),
      dropBytes: segment.dropBytes,
      collectedBytes: segment.collectedBytes,
      cleanSequence: segment.cleanSequence,
      endSequence: segments[segmentIndex + 1]?.sequence ?? this.#options.position().sequence,
      mayHoldHints: this.#mayHoldHints(segment),
      awaitsCheckpoint: this.#pendingOutputs.has(segment),
      // A segment with a corrupt header has sequence 0, meaning unknown. Compaction needs the sequences of both this segment and the next.
      isEligible:
        segment.sealed &&
        segment.isReadable &&
        (segmentIndex === 0 || segment.sequence !== 0) &&
        segments[segmentIndex + 1]?.sequence !== 0,
    }));
  }

  #mayHoldHints(segment: Segment): boolean {
    return segment.mayHoldHints || this.#pendingOutputs.get(segment)?.replacesHints === true;
  }

  async #compactRun(plan: CompactionRun): Promise<void> {
    const { index, reserve, position, compactionBytesPerSecond, compactionDeadBytesMin } = this.#options;
    const inputs = index.segments.inOrder().slice(plan.from, plan.to + 1);
    const lastInput = inputs.at(-1);
    if (lastInput === undefined) return;
    const { sequence } = position();
    const options = {
      ...this.#options,
      inputs,
      keepsDrops: plan.keepsDrops,
      expiryHorizonMs: this.expiryEstimator.horizonMs(),
      cleanSequence: plan.cleanSequence,
      endSequence: this.#endSequence(lastInput),
      bytesPerSecond: compactionBytesPerSecond,
      cpuFraction: reserve.isInUse
        ? storageLimits.maintenanceCpuFractionMax
        : compactionTimeFraction(this.#listCandidates(), { deadBytesMin: compactionDeadBytesMin }),
      signal: this.#abortController.signal,
    };
    const result = await this.#retryOnFullDisk({ freesSpace: true }, () => compact(options)).catch(
      (error: unknown) => {
        // Log the corruption instead of throwing. The next compaction copies just the live entries of the corrupt segment, or skips that
        // segment.
        const code = errorCodeOf(error);
        if (code === 'LOG_CORRUPT' || code === 'DISK_READ_FAILED')
          return this.#logFailure('compaction', error);
        throw error;
      },
    );
    if (result === undefined) return;
    const { segment, bytesRead } = result;
    assert(
      inputs.every(({ liveBytes }) => liveBytes === 0),
      'expected compaction to move every live entry before its input is deleted',
    );
    this.expiryEstimator.onCompacted(segment, options.expiryHorizonMs);
    segment.cleanSequence = Math.min(...inputs.map(({ cleanSequence }) => cleanSequence));
    const replacesHints = inputs.some((input) => this.#mayHoldHints(input));
    this.#pendingOutputs.set(segment, { cleanSequence: sequence, replacesHints });
    this.#replacedSegments.push(...inputs);
    this.#compactionCount++;
    this.#compactedBytes += bytesRead;
  }

  /** The sequence at the end of a sealed segment, which is also the sequence at the start of the next segment. */
  #endSequence(segment: Segment): number {
    const segments = this.#options.index.segments.inOrder();
    const next = segments[segments.indexOf(segment) + 1];
    return next?.sequence ?? this.#options.position().sequence;
  }

  async #tryTask(taskName: string, work: () => Promise<void>): Promise<void> {
    if (this.#abortController.signal.aborted) return;
    try {
      await work();
    } catch (error) {
      if (errorCodeOf(error) !== 'STORE_CLOSED') this.#logFailure(taskName, error);
    }
  }

  #logFailure(taskName: string, error: unknown): void {
    this.#options.observer.log('warn', 'maintenance.failed', `${taskName} failed and will be retried later`, {
      error: errorMessageOf(error),
    });
  }
}
