/**
 * Detects a slow disk, for example one that is failing or is under heavy load from other processes.
 *
 * A disk counts as slow after several recent slow writes in a row, or as soon as a single write stalls.
 */

const slowFromMs = 500;
/** Number of consecutive slow writes after which the disk counts as slow. */
const slowInRow = 5;
const stuckFromMs = 5_000;
const forgottenAfterMs = 60_000;

export class SlowCommits {
  #inRow = 0;
  #latest = { tookMs: 0, endedAtMs: 0 };
  #beganAtMs: number | undefined;

  begin(nowMs: number): void {
    this.#beganAtMs = nowMs;
  }

  /** Records that the write has finished, and returns its duration in milliseconds. */
  end(nowMs: number): number {
    const tookMs = nowMs - (this.#beganAtMs ?? nowMs);
    this.#beganAtMs = undefined;
    this.#inRow = tookMs < slowFromMs ? 0 : this.#inRow + 1;
    if (this.#inRow > 0) this.#latest = { tookMs, endedAtMs: nowMs };
    return tookMs;
  }

  /** If the disk is slow, the duration of the stalled write or of the latest slow write; otherwise undefined. */
  slowMs(nowMs: number): number | undefined {
    const underWayMs = nowMs - (this.#beganAtMs ?? nowMs);
    if (underWayMs >= stuckFromMs) return underWayMs;
    const isSlow = this.#inRow >= slowInRow && nowMs - this.#latest.endedAtMs < forgottenAfterMs;
    return isSlow ? this.#latest.tookMs : undefined;
  }
}
