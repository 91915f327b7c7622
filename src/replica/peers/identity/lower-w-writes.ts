/**
 * Remembers that the cluster may have writes that were acknowledged with fewer copies than the configured W.
 *
 * If an edit of the nodes file drops fewer than W nodes, the remaining members have every write that W nodes acknowledged, and a dropped
 * disk may be discarded when it returns (`dropped-node-guard.ts`). A write with a lower W breaks that assumption. So does a lost disk,
 * for which the guard raises the same bound.
 *
 * Invariant: before a node confirms such a write, or takes it over from a peer, its `cluster.json` has an upper bound on the write's
 * timestamp. The bound is set ahead, so that few writes wait for it. It expires once the tombstone floor has passed it, because all replicas
 * then have the writes.
 */

import type { NodeConfig } from '../../../core/config.ts';
import type { StoredRecord } from '../../../core/record/record.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { ClusterFile, ClusterState } from '../../../storage/node-files/cluster-file.ts';
import type { Store } from '../../../storage/store.ts';

interface Dependencies {
  readonly config: Pick<NodeConfig, 'quorum' | 'timing'>;
  readonly clusterFile: ClusterFile;
  readonly store: Store;
  readonly clock: Clock;
}

export class LowerWWrites {
  readonly #dependencies: Dependencies;
  /** The bound for the writes of the previous run, if its configured W was lower; otherwise 0. */
  readonly #inheritedBoundMs: number;

  constructor(dependencies: Dependencies) {
    const { config, clusterFile, clock } = dependencies;
    // compat(0.5.0): that release saves neither its W nor a bound.
    const wasLower = clusterFile.state !== undefined && (clusterFile.state.w ?? 0) < config.quorum.w;
    this.#dependencies = dependencies;
    this.#inheritedBoundMs = wasLower ? clock.wallNow() + config.timing.floorLagMs : 0;
  }

  /** The value of `ClusterState.lowerWUpToMs`; undefined if no such write can still lack a copy. Must be saved together with a new W. */
  get boundMs(): number | undefined {
    const { clusterFile, store } = this.#dependencies;
    const boundMs = Math.max(this.#inheritedBoundMs, savedBoundOf(clusterFile.state));
    return boundMs > store.status().floorMinMs ? boundMs : undefined;
  }

  /** Whether any of the records may be such a write. */
  mayInclude(records: readonly StoredRecord[]): boolean {
    const boundMs = this.boundMs ?? 0;
    return records.some(({ wallMs }) => wallMs <= boundMs);
  }

  /** Resolves once the saved bound covers the records; undefined if it already does. Rejects with a disk error. */
  record(records: readonly StoredRecord[]): Promise<void> | undefined {
    const { config, clusterFile } = this.#dependencies;
    // An accept quorum is never below W.
    const latestMs = records.reduce(
      (maxMs, { wallMs, isConsensus }) => (isConsensus ? maxMs : Math.max(maxMs, wallMs)),
      0,
    );
    if (latestMs <= savedBoundOf(clusterFile.state)) return undefined;
    // The writes that arrive during a save queue behind it, and need no save of their own.
    return clusterFile.update((state) =>
      latestMs <= savedBoundOf(state)
        ? state
        : { ...state, lowerWUpToMs: latestMs + config.timing.floorLagMs },
    );
  }
}

function savedBoundOf(state: ClusterState | undefined): number {
  return state?.lowerWUpToMs ?? 0;
}
