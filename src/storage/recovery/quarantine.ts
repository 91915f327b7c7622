/**
 * Records corrupt byte ranges of the log for the operator. The ranges are copied to the `quarantine` folder before their segment is
 * truncated or rewritten, so that a wrong decision during recovery can't destroy acknowledged data.
 *
 * Corruption other than a torn tail means that acknowledged data may be missing. The marker file `quarantine/evidence-lost` preserves this
 * fact across restarts, because the next startup may load a checkpoint and never see the corruption again. The marker contains the cause,
 * as a `LossReason` string. Any other content is read as `damaged`; earlier releases wrote an empty marker.
 */

import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { writeAtomically } from '../node-files/atomic-write.ts';
import { withReserve } from '../node-files/reserve.ts';
import { asciiBytes } from '../log/segment-format.ts';
import type { LossReason, QuarantinedRange } from '../store.ts';

export const quarantineDirectory = 'quarantine';
const markerName = 'evidence-lost';
const markerPath = `${quarantineDirectory}/${markerName}`;
export const lossReasons: readonly LossReason[] = ['fresh', 'lost', 'rolled-back', 'damaged'];

export class Quarantine {
  readonly #disk: Disk;
  readonly #observer: Observer;
  readonly #ranges: QuarantinedRange[] = [];
  #lossReason: false | LossReason = false;
  /** Whether the marker file is on the disk. */
  #hasMarkerFile = false;
  /** Disk writes that are deferred until recovery has decided that the node can start. */
  #deferredWrites: (() => Promise<void>)[] | undefined;

  constructor(options: { readonly disk: Disk; readonly observer: Observer }) {
    this.#disk = options.disk;
    this.#observer = options.observer;
  }

