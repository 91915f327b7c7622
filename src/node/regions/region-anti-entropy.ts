/**
 * Anti-entropy between regions (see anti-entropy-session.ts): fetches the records that the other region has and this region lacks.
 *
 * For each partition, one replica fetches the records and forwards them to the other local replicas, so that only one copy crosses between
 * regions. The first eligible replica in the partition's replica list does the fetching. To be eligible, a replica must be up, able to
 * reach the other region, able to store records, and authoritative.
 * A replica that is being rebuilt also fetches from the other region, but only after it has synced with the
 * local replicas that come before it in this order. By then it has little left to fetch.
 *
 * Before keys move to this region, each local replica syncs with a prepare quorum of their former home region.
 * This gives each replica the last versions that Paxos chose there. The same happens after a forced failover, once
 * the former home region is back.
 */

import type { NodeId } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { currentReplicas } from '../../core/ring/placement.ts';
import { ownedPartitions } from '../../core/ring/owned-partitions.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeStatus, RegionLag } from '../../protocol/messages.ts';
import { BackgroundTask } from '../base/background-task.ts';
import { AntiEntropyThrottle } from '../repair/anti-entropy-throttle.ts';
import { AntiEntropySession, inFlightGraceMs } from '../repair/anti-entropy-session.ts';
import { AntiEntropyClient } from '../repair/anti-entropy-client.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { TreeCompleteness } from '../pages/tree-completeness.ts';
import type { PeerHealth } from '../peers/liveness/peer-health.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';
import type { RegionReceiver } from './region-receiver.ts';
import { ComparedTimes } from './compared-times.ts';
import { HomeSyncProgress } from './home-sync-progress.ts';
import { regionLimits } from '../base/region-limits.ts';
import type { RegionPeers } from './region-peers.ts';
import type { ActiveRegion } from '../peers/remote-regions.ts';

export interface RegionAntiEntropyOptions {
  readonly nodeContext: NodeContext;
  readonly store: Store;
  readonly authority: PartitionAuthority;
  readonly treeCompleteness: Pick<TreeCompleteness, 'fillPartition'>;
  readonly regions: Pick<
    RegionPeers,
    'activeRegions' | 'isUp' | 'statusOf' | 'incarnationOf' | 'clockAheadMs'
  >;
  readonly health: Pick<PeerHealth, 'statusOf'>;
  /** The status that this node reports in heartbeats. */
  readonly status: () => NodeStatus;
  readonly receiver: Pick<RegionReceiver, 'storeFetched' | 'unresolvedCount'>;
}

/** This node's partitions, grouped by the remote replica with which they are compared. */
type PartitionsByPeer = Map<NodeId, number[]>;

export class RegionAntiEntropy {
  readonly task: BackgroundTask;
  readonly #options: RegionAntiEntropyOptions;
  readonly #ownedPartitions: readonly number[];
  readonly #throttle: AntiEntropyThrottle;
  /** There is at most one other region (`regionsMax`). */
  readonly #comparedTimes: ComparedTimes;
  /** When each remote replica last reported an unreadable version, in monotonic time. */
  readonly #incompleteAtMs = new Map<NodeId, number>();
  /** Tracks which replicas of the former home region this node has synced with, while keys move to this region. */
  readonly #homeSync: HomeSyncProgress;

  constructor(options: RegionAntiEntropyOptions) {
    const { nodeContext } = options;
    const { clock, observer, tasks, config, placement } = nodeContext;
    this.#options = options;
    this.#ownedPartitions = ownedPartitions(placement, config.id).map(({ partition }) => partition);
    this.#homeSync = new HomeSyncProgress(this.#ownedPartitions, config.quorum);
    this.#comparedTimes = new ComparedTimes(config.timing.clockSkewMsMax);
    this.#throttle = new AntiEntropyThrottle(clock);
    const pauseMs = config.timing.antiEntropyMs;
    this.task = new BackgroundTask({
      name: 'region-healing',
      tasks,
      clock,
      observer,
      iterate: async (signal) => {
        for (const region of options.regions.activeRegions) await this.#syncWith(region, signal);
        return this.#homes?.needsFetch === true ? Math.min(pauseMs, regionLimits.homeMovePauseMs) : pauseMs;
      },
      errorBackoffMs: pauseMs,
    });
  }

