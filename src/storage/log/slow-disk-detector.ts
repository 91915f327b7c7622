/**
 * Detects a slow disk, for example one that is failing or is under heavy load from other processes.
 *
 * A disk counts as slow after several recent slow writes in a row, or as soon as a single write stalls. This detector sees only
 * writes to the log. `DiskWatchdog` watches the saves of the node's state, and also reports `DISK_SLOW`.
 *
 * A write also takes long if the process is paused or busy, and sees its end late. Such a write is not held against the disk.
 */

import type { CancelTimer, Clock } from '../../ports/clock.ts';

const slowThresholdMs = 500;
/** Number of consecutive slow writes after which the disk counts as slow. */
const slowStreakMin = 5;
const stallThresholdMs = 5_000;
const resetAfterMs = 60_000;
/** A timer of this length, started with a write, fires late if the process stops before a healthy disk has finished. */
const probeAfterMs = 50;

export class SlowDiskDetector {
  readonly #clock: Pick<Clock, 'monotonicNow' | 'startTimer'>;
  #slowStreak = 0;
  #lastSlowWrite = { durationMs: 0, endedAtMs: 0 };
  #startedAtMs: number | undefined;
  /** When a poll first found the current write overdue. */
  #seenOverdueAtMs: number | undefined;
  #probe: { readonly dueAtMs: number; firedAtMs?: number; readonly cancel: CancelTimer } | undefined;

  constructor(clock: Pick<Clock, 'monotonicNow' | 'startTimer'>) {
    this.#clock = clock;
  }

  begin(): void {
    this.#startedAtMs = this.#clock.monotonicNow();
  }

  /** Called after the synchronous part of the write, in which the disk itself may block the process. A fast disk needs no probe. */
  onSubmitted(): void {
    if (this.#slowStreak === 0) return;
    const cancel = this.#clock.startTimer(probeAfterMs, () => {
      if (this.#probe !== undefined) this.#probe.firedAtMs = this.#clock.monotonicNow();
    });
    this.#probe = { dueAtMs: this.#clock.monotonicNow() + probeAfterMs, cancel };
  }

  /** Records that the write has finished, and returns its duration in milliseconds. */
  end(): number {
    const nowMs = this.#clock.monotonicNow();
    const durationMs = nowMs - (this.#startedAtMs ?? nowMs);
    const probe = this.#probe;
    probe?.cancel();
    const pausedMs = probe === undefined ? 0 : Math.max(0, (probe.firedAtMs ?? nowMs) - probe.dueAtMs);
    this.#startedAtMs = this.#seenOverdueAtMs = this.#probe = undefined;
    this.#slowStreak = durationMs - pausedMs < slowThresholdMs ? 0 : this.#slowStreak + 1;
    if (this.#slowStreak > 0) this.#lastSlowWrite = { durationMs, endedAtMs: nowMs };
    return durationMs;
  }

  /**
   * If the disk is slow, the duration of the stalled write or of the latest slow write; otherwise undefined. A write is stalled only if an
   * earlier poll found it overdue too, since a process that has just resumed has not yet seen its end.
   */
  pollSlowWriteMs(): number | undefined {
    const nowMs = this.#clock.monotonicNow();
    const inFlightMs = nowMs - (this.#startedAtMs ?? nowMs);
    if (inFlightMs >= slowThresholdMs) this.#seenOverdueAtMs ??= nowMs;
    if (inFlightMs >= stallThresholdMs && nowMs - (this.#seenOverdueAtMs ?? nowMs) >= slowThresholdMs)
      return inFlightMs;
    const isSlow = this.#slowStreak >= slowStreakMin && nowMs - this.#lastSlowWrite.endedAtMs < resetAfterMs;
    return isSlow ? this.#lastSlowWrite.durationMs : undefined;
  }
}