  /** The latest `storageLimits.quarantinedRangesMax` ranges, newest last. */
  get ranges(): readonly QuarantinedRange[] {
    return [...this.#ranges];
  }

  /** The reason why acknowledged data may be missing here; false if the store is complete. */
  get lossReason(): false | LossReason {
    return this.#lossReason;
  }

  /** Whether data may have been lost. False for a new disk, which never held any data. */
  get hasDataLoss(): boolean {
    return this.#lossReason !== false && this.#lossReason !== 'fresh';
  }

  /** Loads the marker file that records an earlier data loss. */
  async load(): Promise<void> {
    const entries = await this.#disk.list(quarantineDirectory);
    this.#hasMarkerFile = entries.some((entry) => entry.name === markerName);
    if (this.#hasMarkerFile) this.#lossReason = await this.#readMarker();
  }

  /**
   * Defers writing the marker file and the quarantine copies until `flushDeferredWrites` is called, so that the disk stays unchanged if the node refuses
   * to start.
   */
  deferWrites(): void {
    this.#deferredWrites = [];
  }

  /** Performs the deferred writes. Never rejects. */
  async flushDeferredWrites(): Promise<void> {
    const writes = this.#deferredWrites ?? [];
    this.#deferredWrites = undefined;
    for (const write of writes) await write();
  }

  /** Like `recordLoss`, but never rejects, so that startup succeeds even if the marker file can't be written. */
  async tryRecordLoss(reason: LossReason): Promise<void> {
    if (this.#isLossRecorded(reason)) return;
    this.#lossReason = reason;
    this.#hasMarkerFile = false;
    if (this.#deferredWrites === undefined) await this.#tryWriteMarker(reason);
    else this.#deferredWrites.push(() => this.#tryWriteMarker(reason));
  }

  /** Durably records why acknowledged data may be missing; see `Store.recordLoss`. */
  async recordLoss(reason: LossReason): Promise<void> {
    if (!this.#isLossRecorded(reason)) {
      this.#lossReason = reason;
      this.#hasMarkerFile = false;
    }
    // An earlier attempt to write the marker file may have failed.
    if (!this.#hasMarkerFile) await this.#writeMarker(this.#lossReason || reason);
  }

  #isLossRecorded(reason: LossReason): boolean {
    return this.hasDataLoss || this.#lossReason === reason;
  }

  async #tryWriteMarker(reason: LossReason): Promise<void> {
    try {
      await this.#writeMarker(reason);
    } catch (error) {
      this.#observer.log(
        'warn',
        'quarantine.not-marked',
        'acknowledged data may be missing, but this fact could not be recorded on disk, so the node may forget it after a restart',
        { error: errorMessageOf(error) },
      );
    }
  }

  async #writeMarker(reason: LossReason): Promise<void> {
    await withReserve(this.#disk, async () => {
      await this.#disk.makeDirectory(quarantineDirectory);
      await this.#disk.syncDirectory('');
      await writeAtomically(this.#disk, markerPath, (file) => file.write([asciiBytes(reason)], 0));
    });
    this.#hasMarkerFile = true;
  }

  /**
   * Removes the marker file. Called once the store has been compared with the other replicas, so that the store's "not found" replies are
   * authoritative again.
   */
  async clearLoss(): Promise<void> {
    await this.#disk.remove(markerPath);
    try {
      if (this.#lossReason !== false) await this.#disk.syncDirectory(quarantineDirectory);
    } catch (error) {
      // The operator may have removed the whole folder.
      if (errorCodeOf(error) !== 'DISK_NOT_FOUND') throw error;
    }
    this.#hasMarkerFile = false;
    this.#lossReason = false;
  }

  /** Adds a range to the list and logs it, unless it is already listed. */
  report(range: QuarantinedRange): void {
    if (this.#ranges.some((existing) => existing.file === range.file && existing.offset === range.offset))
      return;
    this.#ranges.push(range);
    if (this.#ranges.length > storageLimits.quarantinedRangesMax) this.#ranges.shift();
    this.#observer.count('log.quarantined');
    this.#observer.log(
      'error',
      'log.quarantined',
      `${range.bytes} bytes at offset ${range.offset} of ${range.file} are corrupt or unreadable: ${range.reason}`,
      { file: range.file, offset: range.offset, bytes: range.bytes, reason: range.reason },
    );
  }

  /**
   * Adds a range to the list and copies its bytes to the quarantine folder. Never rejects, so that startup succeeds even if the copy fails.
   */
  async preserve(range: QuarantinedRange, file?: DiskFile): Promise<void> {
    this.report(range);
    if (range.bytes === 0) return;
    if (this.#deferredWrites === undefined) await this.#tryCopy(range, file);
    else this.#deferredWrites.push(() => this.#tryCopy(range));
  }

  /** Copies a range to the quarantine folder, and logs any failure. Opens `range.file` if no open `file` is passed. */
  async #tryCopy(range: QuarantinedRange, file?: DiskFile): Promise<void> {
    try {
      if (file !== undefined) return await this.#copy(file, range);
      const sourceFile = await this.#disk.open(range.file, 'read');
      try {
        await this.#copy(sourceFile, range);
      } finally {
        await sourceFile.close();
      }
    } catch (error) {
      this.#observer.log(
        'warn',
        'quarantine.not-copied',
        `the bytes at offset ${range.offset} of ${range.file} could not be copied to the quarantine folder`,
        { file: range.file, offset: range.offset, error: errorMessageOf(error) },
      );
    }
  }

  async #readMarker(): Promise<LossReason> {
    const marker = await this.#disk.open(markerPath, 'read');
    try {
      const bytes = new Uint8Array(16);
      const bytesRead = await marker.read(bytes, 0);
      const text = String.fromCharCode(...bytes.subarray(0, bytesRead));
      return lossReasons.find((reason) => reason === text) ?? 'damaged';
    } catch {
      // An unreadable marker file still means that data was lost.
      return 'damaged';
    } finally {
      await marker.close();
    }
  }

  async #copy(file: DiskFile, range: QuarantinedRange): Promise<void> {
    await this.#disk.makeDirectory(quarantineDirectory);
    const name = `${range.file.replaceAll('/', '_')}.${range.offset}.bin`;
    const copy = await this.#disk.open(`${quarantineDirectory}/${name}`, 'create');
    try {
      const buffer = new Uint8Array(Math.min(range.bytes, storageLimits.segmentReadBytes));
      for (let processedBytes = 0; processedBytes < range.bytes;) {
        const chunk = buffer.subarray(0, Math.min(buffer.length, range.bytes - processedBytes));
        const bytesRead = await file.read(chunk, range.offset + processedBytes);
        if (bytesRead === 0) break;
        await copy.write([chunk.subarray(0, bytesRead)], processedBytes);
        processedBytes += bytesRead;
      }
      await copy.sync();
    } finally {
      await copy.close();
    }
    await this.#disk.syncDirectory(quarantineDirectory);
  }
}

/** Whether a range of a file is all zeros, as a file system may leave it after a power cut. */
export async function isAllZeros(file: DiskFile, offset: number, bytes: number): Promise<boolean> {
  const buffer = new Uint8Array(Math.min(bytes, storageLimits.segmentReadBytes));
  for (let processedBytes = 0; processedBytes < bytes;) {
    const bytesRead = await file.read(
      buffer.subarray(0, Math.min(buffer.length, bytes - processedBytes)),
      offset + processedBytes,
    );
    if (bytesRead === 0) break;
    if (buffer.subarray(0, bytesRead).some((byte) => byte !== 0)) return false;
    processedBytes += bytesRead;
  }
  return true;
}
