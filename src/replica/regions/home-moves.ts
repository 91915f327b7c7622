/**
 * Moves keys to another home region (core/ring/prefix-homes.ts). A key's home region is the region that runs its consensus and executes its
 * writes. Each stage is a new version of one region's cluster record, which the other region then copies. Until it has copied that version,
 * the regions exchange no records, because their settings differ.
 *
 * 1. The former home finishes the updates in flight, so that no write intent is left.
 * 2. The former home stops: a replica that has switched to this cluster record makes no Paxos promise for the keys. Once a prepare quorum
 *    has stopped, nothing can be chosen there, and its clocks are past all earlier updates.
 * 3. The new home fetches the records that it lacks from a prepare quorum of the former home (region-anti-entropy.ts). It starts to serve
 *    the keys once an accept quorum of its own replicas has them.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import { knownIn, knownRegions, withHomes } from '../../core/ring/cluster-record.ts';
import { isBeingGiven, isDueIn, laterOf, movedOn } from '../../core/ring/prefix-homes.ts';
import type { Homes } from '../../core/ring/homes.ts';
import type { NodeCondition } from '../../protocol/messages.ts';
import { quorumSizes } from '../consensus/quorum-sizes.ts';
import type { RecordEdit } from '../members/membership.ts';
import type { NodeClock } from '../peers/node-clock.ts';
import type { RegionPeers } from './region-peers.ts';

export interface HomeMovesOptions {
  readonly config: Pick<NodeConfig, 'quorum' | 'timing'>;
  readonly peers: Pick<RegionPeers, 'records' | 'dueEdit'>;
  readonly isUp: (node: NodeId) => boolean;
  readonly conditionOf: (node: NodeId) => NodeCondition | undefined;
  readonly nodeClock: Pick<NodeClock, 'last' | 'wallNow'>;
}

export class HomeMoves {
  readonly #options: HomeMovesOptions;

  constructor(options: HomeMovesOptions) {
    this.#options = options;
  }

  /** The next edit of the cluster record that is due because of a move, or of a change in another region; undefined if there is none. */
  dueEdit(record: ClusterRecord): RecordEdit | undefined {
    // Home regions keep moving even during a membership change.
    return this.#nextMove(record) ?? this.#options.peers.dueEdit(record);
  }

  #nextMove(record: ClusterRecord): RecordEdit | undefined {
    const { regions } = record;
    if (regions === undefined) return undefined;
    const { homes = [], here } = regions;
    const { peers, nodeClock, config } = this.#options;
    const told = peers.records.flatMap((other) => other.regions?.homes ?? []);
    // Timestamps here continue from `sinceMs`, so it may be ahead of the clock by at most the allowed skew.
    const latestMs = nodeClock.wallNow + config.timing.clockSkewMsMax;
    const known = told.filter((entry) => !isBeingGiven(entry) && entry.sinceMs <= latestMs);
    const later = laterOf(homes, known);
    if (JSON.stringify(later) !== JSON.stringify(homes)) return (present) => withHomes(present, later);
    if (!homes.some((entry) => isDueIn(entry, here)) || !this.#isKnown(record)) return undefined;
    // Later than every timestamp that this node knows.
    const next = movedOn(regions, nodeClock.last.wallMs + 1);
    return (present) => withHomes(present, next);
  }

  /**
   * Whether all live members have switched to this cluster record and have finished its stage of the move. They must include a quorum of
   * each partition.
   */
  #isKnown({ version, members, owners }: ClusterRecord): boolean {
    const { isUp, conditionOf, config } = this.#options;
    const up = new Set(members.map(({ id }) => id).filter(isUp));
    const isDone = (id: NodeId): boolean => {
      const condition = conditionOf(id);
      return condition?.epoch === version && condition.isMovingHomes !== true;
    };
    const { toPrepare, toAccept } = quorumSizes(config.quorum);
    const needed = Math.max(toPrepare, toAccept);
    return (
      [...up].every(isDone) && owners.every((owning) => owning.filter((id) => up.has(id)).length >= needed)
    );
  }
}

/** Applies the home regions of a cluster record. Later writes here get timestamps above all updates in the former homes. */
export function followHomes(
  record: ClusterRecord,
  homes: Pick<Homes, 'follow'>,
  clock: Pick<NodeClock, 'observe'>,
): void {
  const regions = knownRegions(record);
  homes.follow(regions, knownIn(record));
  for (const { sinceMs: wallMs } of regions?.homes ?? []) clock.observe({ wallMs, counter: 0 });
}
