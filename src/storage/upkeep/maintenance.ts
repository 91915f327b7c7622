/**
 * Schedules the store's background work: checkpoints, compaction and backups. They run one at a time, so that a checkpoint never
 * sees half a compaction, and a backup can link every file.
 *
 * The reserve is a file that holds back disk space for deletes and compaction. A "sequence" is a log sequence number: the count of entries
 * appended before a given point.
 *
 * Several compactions may share a checkpoint (checkpoint-schedule.ts). Until that checkpoint a crash may undo any of them. So a
 * compaction plan relies only on facts that hold both for an earlier output and for the files that it replaced.
 *
 * On a full disk, compaction frees one segment after the other. It uses the space of the log's reserve, which is restored after
 * each run.
 *
 * A failure here is logged, and the work is tried again at the next occasion.
 */

import type { Checksum } from '../../core/crc32.ts';
import { errorCodeOf, errorMessageOf, StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Store } from '../store.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import { copyStore } from './backup.ts';
import type { Checkpointer } from './checkpointer.ts';
import {
  dueAfterBytes,
  isCheckpointDue,
  mayRewriteMore,
  type CheckpointFacts,
} from './checkpoint-schedule.ts';
import { compact } from './compaction.ts';
import {
  compactionShare,
  planCompaction,
  planForRoom,
  runOf,
  type CompactionCandidate,
  type CompactionRun,
} from './compaction-plan.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { AppliedPosition } from '../recovery/applied-position.ts';
import type { LogReserve } from '../log/log-reserve.ts';
import type { Segment } from '../log/segment.ts';
import type { SpareFiles } from '../log/spare-files.ts';
import type { StabilityFloors } from '../floors/stability-floors.ts';
import { checkStopped } from './work-share.ts';

export interface MaintenanceOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  readonly checksum: Checksum;
  readonly index: LogIndex;
  readonly floors: StabilityFloors;
  readonly spares: SpareFiles;
  readonly reserve: LogReserve;
  readonly checkpointer: Checkpointer;
  readonly checkpointAfterBytes?: number;
  /** Bytes that recovery replayed. */
  readonly bytesSinceCheckpoint: number;
  readonly segmentBytesMax: number;
  readonly compactionBytesPerSecond?: number;
  /** See `CompactionLimits.deadBytesMin`; by default a few full segments. */
  readonly compactionDeadBytesMin?: number;
  readonly position: () => AppliedPosition;
  readonly syncLog: () => Promise<void>;
}

/** The result of a compaction whose replaced files are still on the disk. */
interface PendingResult {
  /** The output's `Segment.cleanSequence` once the replaced files are deleted. */
  readonly cleanSequence: number;
  /** Whether the replaced files may hold hints. */
  readonly replacesHints: boolean;
}

