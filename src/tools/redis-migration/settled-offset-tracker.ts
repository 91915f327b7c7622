/**
 * Tracks the "settled" replication offset: all changes up to this offset are at least several seconds old. If the server later lacks any of
 * those changes, it has been rolled back, for example to an old snapshot.
 */

/** The age at which a change is settled. A server may lose younger changes in a failover, or in a crash before its fsync. */
const settleAfterMs = 5_000;

export class SettledOffsetTracker {
  /** Samples of the offset over time, starting with the latest settled sample. */
  readonly #samples: { readonly atMs: number; readonly offset: number }[];

  constructor(offset = -1) {
    this.#samples = [{ atMs: -Infinity, offset }];
  }

  record(offset: number, nowMs: number): void {
    const last = this.#samples.at(-1);
    if (last !== undefined && (last.offset === offset || nowMs - last.atMs < settleAfterMs / 5)) return;
    this.#samples.push({ atMs: nowMs, offset });
  }

  /** The settled offset; -1 if no change has settled. */
  offsetAt(nowMs: number): number {
    while ((this.#samples[1]?.atMs ?? Infinity) <= nowMs - settleAfterMs) this.#samples.shift();
    return this.#samples[0]?.offset ?? -1;
  }
}
