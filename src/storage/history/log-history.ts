/**
 * The history of a store: the segment files that compaction has replaced, which are kept so that `restore --as-of` can read the store as it
 * was (docs/internals/storage.md). For any time from the history's start on, the log and the files that were retired after that time
 * together hold every version that the store had then.
 *
 *   log/<segment name>.<time of retirement>.<length>.history
 *   history.json   the start, the basis, and the number of files
 *
 * The start rises durably before a file is given up. Without `history.json` there is no history, so ending it needs no disk space.
 */

import { errorCodeOf } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { logDirectory, parseSegmentName, type SegmentName } from '../log/segment-name.ts';
import type { Segment } from '../log/segment.ts';
import type { SpareFiles } from '../log/spare-files.ts';
import { storageLimits } from '../storage-limits.ts';
import {
  readHistoryState,
  removeHistoryState,
  writeHistoryState,
  type HistoryState,
} from './history-state.ts';

/** What the node allows at the moment. */
export interface HistoryPolicy {
  /** Describes the settings on which the history's completeness depends. The history starts again when they change. */
  readonly basis: string;
  /** The current time, but at least the timestamp of every stored version. */
  readonly nowMs: number;
  readonly retentionMs: number;
  /** The number of stores that share the disk's free space. */
  readonly storeCount: number;
}

export interface HistoryStatus {
  /** The earliest time that `Store.copyPast` serves; undefined if the store has no history. */
  readonly historyStartMs: number | undefined;
  /** The size of the history's files, which are deleted before a write is refused. */
  readonly historyBytes: number;
  /** The same for all stores on the disk, assuming that each keeps as much. That space counts as free. */
  readonly sharedHistoryBytes: number;
}

export interface RetiredFile {
  readonly name: SegmentName;
  readonly path: string;
  /** The file offset at which the last batch ends. */
  readonly end: number;
  readonly retiredMs: number;
  /** Whether a read that began before the retirement is still running. */
  readonly isBeingRead: boolean;
}

interface LogHistoryOptions {
  readonly disk: Disk;
  readonly observer: Observer;
  readonly spares: SpareFiles;
}

const namePattern = /^(.+\.seg)\.(\d{1,15})\.(\d{1,15})\.history$/;

/** Adopts the history of a previous run, or deletes what is left of it if a file is missing. */
export async function openLogHistory(options: LogHistoryOptions): Promise<LogHistory> {
  const { disk } = options;
  const state = await readHistoryState(disk);
  const files = (await disk.list(logDirectory)).flatMap(({ name }) => parseRetiredFile(name) ?? []);
  const neededFiles = files.filter(({ retiredMs }) => typeof state === 'object' && retiredMs > state.startMs);
  const isIntact = typeof state === 'object' && neededFiles.length === state.fileCount;
  if (!isIntact && state !== 'absent') await removeHistoryState(disk);
  const keptFiles = isIntact ? neededFiles.toSorted((left, right) => left.retiredMs - right.retiredMs) : [];
  for (const { path } of new Set(files).difference(new Set(keptFiles))) await disk.remove(path);
  return new LogHistory(options, isIntact ? state : undefined, keptFiles);
}

export class LogHistory {
  /** Undefined while the store must keep no history. The node sets this function. */
  policy: () => HistoryPolicy | undefined = () => undefined;
  readonly #options: LogHistoryOptions;
  #state: Omit<HistoryState, 'fileCount'> | undefined;
  /** Oldest first. */
  #files: RetiredFile[];
  /** Whether `history.json` may be on the disk. No replaced file may then be deleted without raising its start. */
  #hasStateFile: boolean;
  /** The last queued change; never rejects. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(options: LogHistoryOptions, state: HistoryState | undefined, files: RetiredFile[]) {
    this.#options = options;
    this.#state = state;
    this.#files = files;
    this.#hasStateFile = state !== undefined;
  }

  get status(): HistoryStatus {
    const [state, policy, historyBytes] = [this.#state, this.policy(), this.#bytes];
    const isValid = state !== undefined && policy?.basis === state.basis;
    return {
      historyStartMs: isValid ? Math.max(state.startMs, policy.nowMs - policy.retentionMs) : undefined,
      historyBytes,
      sharedHistoryBytes: historyBytes * (policy?.storeCount ?? 1),
    };
  }

  get #bytes(): number {
    return this.#files.reduce((sum, { end }) => sum + end, 0);
  }

  /** Whether `update` may have something to do. */
  get needsUpdate(): boolean {
    const policy = this.policy();
    return this.#files.length > 0 || (policy === undefined ? this.#hasStateFile : !this.#continues(policy));
  }

  /** The files that a read as of this time needs besides the log; undefined if the history has lost some of them. */
  listFilesSince(timeMs: number): readonly RetiredFile[] | undefined {
    if (
      this.#state === undefined ||
      this.policy()?.basis !== this.#state.basis ||
      timeMs < this.#state.startMs
    )
      return undefined;
    return this.#files.filter(({ retiredMs }) => retiredMs > timeMs);
  }

