/**
 * Moves keys to another home region (core/cluster/home-transfer.ts).
 * A region starts each stage of a move by writing a new version of its cluster record, and the other region then copies the change.
 * Until the change is copied, the regions' settings differ, so replication between them pauses.
 *
 * 1. The former home region finishes its updates in flight, so that no write intent is left.
 *
 * 2. The former home region stops consensus: a replica that has applied the new cluster record makes no Paxos promises for the keys. Once a
 *    prepare quorum has applied that record, no value can be chosen in that region. The region's clocks are then past the timestamps of all
 *    its updates.
 *
 * 3. The new home region fetches its missing records from a prepare quorum of the former home region (region-anti-entropy.ts). It starts to
 *    serve the keys once an accept quorum of its own replicas has those records.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { knownNodeIds, knownRegions, withHomes, withNextVersion } from '../../core/cluster/cluster-record.ts';
import {
  isHandingOff,
  canRegionAdvance,
  isRegionReconciling,
  mergeHomeEntries,
  advanceTransfers,
  finishReconciliation,
} from '../../core/cluster/home-transfer.ts';
import type { HomeRegions } from '../../core/cluster/home-regions.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import { quorumSizes } from '../quorum/quorum-sizes.ts';
import type { RecordEdit } from '../members/membership.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';
import { computeTimestampBound } from './failover-hints.ts';
import type { RegionPeers } from './region-peers.ts';

export interface HomeMovesOptions {
  readonly config: Pick<NodeConfig, 'quorum' | 'timing'>;
  readonly regionPeers: Pick<RegionPeers, 'clockAheadMs' | 'clusterRecords' | 'findAutoEdit'>;
  readonly isUp: (node: NodeId) => boolean;
  readonly statusOf: (node: NodeId) => NodeStatus | undefined;
  readonly nodeClock: Pick<NodeClock, 'nextMs' | 'wallNow' | 'isAwaitingBound'>;
}

export class HomeMoves {
  readonly #options: HomeMovesOptions;

  constructor(options: HomeMovesOptions) {
    this.#options = options;
  }

  /**
   * Returns the next edit that the cluster record needs, either to advance a move or to copy a change from another region; undefined if
   * there is none.
   */
  findAutoEdit(record: ClusterRecord): RecordEdit | undefined {
    // Moves of keys between regions continue even during a membership change.
    return this.#findNextMove(record) ?? this.#options.regionPeers.findAutoEdit(record);
  }

  #findNextMove(record: ClusterRecord): RecordEdit | undefined {
    const { regions } = record;
    if (regions === undefined) return undefined;
    const { homes = [], here: localRegion } = regions;
    const { regionPeers, nodeClock, config } = this.#options;
    const remoteEntries = regionPeers.clusterRecords.flatMap(
      (remoteRecord) => remoteRecord.regions?.homes ?? [],
    );
    // Adopting another region's entry advances this node's clock past the entry's `sinceMs`. So skip entries whose `sinceMs` is ahead by more
    // than the allowed clock skew.
    const sinceMsMax = nodeClock.wallNow + config.timing.clockSkewMsMax - 1;
    const adoptableHomes = remoteEntries.filter(
      (entry) => !isHandingOff(entry) && entry.sinceMs <= sinceMsMax,
    );
    const mergedHomes = mergeHomeEntries(homes, adoptableHomes);
    if (JSON.stringify(mergedHomes) !== JSON.stringify(homes))
      return (current) => withHomes(current, mergedHomes);
    // The other nodes would stamp their writes before a move that is dated by a future bound.
    if (nodeClock.isAwaitingBound) return undefined;
    const advanceableMoves = homes.filter((entry) => canRegionAdvance(entry, localRegion));
    if (advanceableMoves.length === 0) {
      const isReconciled =
        homes.some((entry) => isRegionReconciling(entry, localRegion)) &&
        this.#hasReachedStage(record, 'done');
      if (!isReconciled) return undefined;
      const reconciled = finishReconciliation(regions, computeTimestampBound(nodeClock.nextMs, regionPeers));
      return (current) => ({ ...withNextVersion(current), regions: reconciled });
    }
    // A forced failover has nothing to fetch, so it must not wait for another move, or for the reconciliation of an earlier failover.
    const forcedMoves = advanceableMoves.filter(({ from, home }) => from === home);
    if (!this.#hasReachedStage(record, forcedMoves.length > 0 ? 'applied' : 'done')) return undefined;
    // Incoming moves come last, because nothing can be fetched while this region hands off keys.
    const dueMoves =
      [forcedMoves, advanceableMoves.filter(isHandingOff)].find((moves) => moves.length > 0) ??
      advanceableMoves;
    // The time passed as `sinceMs` is later than every timestamp that this node has seen. The wall clock covers those from before a restart.
    const advancedMoves = advanceTransfers({ ...regions, homes: dueMoves }, nodeClock.nextMs + 1);
    return (current) => withHomes(current, mergeHomeEntries(homes, advancedMoves));
  }

  /**
   * Whether all live members have applied this cluster record and, if `stage` is `done`, finished the current stage of the move. The live
   * members must include a quorum of every partition's replicas.
   */
  #hasReachedStage(
    { version, members, owners: replicaLists }: ClusterRecord,
    stage: 'applied' | 'done',
  ): boolean {
    const { isUp, statusOf, config } = this.#options;
    const liveMembers = new Set(members.map(({ id }) => id).filter(isUp));
    const isDone = (id: NodeId): boolean => {
      const status = statusOf(id);
      return status?.epoch === version && (stage === 'applied' || status.isMovingHomes !== true);
    };
    const { prepare, accept } = quorumSizes(config.quorum);
    const quorumSize = Math.max(prepare, accept);
    return (
      [...liveMembers].every(isDone) &&
      replicaLists.every((replicaIds) => replicaIds.filter((id) => liveMembers.has(id)).length >= quorumSize)
    );
  }
}

/**
 * Updates `homes` with the home regions that a cluster record lists. Also advances the clock, so that new local writes get later timestamps
 * than all updates in the former home regions.
 */
export function applyHomes(
  record: ClusterRecord,
  homes: Pick<HomeRegions, 'configure'>,
  clock: Pick<NodeClock, 'observe'>,
): void {
  const regions = knownRegions(record);
  homes.configure(regions, knownNodeIds(record));
  // A timestamp within the millisecond `sinceMs` would count as one from before the move.
  for (const { sinceMs } of regions?.homes ?? []) clock.observe({ wallMs: sinceMs + 1, counter: 0 });
}
