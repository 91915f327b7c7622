/**
 * Decides which nodes the next attempt at a backup leaves out: those whose copy has failed twice in a row or has fallen silent, as long as
 * the other nodes still hold every acknowledged write.
 *
 * The attempt starts again on all other nodes, since their copies must share one cut. The cut holds although a skipped node keeps running:
 * a write enters the backup only through a node on which writes are paused, and an acknowledged write is on at least one such node.
 */

import type { CopyFault } from './copy-failure.ts';

/** One failure may be a restart or a burst of load, which a retry waits out. */
const failuresMax = 2;

export class SkippedNodes {
  #failureCounts: ReadonlyMap<string, number> = new Map();
  #names: readonly string[] = [];

  get names(): readonly string[] {
    return this.#names;
  }

  /**
   * Records the faults of a failed attempt, and returns the nodes that are skipped because of them. `canSpare` tells whether a backup
   * without the given nodes would be complete. If not, none is added, since any of them may recover.
   */
  recordFaults(
    faults: ReadonlyMap<string, CopyFault>,
    canSpare: (names: readonly string[]) => boolean,
  ): readonly string[] {
    const counts = new Map(this.#names.map((name) => [name, failuresMax]));
    for (const [name, fault] of faults)
      counts.set(name, fault === 'silent' ? failuresMax : (this.#failureCounts.get(name) ?? 0) + 1);
    this.#failureCounts = counts;
    const names = [...counts].flatMap(([name, count]) => (count >= failuresMax ? name : []));
    const added = names.filter((name) => !this.#names.includes(name));
    if (added.length === 0) return [];
    // The nodes that were skipped earlier may have recovered too.
    this.#names = canSpare(names) ? names : [];
    return this.#names.length === 0 ? [] : added;
  }

  /** Includes all nodes in the next attempt. One more failure skips a node again. */
  includeAll(): void {
    this.#names = [];
  }
}