  /** Starts or ends the history by the policy, and gives up the files that exceed its limits. Rejects with the disk's error. */
  update(): Promise<void> {
    return this.#enqueue(async () => {
      const policy = this.policy();
      if (policy !== undefined && this.#continues(policy))
        return await this.#trim(policy, { mustSave: false });
      await this.#end();
      if (policy !== undefined) await this.#save({ startMs: policy.nowMs, basis: policy.basis }, 0);
    });
  }

  /** Takes the files that compaction has replaced, and that no checkpoint lists any more. Rejects with the disk's error. */
  retire(segments: readonly Segment[]): Promise<void> {
    if (segments.length === 0) return Promise.resolve();
    for (const segment of segments) segment.retire();
    return this.#enqueue(async () => {
      const policy = this.policy();
      if (policy !== undefined && this.#continues(policy)) {
        try {
          return await this.#keep(segments, policy);
        } catch (error) {
          if (errorCodeOf(error) === 'DISK_SYNC_FAILED') throw error;
        }
      }
      await this.#end();
      await this.#options.spares.recycle(segments);
    });
  }

  /** Deletes the history, until `update` starts a new one. Resolves to whether that has freed any file. Rejects with the disk's error. */
  end(): Promise<boolean> {
    return this.#enqueue(() => this.#end());
  }

  #continues({ basis, nowMs }: HistoryPolicy): boolean {
    // A start in the future comes from a clock that has since been corrected.
    return basis === this.#state?.basis && this.#state.startMs <= nowMs + storageLimits.historyFutureMsMax;
  }

  async #keep(segments: readonly Segment[], policy: HistoryPolicy): Promise<void> {
    const { disk } = this.#options;
    const latestMs = this.#files.at(-1)?.retiredMs ?? this.#state?.startMs ?? 0;
    const retiredMs = Math.max(policy.nowMs, latestMs + 1);
    for (const segment of segments) {
      const { end } = segment;
      const path = `${segment.path}.${retiredMs}.${end}.history`;
      await disk.rename(segment.path, path);
      this.#files.push({
        name: segment,
        path,
        end,
        retiredMs,
        get isBeingRead() {
          return segment.isBeingRead;
        },
      });
    }
    await disk.syncDirectory(logDirectory);
    await this.#trim(policy, { mustSave: true });
  }

  async #trim(policy: HistoryPolicy, { mustSave }: { readonly mustSave: boolean }): Promise<void> {
    const { disk, spares } = this.#options;
    if (this.#state === undefined) return;
    const { historyFreeSpaceFraction: fraction } = storageLimits;
    const [freeBytes, ownBytes] = [await disk.availableBytes(), this.#bytes];
    // The other stores on the disk are assumed to keep as much as this one.
    let excessBytes = ownBytes - fraction * (freeBytes / policy.storeCount + ownBytes);
    let { startMs } = this.#state;
    for (const { retiredMs, end } of this.#files) {
      if (excessBytes <= 0 && retiredMs > policy.nowMs - policy.retentionMs) break;
      startMs = Math.max(startMs, retiredMs);
      excessBytes -= end;
    }
    const obsoleteFiles = this.#files.filter(({ retiredMs }) => retiredMs <= startMs);
    if (obsoleteFiles.length === 0 && !mustSave) return;
    await this.#save({ startMs, basis: policy.basis }, this.#files.length - obsoleteFiles.length);
    await spares.recycle(obsoleteFiles);
    this.#files = this.#files.slice(obsoleteFiles.length);
  }

  async #save(state: Omit<HistoryState, 'fileCount'>, fileCount: number): Promise<void> {
    this.#hasStateFile = true;
    await writeHistoryState(this.#options.disk, { ...state, fileCount });
    this.#state = state;
  }

  async #end(): Promise<boolean> {
    const { disk, observer } = this.#options;
    if (this.#state !== undefined) observer.count('history.ended');
    this.#state = undefined;
    if (this.#hasStateFile) await removeHistoryState(disk);
    this.#hasStateFile = false;
    const files = this.#files.splice(0);
    // A file that remains is deleted at the next start.
    for (const { path } of files) await disk.remove(path).catch(() => undefined);
    return files.length > 0;
  }

  #enqueue<Result>(change: () => Promise<Result>): Promise<Result> {
    const result = this.#queue.then(change);
    this.#queue = result.catch(() => undefined);
    return result;
  }
}

function parseRetiredFile(fileName: string): RetiredFile | undefined {
  const [, segmentName = '', retiredMs, end] = namePattern.exec(fileName) ?? [];
  const name = parseSegmentName(segmentName);
  const path = `${logDirectory}/${fileName}`;
  return name && { name, path, end: Number(end), retiredMs: Number(retiredMs), isBeingRead: false };
}
