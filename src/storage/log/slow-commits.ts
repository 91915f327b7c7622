/**
 * Detects a slow disk, for example a disk that is about to fail or has other heavy users.
 *
 * A disk is slow after several recent slow writes in a row, or as soon as a single write is stuck.
 */

const slowFromMs = 500;
/** Number of consecutive slow writes that make a disk slow. */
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

  /** Returns the duration of the write. */
  end(nowMs: number): number {
    const tookMs = nowMs - (this.#beganAtMs ?? nowMs);
    this.#beganAtMs = undefined;
    this.#inRow = tookMs < slowFromMs ? 0 : this.#inRow + 1;
    if (this.#inRow > 0) this.#latest = { tookMs, endedAtMs: nowMs };
    return tookMs;
  }

  /** Current duration of a write; undefined while the disk is fast. */
  slowMs(nowMs: number): number | undefined {
    const underWayMs = nowMs - (this.#beganAtMs ?? nowMs);
    if (underWayMs >= stuckFromMs) return underWayMs;
    const isSlow = this.#inRow >= slowInRow && nowMs - this.#latest.endedAtMs < forgottenAfterMs;
    return isSlow ? this.#latest.tookMs : undefined;
  }
}
