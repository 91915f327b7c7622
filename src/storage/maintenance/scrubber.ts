/**
 * The scrubber: rereads and verifies every entry that the index points to, at a limited rate.
 *
 * Its purpose is to find silent disk corruption while other replicas still have an intact copy. An entry is marked as corrupt if its
 * checksum is wrong or its version differs from the version in its index slot. A corrupt entry is quarantined and excluded from its
 * partition's Merkle hash, so that anti-entropy finds a difference and repairs the key. Dead entries are not scrubbed, because compaction
 * verifies all entries that it copies.
 */

import { StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import { yieldToEventLoop, sleep, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import type { LocatedToken, BatchReader } from '../read/batch-reader.ts';
import type { Quarantine } from '../recovery/quarantine.ts';
import { entryHeaderBytes } from '../log/segment-format.ts';
import type { ScrubOptions, ScrubReport } from '../store.ts';

interface ScrubEntry extends LocatedToken {
  /** The version's checksum in the index. */
  readonly checksum: number;
}

export interface ScrubberOptions {
  readonly index: LogIndex;
  readonly batchReader: BatchReader;
  readonly quarantine: Quarantine;
  readonly clock: Clock;
  readonly observer: Observer;
}

export class Scrubber {
  readonly #options: ScrubberOptions;
  readonly #abortController = new AbortController();
  #inFlight: Promise<ScrubReport> | undefined;

  constructor(options: ScrubberOptions) {
    this.#options = options;
  }

  /** See `Store.scrub`. */
  async run(options: ScrubOptions): Promise<ScrubReport> {
    if (this.#inFlight !== undefined) {
      throw new StoreError('OVERLOADED', 'a scrub is already running', { retryable: true });
    }
    const progress = new ScrubProgress(options, this.#options.clock, this.#abortController.signal);
    this.#inFlight = this.#run(progress);
    try {
      return await this.#inFlight;
    } finally {
      this.#inFlight = undefined;
    }
  }

  /** Stops a running scrub and waits for it. */
  async stop(): Promise<void> {
    this.#abortController.abort();
    // The caller of `run` gets the error.
    await this.#inFlight?.catch(() => undefined);
  }

  async #run(progress: ScrubProgress): Promise<ScrubReport> {
    for (const space of [...this.#options.index.spaces()]) {
      for (const [partition, table] of space.tables.entries()) {
        await this.#scrubTable(space, table, progress);
        if (progress.isStopped) return progress.report();
        if (table.recomputeHash()) continue;
        progress.sumMismatches++;
        const subject = `the Merkle hash of partition ${partition}`;
        const message = `${subject} did not match the partition's index entries, and has been recomputed`;
        this.#options.observer.log('error', 'scrub.sum-mismatch', message, { partition });
      }
    }
    return progress.report();
  }

  async #scrubTable(space: KeySpace, table: PartitionIndex, progress: ScrubProgress): Promise<void> {
    let slot = table.firstSlot();
    while (slot >= 0) {
      const page = this.#collectPage(table, slot);
      await this.#scrubPage(space, page, progress);
      await progress.pause();
      if (progress.isStopped) return;
      slot = slotAfterPage(table, page);
    }
  }

  /**
   * Collects the next batch (page) of entries to verify, starting at slot `firstSlot`. Entries with the same token are never split across
   * pages.
   */
  #collectPage(table: PartitionIndex, firstSlot: number): readonly ScrubEntry[] {
    const page: ScrubEntry[] = [];
    let bytes = 0;
    for (let slot = firstSlot; slot >= 0; slot = table.slotAfter(slot)) {
      const token = table.tokenAt(slot);
      const lastToken = page.at(-1)?.token;
      const isSameToken = lastToken?.high === token.high && lastToken.low === token.low;
      if (bytes >= storageLimits.scrubPageBytes && !isSameToken) break;
      const location = this.#options.index.locationAt(table, slot);
      page.push({ token, location, checksum: table.checksumAt(slot) });
      bytes += location.length;
    }
    return page;
  }

  async #scrubPage(space: KeySpace, page: readonly ScrubEntry[], progress: ScrubProgress): Promise<void> {
    const { index, batchReader, quarantine } = this.#options;
    for (const { location } of page) location.segment.pin();
    try {
      const records = await batchReader.readEach(space, page);
      for (const [position, { token, location, checksum }] of page.entries()) {
        progress.records++;
        progress.bytes += location.length - entryHeaderBytes - space.nameBytes.length;
        if (records[position]?.version.checksum === checksum) continue;
        progress.corrupt++;
        index.markCorrupt(space, token, location);
        const { segment, offset, length } = location;
        const reason = 'a scrub found that the entry is corrupt';
        await quarantine.preserve({ file: segment.path, offset, bytes: length, reason }, segment.file);
      }
    } finally {
      for (const { location } of page) location.segment.unpin();
    }
  }
}

/** Returns the first slot after a page of entries. Slots may have moved, so the search uses the page's last token. */
function slotAfterPage(table: PartitionIndex, page: readonly ScrubEntry[]): number {
  const lastToken = page.at(-1)?.token;
  if (lastToken === undefined) return -1;
  let slot = table.seek(lastToken);
  while (slot >= 0 && table.isTokenAt(slot, lastToken)) slot = table.slotAfter(slot);
  return slot;
}

/** Tracks the findings of a scrub, limits its rate, and checks whether it has been stopped. */
class ScrubProgress {
  records = 0;
  bytes = 0;
  corrupt = 0;
  sumMismatches = 0;
  readonly #options: ScrubOptions;
  readonly #clock: Clock;
  readonly #stopSignal: AbortSignal;
  readonly #startedAtMs: number;

  /** `stopSignal` is aborted when the store closes. */
  constructor(options: ScrubOptions, clock: Clock, stopSignal: AbortSignal) {
    this.#options = options;
    this.#clock = clock;
    this.#stopSignal = stopSignal;
    this.#startedAtMs = clock.monotonicNow();
  }

  get isStopped(): boolean {
    return this.#stopSignal.aborted || this.#options.signal?.aborted === true;
  }

  /** Reports progress, then sleeps as needed to stay within the rate limit. Returns early if the scrub is stopped. */
  async pause(): Promise<void> {
    this.#options.onProgress?.(this.report());
    const dueMs = this.#startedAtMs + (this.bytes / this.#options.bytesPerSecond) * 1_000;
    const delayMs = dueMs - this.#clock.monotonicNow();
    if (delayMs < 1) return await yieldToEventLoop(this.#clock);
    const { signal } = this.#options;
    const abortSignal = signal === undefined ? this.#stopSignal : AbortSignal.any([signal, this.#stopSignal]);
    await sleep(this.#clock, delayMs, abortSignal);
  }

  report(): ScrubReport {
    const { records, bytes, corrupt, sumMismatches } = this;
    return { records, bytes, corrupt, sumMismatches };
  }
}
