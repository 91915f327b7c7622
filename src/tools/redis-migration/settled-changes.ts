/**
 * Tracks the "settled" replication offset: all changes up to this offset are at least several seconds old. If the server later lacks any of
 * those changes, it has been rolled back, for example to an old snapshot.
 */

/** The age at which a change is settled. A server may lose younger changes in a failover, or in a crash before its fsync. */
const settledMs = 5_000;

export class SettledChanges {
  /** Samples of the offset over time, starting with the latest settled sample. */
  readonly #seen: { readonly atMs: number; readonly offset: number }[];

  constructor(offset = -1) {
    this.#seen = [{ atMs: -Infinity, offset }];
  }

  note(offset: number, nowMs: number): void {
    const last = this.#seen.at(-1);
    if (last !== undefined && (last.offset === offset || nowMs - last.atMs < settledMs / 5)) return;
    this.#seen.push({ atMs: nowMs, offset });
  }

  /** The settled offset; -1 if no change has settled. */
  offsetAt(nowMs: number): number {
    while ((this.#seen[1]?.atMs ?? Infinity) <= nowMs - settledMs) this.#seen.shift();
    return this.#seen[0]?.offset ?? -1;
  }
}
