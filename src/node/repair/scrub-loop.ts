/**
 * A scrub re-reads all stored data to find corruption. It runs periodically in the background at a low rate, or faster on an operator's
 * request.
 *
 * The store finds corrupt records, removes them from the Merkle hashes and quarantines a copy. The hashes of the replicas then differ, and
 * anti-entropy fetches the records, so the scrub itself repairs nothing. Only one scrub runs at a time, and the latest result is kept.
 * Simplified: a scrub's position is not saved, so it starts over after a restart.
 */

import { defaultScrubMs } from '../../core/config.ts';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { ScrubReport, Store } from '../../storage/store.ts';
import { BackgroundTask, type TaskList } from '../base/background-task.ts';

export interface ScrubRun {
  /** True if an operator requested the scrub. */
  readonly isManual: boolean;
  readonly state: 'running' | 'done' | 'failed' | 'stopped';
  readonly startedAtWallMs: number;
  readonly elapsedMs: number;
  readonly report: ScrubReport;
  /** The error message if the scrub failed; empty otherwise. */
  readonly error: string;
}

export interface ScrubStatus {
  /** Milliseconds between automatic scrubs; 0 if they are disabled. */
  readonly periodMs: number;
  /** The running or most recent scrub; undefined if no scrub has run since the node started. */
  readonly latestRun: ScrubRun | undefined;
  /** The number of scrubs completed since the node started. */
  readonly completedCount: number;
}

/** The longest single sleep of the background task. */
const idleMs = 1_000;

const emptyReport: ScrubReport = { records: 0, bytes: 0, corrupt: 0, sumMismatches: 0 };

export class ScrubLoop {
  readonly #store: Pick<Store, 'scrub'>;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #periodMs: number;
  readonly #task: BackgroundTask;
  readonly #stopController = new AbortController();
  #dueAtMs: number;
  #latestRun: ScrubRun | undefined;
  #completedCount = 0;
  #activeScrub: Promise<ScrubReport> | undefined;

  constructor(options: {
    readonly store: Pick<Store, 'scrub'>;
    readonly tasks: TaskList;
    readonly clock: Clock;
    readonly observer: Observer;
    /** Milliseconds between automatic scrubs. 0 disables them, and undefined selects the default. */
    readonly periodMs: number | undefined;
  }) {
    this.#store = options.store;
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#periodMs = options.periodMs ?? defaultScrubMs;
    const delayMs = Math.min(replicaLimits.scrubDelayMs, this.#periodMs);
    this.#dueAtMs = options.clock.monotonicNow() + delayMs;
    this.#task = new BackgroundTask({
      name: 'scrub',
      tasks: options.tasks,
      clock: options.clock,
      observer: options.observer,
      iterate: () => this.#iterate(),
      errorBackoffMs: delayMs,
    });
  }

  start(): void {
    if (this.#periodMs > 0) this.#task.start();
  }

  /** Stops the running scrub and waits for it. */
  async stop(): Promise<void> {
    this.#stopController.abort();
    await this.#task.stop();
    // Ignore a failure here: it is reported to the caller of `runNow`.
    await this.#activeScrub?.catch(() => undefined);
  }

  /** Starts a scrub immediately. Rejects with `OVERLOADED` if a scrub is already running. */
  async runNow(onProgress?: (report: ScrubReport) => void): Promise<ScrubReport> {
    return await this.#runScrub({
      isManual: true,
      bytesPerSecond: replicaLimits.manualScrubBytesPerSecond,
      onProgress,
    });
  }

  status(): ScrubStatus {
    return { periodMs: this.#periodMs, latestRun: this.#latestRun, completedCount: this.#completedCount };
  }

  /**
   * Runs a scrub if one is due, and returns the delay until the next call. The delay is short, because the scrub period may exceed the
   * maximum delay of a timer (24 days).
   */
  async #iterate(): Promise<number> {
    const waitMs = this.#dueAtMs - this.#clock.monotonicNow();
    if (waitMs > 0) return Math.min(waitMs, idleMs);
    await this.#runScrub({
      isManual: false,
      bytesPerSecond: replicaLimits.scrubBytesPerSecond,
      onProgress: undefined,
    });
    this.#dueAtMs = this.#clock.monotonicNow() + this.#periodMs;
    return idleMs;
  }

  async #runScrub(options: {
    readonly isManual: boolean;
    readonly bytesPerSecond: number;
    readonly onProgress: ((report: ScrubReport) => void) | undefined;
  }): Promise<ScrubReport> {
    if (this.#latestRun?.state === 'running') {
      throw new StoreError('OVERLOADED', 'a scrub is already running', { retryable: true });
    }
    const { isManual, bytesPerSecond, onProgress } = options;
    const startedAtWallMs = this.#clock.wallNow();
    const startMs = this.#clock.monotonicNow();
    const recordRun = (state: ScrubRun['state'], report: ScrubReport, error: string): void => {
      const elapsedMs = this.#clock.monotonicNow() - startMs;
      this.#latestRun = { isManual, state, startedAtWallMs, elapsedMs, report, error };
    };
    let latestReport = emptyReport;
    recordRun('running', latestReport, '');
    try {
      this.#activeScrub = this.#store.scrub({
        bytesPerSecond,
        signal: this.#stopController.signal,
        onProgress: (report) => {
          latestReport = report;
          recordRun('running', report, '');
          onProgress?.(report);
        },
      });
      const report = await this.#activeScrub;
      const isComplete = !this.#stopController.signal.aborted;
      recordRun(isComplete ? 'done' : 'stopped', report, '');
      if (isComplete) this.#completedCount++;
      this.#logReport(report);
      return report;
    } catch (error) {
      recordRun('failed', latestReport, errorMessageOf(error));
      throw error;
    }
  }

  #logReport(report: ScrubReport): void {
    this.#observer.count('scrub.runs');
    this.#observer.count('scrub.corrupt', report.corrupt);
    if (report.corrupt === 0 && report.sumMismatches === 0) return;
    const { records, corrupt, sumMismatches: hashMismatches } = report;
    const message =
      `${corrupt} of ${records} records are corrupt, and ${hashMismatches} partitions had a wrong Merkle hash; ` +
      'anti-entropy will repair the data from other replicas';
    this.#observer.log('error', 'scrub.found-damage', message, {
      records,
      corrupt,
      sumMismatches: hashMismatches,
    });
  }
}