  get #homes(): NodeContext['homes'] {
    return this.#options.nodeContext.homes;
  }

  /** The replication lag of the partitions that this node compares with the other region; undefined if there are none. */
  get lag(): RegionLag | undefined {
    const { nodeContext, regions } = this.#options;
    // Records with timestamps ahead of the local clock are not fetched yet, so add the other region's clock offset to the lag.
    const nowMs = nodeContext.clock.monotonicNow() + Math.max(0, regions.clockAheadMs);
    const lagsMs = [...this.#assignedPartitions()].map(
      (partition) => nowMs - this.#comparedTimes.upToMs(partition),
    );
    if (lagsMs.length === 0) return undefined;
    return { ms: Math.max(...lagsMs), partitions: lagsMs.filter((ms) => ms > regionLimits.lagMsMax).length };
  }

  /**
   * An upper bound on the timestamps of the writes that must be fetched from a former home region; `Infinity` if the region is none. After
   * a forced failover there is no such bound, so comparisons are exhaustive instead.
   */
  #lastWriteBoundMs({ name }: ActiveRegion): number {
    return this.#homes?.handoffBoundsMs.get(name) ?? (this.#homes?.isReconciling === true ? 0 : Infinity);
  }

  async #syncWith(region: ActiveRegion, signal: AbortSignal): Promise<void> {
    for (const [peer, partitions] of this.#groupByPeer(region)) {
      if (signal.aborted) return;
      try {
        await this.#compare(region, peer, partitions, signal);
      } catch (error) {
        const { observer } = this.#options.nodeContext;
        observer.count('regions.interrupted');
        observer.log('info', 'regions.interrupted', errorMessageOf(error), { peer });
      }
      await this.#options.authority.promoteSynced(this.#options.nodeContext.isUp);
    }
    this.#homeSync.rotate();
    if (this.#homes?.needsFetch === true && this.#homeSync.isComplete(region.replicaSetOf))
      this.#homes.markFetched();
  }

  /** Chooses a remote replica for each partition that needs a comparison. */
  #groupByPeer(region: ActiveRegion): PartitionsByPeer {
    const { authority, regions } = this.#options;
    const byPeer: PartitionsByPeer = new Map();
    const assignedPartitions = this.#assignedPartitions();
    const isMovingHere = this.#homes?.needsFetch === true && this.#lastWriteBoundMs(region) < Infinity;
    for (const partition of this.#ownedPartitions) {
      const liveReplicas = region.replicasOf(partition).filter((replicaId) => regions.isUp(replicaId));
      const formerHomeReplica = isMovingHere
        ? this.#homeSync.nextReplica(partition, region.replicaSetOf(partition), liveReplicas)
        : undefined;
      if (formerHomeReplica === undefined && !assignedPartitions.has(partition)) continue;
      // To become authoritative again, this node must sync with several replicas. So prefer one of those that it has not yet synced with.
      // That comes before a move, whose late writes need rounds, which may need this node's vote.
      const candidates = this.#readableFirst(liveReplicas);
      const peer =
        candidates.find((replicaId) => authority.lacksComparison(partition, replicaId)) ??
        candidates.find((replicaId) => authority.needsComparison(partition, replicaId)) ??
        formerHomeReplica ??
        candidates.find((replicaId) => !this.#mayBeCutOff(replicaId) && !this.#isRebuilding(replicaId)) ??
        candidates.find((replicaId) => !this.#mayBeCutOff(replicaId)) ??
        candidates[0];
      if (peer !== undefined) byPeer.set(peer, [...(byPeer.get(peer) ?? []), partition]);
    }
    return byPeer;
  }

  /** A comparison with a replica that has an unreadable version does not count, so such replicas come last, and take turns. */
  #readableFirst(replicaIds: readonly NodeId[]): readonly NodeId[] {
    const incompleteAtMs = (replicaId: NodeId): number => this.#incompleteAtMs.get(replicaId) ?? -1;
    return replicaIds.toSorted((left, right) => incompleteAtMs(left) - incompleteAtMs(right));
  }

  /** A peer that is cut off from its own region lacks that region's latest writes, so a comparison with it says nothing about the lag. */
  #mayBeCutOff(peer: NodeId): boolean {
    return this.#options.regions.statusOf(peer)?.masterView?.isHealthy === false;
  }

  #isRebuilding(peer: NodeId): boolean {
    return this.#options.regions.statusOf(peer)?.isAuthoritative === false;
  }

  /** The partitions that this node compares with the other region on behalf of all local replicas. */
  #assignedPartitions(): ReadonlySet<number> {
    const { nodeContext, authority, health, status } = this.#options;
    const { config, placement, isUp } = nodeContext;
    const localStatus = status();
    const statusOf = (replicaId: NodeId): NodeStatus | undefined =>
      replicaId === config.id ? localStatus : health.statusOf(replicaId);
    const isWritable = (replicaId: NodeId): boolean =>
      isUp(replicaId) && statusOf(replicaId)?.isWritable !== false;
    const canReachRegion = (replicaId: NodeId): boolean => statusOf(replicaId)?.isRegionUnreachable !== true;
    const isAssigned = (partition: number): boolean => {
      const isAuthoritative = (replicaId: NodeId): boolean =>
        replicaId === config.id
          ? authority.isAuthoritative(partition)
          : health.statusOf(replicaId)?.isAuthoritative !== false;
      const writableReplicas = currentReplicas(placement, partition).filter(isWritable);
      // If no replica can reach the other region, choose a replica anyway, so that the lag is still reported.
      const eligibleReplicas = writableReplicas.some(canReachRegion)
        ? writableReplicas.filter(canReachRegion)
        : writableReplicas;
      const rankedReplicas = [
        ...eligibleReplicas.filter(isAuthoritative),
        ...eligibleReplicas.filter((replicaId) => !isAuthoritative(replicaId)),
      ];
      const rank = rankedReplicas.indexOf(config.id);
      // An authoritative replica that is distrusted for its low floor stays so until this node is rebuilt.
      const isAwaited = (replicaId: NodeId): boolean =>
        isAuthoritative(replicaId)
          ? authority.lacksComparison(partition, replicaId)
          : authority.needsComparison(partition, replicaId);
      const isNextInRank = !isAuthoritative(config.id) && !rankedReplicas.slice(0, rank).some(isAwaited);
      return rank === 0 || (rank > 0 && isNextInRank);
    };
    return new Set(this.#ownedPartitions.filter(isAssigned));
  }

  async #compare(
    region: ActiveRegion,
    peer: NodeId,
    partitions: readonly number[],
    signal: AbortSignal,
  ): Promise<void> {
    const { nodeContext, regions, receiver } = this.#options;
    const { config, clock, nodeClock, observer } = nodeContext;
    const incarnation = regions.incarnationOf(peer);
    const startedAtMs = clock.monotonicNow();
    // A comparison skips versions younger than `inFlightGraceMs`. So it counts towards moving keys here only if the former home region's last
    // versions are at least that old.
    const comparedUpToMs = Math.max(clock.wallNow(), nodeClock.last.wallMs) - inFlightGraceMs;
    const countsForMove = comparedUpToMs >= this.#lastWriteBoundMs(region);
    const isExhaustive = this.#homes?.isReconciling === true && this.#homes.needsFetch;
    const { unresolvedCount } = receiver;
    const client = new AntiEntropyClient({
      peer,
      rpc: region.rpc,
      timeoutMs: config.timing.requestTimeoutMs,
      signal,
      isSameIncarnation: () => regions.incarnationOf(peer) === incarnation,
    });
    const partitionsWithIntents = new Set<number>();
    const session = new AntiEntropySession({
      dependencies: {
        ...this.#options,
        throttle: this.#throttle,
        isExhaustive,
        storeRecords: (records) => {
          for (const { token } of records.filter(({ isIntent }) => isIntent)) {
            const partition = partitionOf(token, nodeContext.placement.partitions);
            partitionsWithIntents.add(partition);
            this.#comparedTimes.recordIntent(partition);
          }
          return receiver.storeFetched(records, peer);
        },
      },
      client,
      signal,
      progress: {
        onPartition: ({ partition, kind, peerAuthority }) => {
          if (kind === 'failed') return;
          if (countsForMove && peerAuthority === 'yes' && receiver.unresolvedCount === unresolvedCount)
            this.#homeSync.markSynced(partition, peer);
          // A replica that is being rebuilt may lack writes that an intact one has.
          if (peerAuthority !== 'yes' && !region.replicasOf(partition).every((id) => this.#isRebuilding(id)))
            return;
          if (this.#mayBeCutOff(peer) || partitionsWithIntents.has(partition)) return;
          // The comparison excluded versions younger than `inFlightGraceMs`.
          const upToMs = startedAtMs - inFlightGraceMs;
          this.#comparedTimes.recordComparison(partition, { upToMs, nowMs: clock.monotonicNow() });
        },
        onFetched: (count) => observer.count('regions.fetched', count),
        onRefused: (records) => observer.count('regions.refused', records),
      },
    });
    await session.run(partitions);
    if (client.incompletePartitions.size > 0) this.#incompleteAtMs.set(peer, startedAtMs);
  }
}
