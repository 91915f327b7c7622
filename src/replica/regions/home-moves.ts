/**
 * Moves keys to another home region (core/ring/prefix-homes.ts). A key's home region is the region that runs its consensus and executes its
 * writes. A region starts each stage of a move by writing a new version of its cluster record, and the other region then copies the change.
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
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import { knownNodeIds, knownRegions, withHomes } from '../../core/ring/cluster-record.ts';
import {
  isBeingGiven,
  isDueIn,
  isReconcilingIn,
  laterOf,
  movedOn,
  reconciled,
} from '../../core/ring/prefix-homes.ts';
import type { Homes } from '../../core/ring/homes.ts';
import type { NodeCondition } from '../../protocol/messages.ts';
import { quorumSizes } from '../consensus/quorum-sizes.ts';
import type { RecordEdit } from '../members/membership.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';
import type { RegionPeers } from './region-peers.ts';

export interface HomeMovesOptions {
  readonly config: Pick<NodeConfig, 'quorum' | 'timing'>;
  readonly peers: Pick<RegionPeers, 'records' | 'dueEdit'>;
  readonly isUp: (node: NodeId) => boolean;
  readonly statusOf: (node: NodeId) => NodeCondition | undefined;
  readonly nodeClock: Pick<NodeClock, 'last' | 'wallNow'>;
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
  dueEdit(record: ClusterRecord): RecordEdit | undefined {
    // Moves of keys between regions continue even during a membership change.
    return this.#nextMove(record) ?? this.#options.peers.dueEdit(record);
  }

  #nextMove(record: ClusterRecord): RecordEdit | undefined {
    const { regions } = record;
    if (regions === undefined) return undefined;
    const { homes = [], here } = regions;
    const { peers, nodeClock, config } = this.#options;
    const told = peers.records.flatMap((other) => other.regions?.homes ?? []);
    // Adopting another region's entry advances this node's clock to the entry's `sinceMs`. So skip entries whose `sinceMs` is ahead by more
    // than the allowed clock skew.
    const latestMs = nodeClock.wallNow + config.timing.clockSkewMsMax;
    const known = told.filter((entry) => !isBeingGiven(entry) && entry.sinceMs <= latestMs);
    const later = laterOf(homes, known);
    if (JSON.stringify(later) !== JSON.stringify(homes)) return (present) => withHomes(present, later);
    const due = homes.filter((entry) => isDueIn(entry, here));
    if (due.length === 0) {
      const isReconciled =
        homes.some((entry) => isReconcilingIn(entry, here)) && this.#isKnown(record, 'done');
      return isReconciled ? (present) => withHomes(present, reconciled(regions)) : undefined;
    }
    // A forced failover has nothing to fetch, so it must not wait for the reconciliation of an earlier one.
    const isForced = due.every(({ from, home }) => from === home);
    if (!this.#isKnown(record, isForced ? 'applied' : 'done')) return undefined;
    // The time passed as `sinceMs` is later than every timestamp that this node has seen.
    const next = movedOn(regions, nodeClock.last.wallMs + 1);
    return (present) => withHomes(present, next);
  }

  /**
   * Whether all live members have applied this cluster record and, if `stage` is `done`, finished the current stage of the move. The live
   * members must include a quorum of every partition's replicas.
   */
  #isKnown({ version, members, owners }: ClusterRecord, stage: 'applied' | 'done'): boolean {
    const { isUp, statusOf, config } = this.#options;
    const up = new Set(members.map(({ id }) => id).filter(isUp));
    const isDone = (id: NodeId): boolean => {
      const condition = statusOf(id);
      return condition?.epoch === version && (stage === 'applied' || condition.isMovingHomes !== true);
    };
    const { prepare, accept } = quorumSizes(config.quorum);
    const needed = Math.max(prepare, accept);
    return (
      [...up].every(isDone) && owners.every((owning) => owning.filter((id) => up.has(id)).length >= needed)
    );
  }
}

/**
 * Updates `homes` with the home regions that a cluster record lists. Also advances the clock, so that new local writes get later timestamps
 * than all updates in the former home regions.
 */
export function followHomes(
  record: ClusterRecord,
  homes: Pick<Homes, 'follow'>,
  clock: Pick<NodeClock, 'observe'>,
): void {
  const regions = knownRegions(record);
  homes.follow(regions, knownNodeIds(record));
  for (const { sinceMs: wallMs } of regions?.homes ?? []) clock.observe({ wallMs, counter: 0 });
}
