/**
 * Recovers the log after a shutdown or a crash. It decides which files belong to the log, which bytes are valid, and where the next batch
 * is appended.
 *
 * Corruption never prevents the store from starting. All acknowledged records before a corrupt batch are kept, and corrupt bytes are
 * reported and quarantined. Recovery refuses to run only if a newer release wrote the log. The disk must stay unchanged in that case, so
 * nothing is written until the whole log has been read, except for batches that are restored from the doublewrite buffer.
 *
 * Recovery finishes with an fsync, because the recovered data may exist only in the page cache. A power cut could otherwise lose data that
 * a client has already read.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { createPartitioner, type PartitionerSettings } from '../../core/ring/partitioner.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { cacheFile, type StoreCaches } from '../caches/store-caches.ts';
import { checkpointPath, parseCheckpointName, snapshotDirectory } from './checkpoint-file.ts';
import { restoreCheckpoint, type RestoredCheckpoint } from './checkpoint-restore.ts';
import { resetDoublewrite } from './doublewrite-recovery.ts';
import { EntryReader } from '../log/entry-reader.ts';
import { readLogBound, writeLogBound } from '../log/log-bound.ts';
import { LogIndex } from '../index/log-index.ts';
import { isBefore, startOfLog, type AppliedPosition } from './applied-position.ts';
import { openSegment, replayLog, type OpenedSegment } from './log-replay.ts';
import type { Quarantine } from './quarantine.ts';
import { planWithCheckpoint, planWithoutCheckpoint, type RecoveryPlan } from './recovery-plan.ts';
import { firstGeneration } from '../log/segment-format.ts';
import { removeHistoryState } from '../history/history-state.ts';
import {
  isOutputOf,
  logDirectory,
  parseSegmentName,
  segmentPath,
  type SegmentName,
} from '../log/segment-name.ts';
import { SegmentTable, type Segment } from '../log/segment.ts';
import { storageLimits } from '../storage-limits.ts';

export interface RecoveryOptions extends PartitionerSettings {
  readonly disk: Disk;
  readonly observer: Observer;
  readonly checksum: Checksum;
  readonly quarantine: Quarantine;
  /** The key prefixes that are configured for eviction. Recovery needs them, because each index slot records its key's prefix. */
  readonly caches?: StoreCaches;
}

export interface RecoveredLog {
  readonly index: LogIndex;
  readonly reader: EntryReader;
  /** The last segment, if more batches can be appended to it. */
  readonly activeSegment: Segment | undefined;
  readonly lastSegmentId: number;
  /** End of the log. */
  readonly position: AppliedPosition;
  /** The value in `log-bound.json`; 0 if it is unknown. */
  readonly logBound: number;
  /** Highest checkpoint number so far. */
  readonly checkpointNumber: number;
  readonly checkpoint: Pick<RestoredCheckpoint, 'bytes' | 'position'> | undefined;
}

export async function recoverLog(options: RecoveryOptions): Promise<RecoveredLog> {
  return await new Recovery(options).run();
}

/** An index that is being rebuilt, with its files. */
interface RecoveryAttempt {
  readonly index: LogIndex;
  readonly reader: EntryReader;
  readonly plan: RecoveryPlan;
  readonly segmentFiles: readonly OpenedSegment[];
  readonly checkpoint: RestoredCheckpoint | undefined;
}