export class Maintenance {
  readonly #options: Required<MaintenanceOptions>;
  readonly #stop = new AbortController();
  /** The last queued task; never rejects. */
  #queue: Promise<unknown> = Promise.resolve();
  /** Segments replaced by a compaction; deleted after the next checkpoint. */
  #replaced: Segment[] = [];
  readonly #pending = new Map<Segment, PendingResult>();
  #bytesSinceCheckpoint: number;
  /** Growth of the log at which the next maintenance pass checks whether a checkpoint is due. */
  #dueAfterBytes: number;
  #bytesSinceReserve = 0;
  /** Earliest time to retry compaction on a full disk after it failed, on the monotonic clock. */
  #nextRoomMs = 0;
  /** Dead bytes that the last maintenance pass left. */
  #deadBytesLeft = 0;
  #isPassQueued = false;
  /** Whether a segment was finished after the last batch. */
  #hasSealed = false;
  #compactions = 0;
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
    this.#bytesSinceCheckpoint = options.bytesSinceCheckpoint;
    this.#dueAfterBytes = this.#options.checkpointAfterBytes;
  }

  get compactions(): number {
    return this.#compactions;
  }

  get compactedBytes(): number {
    return this.#compactedBytes;
  }

  /** Counts growth of the log, and starts a maintenance pass when a checkpoint is due or a segment was finished. */
  appended(bytes: number): void {
    this.#bytesSinceCheckpoint += bytes;
    this.#bytesSinceReserve += bytes;
    if (this.#bytesSinceReserve >= storageLimits.reserveStepShare * this.#options.segmentBytesMax) {
      this.#bytesSinceReserve = 0;
      this.#enqueue(async () => void (await this.#keepReserve())).catch(() => undefined);
    }
    if (!this.#hasSealed && this.#bytesSinceCheckpoint < this.#dueAfterBytes) return;
    this.#hasSealed = false;
    this.#queuePass();
  }

  /** Starts a maintenance pass if deletes have left enough dead bytes; they hardly lengthen the log. To be called about once a second. */
  checkDeadBytes(): void {
    const { segmentBytesMax, compactionDeadBytesMin } = this.#options;
    const newBytes = this.#deadBytes - this.#deadBytesLeft;
    if (newBytes >= Math.max(segmentBytesMax, compactionDeadBytesMin)) this.#queuePass();
  }

  get #deadBytes(): number {
    return this.#options.index.segments
      .inOrder()
      .reduce((sum, { end, liveBytes }) => sum + end - liveBytes, 0);
  }

  /** Notes a finished segment, which may be worth a compaction. The next batch starts the maintenance pass. */
  sealed(): void {
    this.#hasSealed = true;
  }

  /** Writes a checkpoint after the queued work. Rejects with the disk's error. */
  checkpoint(): Promise<void> {
    return this.#enqueue(() => this.#checkpoint());
  }

  /** Copies the store to a new folder. Rejects with the disk's error or `BAD_REQUEST`. */
  backup(...[path, beforeEnd]: Parameters<Store['backup']>): Promise<void> {
    return this.#enqueue(async () => {
      await this.#checkpoint();
      const { disk, index, checkpointer, floors, checksum } = this.#options;
      const segments = (): readonly Segment[] => index.segments.inOrder().filter(({ end }) => end > 0);
      const { number: checkpointNumber } = checkpointer;
      const { cuts } = index;
      await copyStore({ disk, path, segments, beforeEnd, checkpointNumber, floors, cuts, checksum });
    });
  }

  /**
   * Finishes the last segment with `seal`, and rewrites every segment with dead entries, oldest first. Entries that a segment keeps
   * only because of older segments can then be removed.
   */
  compactNow(seal: () => Promise<void>): Promise<void> {
    return this.#enqueue(() => this.#options.spares.without(() => this.#compactAll(seal)));
  }

  /**
   * Frees dead bytes on a full disk. Returns whether it freed any. Never rejects: failed work is tried again at a later call.
   * `seal` finishes the last segment if much of it is dead.
   */
  async makeRoom(seal: () => Promise<void>): Promise<boolean> {
    const { clock, spares, reserve } = this.#options;
    if (clock.monotonicNow() < this.#nextRoomMs) return false;
    const [before, wasHolding] = [this.#compactions, this.#replaced.length > 0];
    await this.#attempt('compaction of a full disk', async () => {
      try {
        await this.#enqueue(() => spares.without(() => this.#freeAll(seal)));
      } catch (error) {
        this.#nextRoomMs = clock.monotonicNow() + storageLimits.diskTrialPauseMs;
        throw error;
      }
    });
    const hasFreed = this.#compactions > before || (wasHolding && this.#replaced.length === 0);
    if (!hasFreed && reserve.isLent) reserve.shareWithDeletes();
    return hasFreed;
  }

  async #freeAll(seal: () => Promise<void>): Promise<void> {
    const { index, reserve, segmentBytesMax } = this.#options;
    await this.#deleteReplaced();
    const last = index.segments.inOrder().at(-1);
    if (last !== undefined && !last.sealed && last.liveBytes < last.end / 2) await seal();
    for (;;) {
      const candidates = this.#candidates();
      // A run that fits into the reserve is sure to succeed. Without one, the disk may still have a free page.
      const plan =
        planForRoom(candidates, Math.min(segmentBytesMax, reserve.bytes)) ??
        planForRoom(candidates, storageLimits.diskPageBytes);
      if (plan === undefined) return;
      await this.#compactRun(plan);
      await this.#deleteReplaced();
    }
  }

  #keepReserve(): Promise<boolean> {
    const { index, reserve } = this.#options;
    return reserve.keep(index.segments.bytes);
  }

  async #compactAll(seal: () => Promise<void>): Promise<void> {
    await seal();
    await this.#deleteReplaced();
    for (let doneId = 0; ;) {
      const plan = this.#nextToClean(doneId);
      if (plan === undefined) return;
      doneId = this.#options.index.segments.inOrder()[plan.to]?.lastId ?? Number.MAX_SAFE_INTEGER;
      await this.#compactRun(plan);
      await this.#deleteReplaced();
    }
  }

  /** The first run after the segment `doneId` that has dead entries, and whose output fits into one segment. */
  #nextToClean(doneId: number): CompactionRun | undefined {
    const { index, segmentBytesMax, position } = this.#options;
    const segments = index.segments.inOrder();
    const isClean = (segment: Segment): boolean => segment.isSpotless && segment.cleanSequence > 0;
    // All entries of such a segment are live, so none was superseded.
    for (const segment of segments) if (isClean(segment)) segment.cleanSequence = position().sequence;
    const candidates = this.#candidates();
    let from = -1;
    let kept = 0;
    for (const [at, segment] of segments.entries()) {
      if (segment.firstId <= doneId) continue;
      kept += segment.liveBytes;
      const isWanted = candidates[at]?.isEligible === true && !isClean(segment);
      if (from >= 0 && (!isWanted || kept > segmentBytesMax)) return runOf(candidates, from, at - 1);
      if (from >= 0 || !isWanted) continue;
      from = at;
      kept = segment.liveBytes;
    }
    return from < 0 ? undefined : runOf(candidates, from, segments.length - 1);
  }

  /** Aborts the work that can be interrupted, and waits for the rest. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#queue;
  }

  /** Writes the last checkpoint, after `stop`, so that the next start has nothing to replay. */
  async finish(): Promise<void> {
    if (this.#bytesSinceCheckpoint > 0 || this.#replaced.length > 0) await this.#checkpoint();
  }

  #enqueue(task: () => Promise<void>): Promise<void> {
    const result = this.#queue.then(() => {
      checkStopped(this.#stop.signal);
      return task();
    });
    this.#queue = result.catch(() => undefined);
    return result;
  }

  #queuePass(): void {
    if (this.#isPassQueued || this.#stop.signal.aborted) return;
    this.#isPassQueued = true;
    // A maintenance pass reports its own failures.
    this.#enqueue(() => this.#pass()).catch(() => undefined);
  }

  async #pass(): Promise<void> {
    this.#isPassQueued = false;
    await this.#attempt('checkpoint', async () => {
      if (this.#isCheckpointDue()) await this.#checkpoint();
    });
    for (let isWorking = true; isWorking;) {
      isWorking = false;
      await this.#attempt('compaction', async () => {
        isWorking = await this.#compactOnce();
      });
    }
    this.#deadBytesLeft = this.#deadBytes;
    const { checkpointer, checkpointAfterBytes } = this.#options;
    this.#dueAfterBytes = dueAfterBytes(checkpointer.estimateBytes(), checkpointAfterBytes);
  }

  #isCheckpointDue(): boolean {
    const { reserve, checkpointAfterBytes } = this.#options;
    if (reserve.isLent && this.#replaced.length > 0) return true;
    return isCheckpointDue(this.#checkpointFacts(), checkpointAfterBytes);
  }

  #checkpointFacts(): CheckpointFacts {
    const bytesOf = (segments: readonly Segment[]): number => segments.reduce((sum, { end }) => sum + end, 0);
    return {
      indexBytes: this.#options.checkpointer.estimateBytes(),
      appendedBytes: this.#bytesSinceCheckpoint,
      replacedBytes: bytesOf(this.#replaced),
      writtenBytes: bytesOf([...this.#pending.keys()]),
    };
  }

  /** Deletes the files that compactions have replaced, by writing a checkpoint without them now. */
  async #deleteReplaced(): Promise<void> {
    if (this.#replaced.length === 0) return;
    await this.#checkpoint().catch((error: unknown) => {
      // On a full disk, the replaced files may have been deleted although the checkpoint failed. That only slows the next start.
      if (errorCodeOf(error) !== 'DISK_FULL' || this.#replaced.length > 0) throw error;
    });
  }

  async #checkpoint(): Promise<void> {
    const bytes = this.#bytesSinceCheckpoint;
    // The count restarts even after a failure, or a full disk would be tried at every batch.
    this.#bytesSinceCheckpoint = 0;
    const { checkpointer, observer, reserve } = this.#options;
    if (reserve.isLent) {
      await this.#freeReplaced();
      // A checkpoint only saves time, so it must leave the space that deletes and compaction need.
      if (!(await this.#keepReserve())) throw new StoreError('DISK_FULL', 'no disk space for a checkpoint');
    }
    await this.#withRoom({ frees: false }, () => checkpointer.write());
    observer.log('debug', 'checkpoint.written', 'the index was written out', { logBytes: bytes });
    await this.#bury();
  }

  async #bury(): Promise<void> {
    await this.#options.spares.bury(this.#replaced);
    this.#replaced = [];
    // Until now a crash could bring back the replaced files, with entries that the compaction outputs lack.
    for (const [segment, { cleanSequence }] of this.#pending) segment.cleanSequence = cleanSequence;
    this.#pending.clear();
  }

  /**
   * Frees the files that compactions have replaced, without waiting for a checkpoint. It removes all checkpoints, so that the
   * next start reads the whole log, which no longer needs these files. Returns false if there are none.
   */
  async #freeReplaced(): Promise<boolean> {
    if (this.#replaced.length === 0) return false;
    await this.#options.checkpointer.removeAll();
    await this.#bury();
    return true;
  }

  /** Retries work that finds the disk full, as long as removing files can free space for it. */
  async #withRoom<Result>(use: { readonly frees: boolean }, work: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (errorCodeOf(error) === 'DISK_FULL' && (await this.#giveWay(use))) continue;
        if (this.#options.reserve.isLent) await this.#keepReserve();
        throw error;
      }
    }
  }

  /**
   * Removes the next files that the store can do without. Work that `frees` space may also use the reserve, and the space of the
   * last checkpoint. Returns false if nothing is left to remove.
   */
  async #giveWay({ frees }: { readonly frees: boolean }): Promise<boolean> {
    const { spares, checkpointer, reserve } = this.#options;
    if ((await spares.removeAll()) || (await checkpointer.keep(1)) || (await this.#freeReplaced()))
      return true;
    return frees && ((await reserve.lendAll()) || (await checkpointer.keep(0)));
  }

  /** Compacts the best run; returns false if none is worthwhile. */
  async #compactOnce(): Promise<boolean> {
    const { index, segmentBytesMax, compactionDeadBytesMin: deadBytesMin } = this.#options;
    const isShortOfSpace = !mayRewriteMore(this.#checkpointFacts(), index.segments.bytes);
    const plan = planCompaction(this.#candidates(), { segmentBytesMax, deadBytesMin, isShortOfSpace });
    if (plan === undefined) return false;
    await this.#compactRun(plan);
    if (this.#isCheckpointDue()) await this.#deleteReplaced();
    return true;
  }

  #candidates(): CompactionCandidate[] {
    const segments = this.#options.index.segments.inOrder();
    return segments.map((segment, at) => ({
      bytes: segment.end,
      liveBytes: segment.liveBytes,
      dropBytes: segment.dropBytes,
      collectedBytes: segment.collectedBytes,
      cleanSequence: segment.cleanSequence,
      endSequence: segments[at + 1]?.sequence ?? this.#options.position().sequence,
      mayHoldHints: this.#mayHoldHints(segment),
      isPending: this.#pending.has(segment),
      // Without its header, the number of entries before a segment is unknown.
      isEligible:
        segment.sealed &&
        segment.isReadable &&
        (at === 0 || segment.sequence !== 0) &&
        segments[at + 1]?.sequence !== 0,
    }));
  }

  #mayHoldHints(segment: Segment): boolean {
    return segment.mayHoldHints || this.#pending.get(segment)?.replacesHints === true;
  }

  async #compactRun(plan: CompactionRun): Promise<void> {
    const { index, reserve, position, compactionBytesPerSecond, compactionDeadBytesMin } = this.#options;
    const run = index.segments.inOrder().slice(plan.from, plan.to + 1);
    const last = run.at(-1);
    if (last === undefined) return;
    const { sequence } = position();
    const options = {
      ...this.#options,
      run,
      keepsDrops: plan.keepsDrops,
      cleanSequence: plan.cleanSequence,
      endSequence: this.#endSequence(last),
      bytesPerSecond: compactionBytesPerSecond,
      share: reserve.isLent
        ? storageLimits.maintenanceShareMax
        : compactionShare(this.#candidates(), { deadBytesMin: compactionDeadBytesMin }),
      signal: this.#stop.signal,
    };
    const result = await this.#withRoom({ frees: true }, () => compact(options)).catch((error: unknown) => {
      // The next plan reads less of the corrupt segment, or leaves it out.
      const code = errorCodeOf(error);
      if (code === 'LOG_CORRUPT' || code === 'DISK_READ_FAILED') return this.#report('compaction', error);
      throw error;
    });
    if (result === undefined) return;
    const { segment, bytesRead } = result;
    segment.cleanSequence = Math.min(...run.map(({ cleanSequence }) => cleanSequence));
    const replacesHints = run.some((replaced) => this.#mayHoldHints(replaced));
    this.#pending.set(segment, { cleanSequence: sequence, replacesHints });
    this.#replaced.push(...run);
    this.#compactions++;
    this.#compactedBytes += bytesRead;
  }

  /** Sequence after the last batch of a finished segment, which is the start of the next one. */
  #endSequence(segment: Segment): number {
    const segments = this.#options.index.segments.inOrder();
    const next = segments[segments.indexOf(segment) + 1];
    return next?.sequence ?? this.#options.position().sequence;
  }

  async #attempt(what: string, work: () => Promise<void>): Promise<void> {
    if (this.#stop.signal.aborted) return;
    try {
      await work();
    } catch (error) {
      if (errorCodeOf(error) !== 'STORE_CLOSED') this.#report(what, error);
    }
  }

  #report(what: string, error: unknown): void {
    this.#options.observer.log('warn', 'maintenance.failed', `${what} failed; it is tried again later`, {
      error: errorMessageOf(error),
    });
  }
}
