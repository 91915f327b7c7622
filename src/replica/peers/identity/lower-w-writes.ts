/**
 * Remembers that this node may hold writes that were acknowledged with fewer copies than the configured W.
 *
 * If an edit of the nodes file drops fewer than W nodes, the remaining members have every write that W nodes acknowledged, and a dropped
 * disk may be discarded when it returns (`dropped-node-guard.ts`). A write with a lower W breaks that assumption.
 *
 * Invariant: before a node confirms such a write, its `cluster.json` has an upper bound on the write's timestamp. The bound is set ahead, so
 * that few writes wait for it. Peers adopt it in the handshake, since they may take the write over. It expires once the tombstone floor has
 * passed it, because all replicas then have the writes.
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
  /** The bound for the writes of the previous run, which may not have recorded them; 0 if it has. */
  readonly #inheritedBoundMs: number;

  constructor(dependencies: Dependencies) {
    const { config, clusterFile, store, clock } = dependencies;
    const formerW = clusterFile.state?.w;
    // compat(0.5.0): that release saves neither its W nor a bound. A hint shows that a write may lack a quorum (W2 in consensus.md).
    const mayHaveLowerW = formerW === undefined ? store.hints().length > 0 : formerW < config.quorum.w;
    this.#dependencies = dependencies;
    this.#inheritedBoundMs = mayHaveLowerW ? clock.wallNow() + config.timing.floorLagMs : 0;
  }

  /** The value of `ClusterState.lowerWUpToMs`; undefined if no such write can still lack a copy. Must be saved together with a new W. */
  boundOf(state: ClusterState | undefined): number | undefined {
    const boundMs = Math.max(this.#inheritedBoundMs, state?.lowerWUpToMs ?? 0);
    return boundMs > this.#dependencies.store.status().floorMinMs ? boundMs : undefined;
  }

  /** Resolves once the saved bound covers the records; undefined if it already does. Rejects with a disk error. */
  record(records: readonly StoredRecord[]): Promise<void> | undefined {
    const latestMs = records.reduce((maxMs, { wallMs }) => Math.max(maxMs, wallMs), 0);
    return this.#raise({
      neededMs: latestMs,
      boundMs: latestMs + this.#dependencies.config.timing.floorLagMs,
    });
  }

  /** The same for the bound of a peer. */
  adopt(boundMs: number): Promise<void> | undefined {
    return this.#raise({ neededMs: boundMs, boundMs });
  }

  #raise({
    neededMs,
    boundMs,
  }: {
    readonly neededMs: number;
    readonly boundMs: number;
  }): Promise<void> | undefined {
    const { clusterFile } = this.#dependencies;
    const isCovered = (state: ClusterState | undefined): boolean => neededMs <= (state?.lowerWUpToMs ?? 0);
    if (isCovered(clusterFile.state)) return undefined;
    // The writes that arrive during a save queue behind it, and need no save of their own.
    return clusterFile.update((state) => (isCovered(state) ? state : { ...state, lowerWUpToMs: boundMs }));
  }
}