class Recovery {
  readonly #options: RecoveryOptions;
  #checkpointNumber = 0;
  /** Temporary and obsolete files, which are deleted at the end of recovery. */
  readonly #leftoverFiles: string[] = [];
  readonly #rejectedCheckpoints: string[] = [];
  #logBound = 0;
  /** The sequence that a complete log reaches at least, by `log-bound.json` and the newest readable checkpoint. */
  #sequenceMin = 0;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  async run(): Promise<RecoveredLog> {
    const { disk, quarantine, observer, caches } = this.#options;
    await quarantine.load();
    quarantine.deferWrites();
    const reason = await caches?.load();
    if (reason !== undefined) {
      quarantine.report({ file: cacheFile.path, offset: 0, bytes: 0, reason });
      await quarantine.tryRecordLoss('damaged');
    }
    const filesOnDisk = await this.#findSegments();
    const checkpointNumbers = await this.#findCheckpoints();
    this.#logBound = await readLogBound(disk, observer);
    this.#sequenceMin = this.#logBound;
    if (filesOnDisk.length === 0 && checkpointNumbers.length === 0) await quarantine.tryRecordLoss('fresh');
    for (const number of checkpointNumbers) {
      const recovered = await this.#recoverFromCheckpoint(number, filesOnDisk);
      if (typeof recovered !== 'string') return recovered;
      const path = checkpointPath(number);
      const message = `rejected checkpoint ${number}; rebuilding the index from an older checkpoint or the log: ${recovered}`;
      observer.log('warn', 'checkpoint.rejected', message, { file: path, reason: recovered });
      this.#rejectedCheckpoints.push(path);
    }
    return await this.#recoverFromLog(filesOnDisk);
  }

  async #recoverFromLog(filesOnDisk: readonly SegmentName[]): Promise<RecoveredLog> {
    const plan = planWithoutCheckpoint(filesOnDisk);
    const segmentFiles = await this.#openSegments(plan, undefined);
    const attempt = { ...this.#createIndex(), plan, segmentFiles, checkpoint: undefined };
    return await this.#finish(attempt, await this.#replay(attempt));
  }

  /** Recovers from the given checkpoint. If the checkpoint is unusable, returns the reason as a string. */
  async #recoverFromCheckpoint(
    number: number,
    filesOnDisk: readonly SegmentName[],
  ): Promise<RecoveredLog | string> {
    const { disk, checksum, quarantine } = this.#options;
    const { index, reader } = this.#createIndex();
    const checkpoint = await restoreCheckpoint(disk, { number, checksum, index });
    if (typeof checkpoint === 'string') return checkpoint;
    this.#sequenceMin = Math.max(this.#sequenceMin, checkpoint.position.sequence);
    if (checkpoint.isIncomplete) {
      if (checkpoint.hasDataLoss) await quarantine.tryRecordLoss('damaged');
      return 'it stems from a cluster below compatibility level 5';
    }
    const names = checkpoint.segments.map((segment) => segment.name);
    const plan = planWithCheckpoint(filesOnDisk, names);
    if (plan === undefined) return 'a segment listed in the checkpoint is missing';
    const { segmentId } = checkpoint.position;
    const hasUnlistedSegment = plan.keep.some((name) => name.lastId < segmentId && !names.includes(name));
    if (hasUnlistedSegment)
      return "a segment before the checkpoint's log position is not listed in the checkpoint";
    const segmentFiles = await this.#openSegments(plan, checkpoint);
    const attempt = { index, reader, plan, segmentFiles, checkpoint };
    let truncatedFile = segmentFiles.find((file) => file.size < requiredBytes(file, checkpoint));
    if (truncatedFile === undefined) {
      const sequence = await this.#replay(attempt);
      truncatedFile = segmentFiles.find((file) => file.segment.end < requiredBytes(file, checkpoint));
      if (truncatedFile === undefined) return await this.#finish(attempt, sequence);
    }
    for (const { segment } of segmentFiles) await segment.file.close();
    // A checkpoint is published only after an fsync of the log, so the missing bytes were once durable.
    await quarantine.tryRecordLoss('damaged');
    return `the end of ${truncatedFile.segment.path} is missing`;
  }

  #createIndex(): { readonly index: LogIndex; readonly reader: EntryReader } {
    const { checksum, quarantine, partitions, caches } = this.#options;
    const reader = new EntryReader({
      checksum,
      partitioner: createPartitioner(this.#options),
      onCorruption: ({ segment, offset, length }, reason) =>
        quarantine.report({ file: segment.path, offset, bytes: length, reason }),
    });
    return {
      reader,
      index: new LogIndex({ segments: new SegmentTable(), reader, partitions, cutoffs: caches?.cuts }),
    };
  }

  /** Lists the segments in the log folder, and adds temporary and obsolete files to `#leftoverFiles`. */
  async #findSegments(): Promise<SegmentName[]> {
    const { disk } = this.#options;
    const names: SegmentName[] = [];
    const entries = (await disk.list(logDirectory)).filter((entry) => !entry.isDirectory);
    for (const { name } of entries) {
      const segment = parseSegmentName(name);
      if (segment !== undefined) names.push(segment);
      // compat(0.1.0): that release kept the index entries of a finished segment in a `.hint` file.
      if (/\.(?:tmp|hint)$/.test(name)) this.#leftoverFiles.push(`${logDirectory}/${name}`);
    }
    return names;
  }

  /** Numbers of the checkpoints, newest first. */
  async #findCheckpoints(): Promise<number[]> {
    const { disk } = this.#options;
    const numbers: number[] = [];
    for (const { name } of await disk.list(snapshotDirectory)) {
      const number = parseCheckpointName(name);
      if (number !== undefined) numbers.push(number);
      else if (name.endsWith('.tmp')) this.#leftoverFiles.push(`${snapshotDirectory}/${name}`);
    }
    this.#checkpointNumber = Math.max(0, ...numbers);
    return numbers.sort((left, right) => right - left);
  }

  async #openSegments(
    plan: RecoveryPlan,
    checkpoint: RestoredCheckpoint | undefined,
  ): Promise<OpenedSegment[]> {
    const { disk, checksum } = this.#options;
    const entriesByPath = new Map(
      checkpoint?.segments.map((segment) => [segmentPath(segment.name), segment]),
    );
    const segmentFiles: OpenedSegment[] = [];
    for (const name of plan.keep) {
      const checkpointEntry = entriesByPath.get(segmentPath(name));
      // Segments that the checkpoint does not list must be fsynced before use, and some systems can fsync only writable files.
      // Batches may have to be restored in the segment in which the replay begins.
      const mayChange = name === plan.keep.at(-1) || name.firstId === checkpoint?.position.segmentId;
      const mode = checkpointEntry === undefined || mayChange ? 'readwrite' : 'read';
      segmentFiles.push(await openSegment(disk, name, { checksum, mode, checkpointEntry }));
    }
    return segmentFiles;
  }

  /** Adds the segments to the index and replays the entries that the index lacks. Returns the sequence at the end of the log. */
  async #replay({ index, segmentFiles, checkpoint }: RecoveryAttempt): Promise<number> {
    // The checkpoint's index slots refer to segments by ordinal, so listed segments are added first, under their old ordinals. Unlisted
    // segments then get unused ordinals.
    for (const { segment, checkpointEntry } of segmentFiles)
      if (checkpointEntry !== undefined) index.segments.add(segment, checkpointEntry.ordinal);
    for (const { segment, checkpointEntry } of segmentFiles)
      if (checkpointEntry === undefined) index.segments.add(segment);
    return await replayLog({
      ...this.#options,
      index,
      segmentFiles,
      from: checkpoint?.position ?? startOfLog,
    });
  }

  /** Applies the changes to the disk, such as truncating and deleting files. Runs only after the whole log has been read. */
  async #finish(attempt: RecoveryAttempt, sequence: number): Promise<RecoveredLog> {
    const { disk, quarantine, observer } = this.#options;
    if (sequence < this.#sequenceMin && !quarantine.hasDataLoss) {
      const message =
        'the last file of the log is missing or truncated; its data will be fetched from other replicas';
      observer.log('error', 'log.end-missing', message, { entries: sequence, entriesMin: this.#sequenceMin });
      await quarantine.tryRecordLoss('damaged');
    }
    await disk.makeDirectory(logDirectory);
    await disk.makeDirectory(snapshotDirectory);
    await disk.syncDirectory('');
    await quarantine.flushDeferredWrites();
    for (const path of [...this.#leftoverFiles, ...this.#rejectedCheckpoints]) await disk.remove(path);
    // The removals must be durable before the log is truncated and grows again. Otherwise a rejected checkpoint could reappear and seem
    // valid.
    await disk.syncDirectory(snapshotDirectory);
    const { index, reader, plan, segmentFiles, checkpoint } = attempt;
    const lastFile = segmentFiles.at(-1);
    for (const { segment, checkpointEntry } of segmentFiles)
      if (checkpointEntry === undefined) await segment.file.sync();
    const activeSegment =
      lastFile === undefined
        ? undefined
        : await this.#finishLastSegment(lastFile, index.segments, checkpoint?.position ?? startOfLog);
    // These files should have joined the history, which would have a gap without them.
    if (plan.remove.some((name) => plan.keep.some((kept) => isOutputOf(kept, name))))
      await removeHistoryState(disk);
    for (const name of plan.remove) await disk.remove(segmentPath(name));
    await disk.syncDirectory(logDirectory);
    if (checkpoint?.hasDataLoss === true) await quarantine.tryRecordLoss('damaged');
    this.#options.caches?.onRecovered({ index, entryReader: reader, isFullReplay: checkpoint === undefined });
    return {
      index,
      reader,
      activeSegment,
      // The checkpoint's position may be in an empty segment that was deleted later. New segments must get higher ids than that segment, or
      // they would never be replayed.
      lastSegmentId: Math.max(lastFile?.segment.lastId ?? 0, checkpoint?.position.segmentId ?? 0),
      position: {
        segmentId: lastFile?.segment.firstId ?? 0,
        offset: lastFile?.segment.end ?? 0,
        sequence,
      },
      logBound: await this.#resetLogBound(sequence),
      checkpointNumber: this.#checkpointNumber,
      checkpoint,
    };
  }

  /** Sets the bound to the end of the recovered log, which must be durable. Returns `RecoveredLog.logBound`. */
  async #resetLogBound(sequence: number): Promise<number> {
    const { disk, quarantine } = this.#options;
    if (sequence === this.#logBound) return sequence;
    try {
      // A higher bound may be the only evidence of a loss, until the marker file is durable.
      if (quarantine.lossReason !== false) await quarantine.recordLoss(quarantine.lossReason);
    } catch {
      return this.#logBound;
    }
    // A node with a full disk must still start. Its next write sets the bound, or reports the error.
    return await writeLogBound(disk, sequence).then(
      () => sequence,
      () => 0,
    );
  }

  /** Truncates the last segment after its last valid batch, and fsyncs it. Returns the segment if more batches can be appended to it. */
  async #finishLastSegment(
    lastFile: OpenedSegment,
    segments: SegmentTable,
    position: AppliedPosition,
  ): Promise<Segment | undefined> {
    const { disk, observer } = this.#options;
    const { segment, size } = lastFile;
    if (segment.end <= segment.start && segment.liveBytes === 0) {
      // The segment has no batches, so delete it. The next batch starts a new segment.
      segments.remove(segment);
      await segment.file.close();
      await disk.remove(segment.path);
      return undefined;
    }
    // The checkpoint's position may be in a later, empty segment that was deleted. In that case the last remaining segment must be sealed.
    // Replay starts after it, and would miss any batches appended to it.
    const isBeforeCheckpoint = segment.firstId < position.segmentId;
    let isAppendable = !segment.isCorrupt && segment.generation === firstGeneration && !isBeforeCheckpoint;
    if (segment.end < size) {
      try {
        await segment.file.truncate(segment.end);
      } catch (error) {
        isAppendable = false;
        observer.log(
          'warn',
          'log.truncate-failed',
          `the torn tail of ${segment.path} could not be truncated; new writes will go to a new segment`,
          { file: segment.path, offset: segment.end, error: errorMessageOf(error) },
        );
      }
    }
    const durableEnd = position.segmentId === segment.firstId ? position.offset : 0;
    await rewriteTail(segment, durableEnd);
    await segment.file.sync();
    try {
      await resetDoublewrite(segment, this.#options.checksum);
    } catch (error) {
      if (errorCodeOf(error) === 'DISK_SYNC_FAILED') throw error;
      // A node with a full disk must still start. Its next write reports the error.
      isAppendable = false;
    }
    segment.syncedEnd = segment.end;
    segment.sealed = !isAppendable;
    return isAppendable ? segment : undefined;
  }
}

/** The number of log bytes that recovery replayed. */
export function replayedBytes(recovered: RecoveredLog): number {
  const { position } = recovered;
  const from = recovered.checkpoint?.position ?? startOfLog;
  let bytes = 0;
  for (const segment of recovered.index.segments.inOrder()) {
    if (segment.firstId > from.segmentId) bytes += segment.end;
  }
  return position.segmentId === from.segmentId ? position.offset - from.offset : bytes;
}

/** The minimum length that a segment must have to match a checkpoint. */
function requiredBytes({ segment, checkpointEntry }: OpenedSegment, checkpoint: RestoredCheckpoint): number {
  const { position } = checkpoint;
  const containsPosition = segment.firstId === position.segmentId && !isBefore(segment, position);
  return Math.max(checkpointEntry?.extent.end ?? 0, containsPosition ? position.offset : 0);
}

/**
 * Rewrites the log from `durableEnd` to its end with the same bytes, so that the next fsync makes them durable.
 *
 * After a failed fsync, the page cache still holds bytes that never reached the disk. The cached pages are marked clean, so no later fsync
 * writes them (Rebello et al. 2020). A restarted process can read these bytes, but a power cut would lose them. Rewriting the same bytes in
 * place is harmless, even if it is interrupted. Unreadable bytes cannot be in the cache, so they are skipped.
 */
async function rewriteTail(segment: Segment, durableEnd: number): Promise<void> {
  const { file, end } = segment;
  for (let offset = durableEnd; offset < end; offset += storageLimits.segmentReadBytes) {
    const bytes = new Uint8Array(Math.min(storageLimits.segmentReadBytes, end - offset));
    const bytesRead = await file.read(bytes, offset).catch((error: unknown) => {
      if (errorCodeOf(error) !== 'DISK_READ_FAILED') throw error;
      return 0;
    });
    await file.write([bytes.subarray(0, bytesRead)], offset);
  }
}
