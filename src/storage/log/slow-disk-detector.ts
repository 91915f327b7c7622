/**
 * Detects a slow disk, for example one that is failing or is under heavy load from other processes.
 *
 * A disk counts as slow after several recent slow writes in a row, or as soon as a single write stalls.
 */

const slowThresholdMs = 500;
/** Number of consecutive slow writes after which the disk counts as slow. */
const slowStreakMin = 5;
const stallThresholdMs = 5_000;
const resetAfterMs = 60_000;

export class SlowDiskDetector {
  #slowStreak = 0;
  #lastSlowWrite = { durationMs: 0, endedAtMs: 0 };
  #startedAtMs: number | undefined;

  begin(nowMs: number): void {
    this.#startedAtMs = nowMs;
  }

  /** Records that the write has finished, and returns its duration in milliseconds. */
  end(nowMs: number): number {
    const durationMs = nowMs - (this.#startedAtMs ?? nowMs);
    this.#startedAtMs = undefined;
    this.#slowStreak = durationMs < slowThresholdMs ? 0 : this.#slowStreak + 1;
    if (this.#slowStreak > 0) this.#lastSlowWrite = { durationMs, endedAtMs: nowMs };
    return durationMs;
  }

  /** If the disk is slow, the duration of the stalled write or of the latest slow write; otherwise undefined. */
  slowWriteMs(nowMs: number): number | undefined {
    const inFlightMs = nowMs - (this.#startedAtMs ?? nowMs);
    if (inFlightMs >= stallThresholdMs) return inFlightMs;
    const isSlow = this.#slowStreak >= slowStreakMin && nowMs - this.#lastSlowWrite.endedAtMs < resetAfterMs;
    return isSlow ? this.#lastSlowWrite.durationMs : undefined;
  }
}
