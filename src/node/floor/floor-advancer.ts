/**
 * Advances the tombstone floor of a partition. Replicas purge tombstones below the floor, because no member can
 * still deliver an older version (docs/internals/clocks-and-rebuilds.md#tombstone-floors).
 *
 * The first replica of a partition is the leader for its floor. Every `timing.floorMs`, the leader does the following:
 *
 * 1. It asks every member for the timestamp of its oldest hint, and for its closed timestamp (closed-timestamp.ts). A member coordinates no
 *    new writes at or below its closed timestamp.
 * 2. It compares the replicas' data up to the earliest of those timestamps.
 * 3. If the data is identical, and every replica is known to have lost no acknowledged write, the leader sends the new floor to all
 *    members.
 *
 * Each region has its own leaders. Steps 1 and 2 also cover the nodes of other regions. Those nodes can deliver older versions too, and
 * their data must also match.
 *
 * A replica that misses the new floor learns it at its next anti-entropy comparison. The node's status shows why a floor is blocked.
 */

import type { NodeId } from '../../core/config.ts';
import { assert, errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import {
  describeDivergence,
  computeFloorTarget,
  describeForeignRecords,
  describeSlowClock,
  type MemberReply,
  type ReplicaReply,
} from '../../core/floor/floor-decision.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import type { FloorReport, FloorRequest } from '../../protocol/floor-messages.ts';
import type {
  AntiEntropyReply,
  PartitionFloor,
  PartitionState,
} from '../../protocol/anti-entropy-messages.ts';
import type { Reply } from '../../protocol/messages.ts';
import type { Store } from '../../storage/store.ts';
import { BackgroundTask } from '../base/background-task.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { Counters } from '../base/counters.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';
import { adoptFloors, listFloorsToShare } from '../repair/floor-adoption.ts';
import type { FloorStatus } from './floor-status.ts';
import { ownedPartitions } from '../../core/ring/owned-partitions.ts';
import { callUntilAborted, type CallResult } from '../peers/rpc/remote-calls.ts';
import type { MerkleResponder } from '../repair/merkle-responder.ts';
import type { RegionPeers } from '../regions/region-peers.ts';
import type { ActiveRegion } from '../peers/remote-regions.ts';
import type { ClosedTimestamp } from '../replica/closed-timestamp.ts';

export interface FloorAdvancerOptions {
  readonly nodeContext: NodeContext;
  /** Removed members that may come back with older versions. They block the floor just as current members do. */
  readonly removed: readonly NodeId[];
  readonly store: Store;
  readonly authority: Pick<PartitionAuthority, 'isAuthoritative'>;
  readonly merkle: Pick<MerkleResponder, 'handle'>;
  readonly closedTimestamp: ClosedTimestamp;
  /** Returns the milliseconds since this node last heard from a peer; undefined if it never has. */
  readonly silentMs: (peer: NodeId) => number | undefined;
  /** The nodes of the other regions; undefined if there is only one region. */
  readonly remoteRegions?:
    | Pick<RegionPeers, 'regionsIfAllActive' | 'isUp' | 'silentMs' | 'status'>
    | undefined;
}

type PartitionStates = ReadonlyMap<number, PartitionState>;

export class FloorAdvancer {
  readonly task: BackgroundTask;
  readonly #options: FloorAdvancerOptions;
  /** All nodes in this region that could deliver older versions: the current and the removed members. */
  readonly #memberIds: readonly NodeId[];
  readonly #ownedPartitions: readonly number[];
  readonly #leaderPartitions: readonly number[];
  /** The partitions for which this node is not a replica. */
  readonly #foreignPartitions: readonly number[];
  /** For each partition that this node leads, why its floor was blocked at the last attempt. */
  readonly #blockReasons = new Map<number, string>();
  /**
   * The other regions, as known when the current attempt to raise the floors began. If a region becomes unreachable during the attempt, its
   * replies are still required.
   */
  #regions: readonly ActiveRegion[] = [];

  constructor(options: FloorAdvancerOptions) {
    this.#options = options;
    const { config, placement, clock, observer, tasks } = options.nodeContext;
    this.#memberIds = [...config.members.map(({ id }) => id), ...options.removed];
    this.#ownedPartitions = ownedPartitions(placement, config.id).map(({ partition }) => partition);
    this.#leaderPartitions = this.#ownedPartitions.filter(
      (partition) => placement.replicaIds(partition)[0] === config.id,
    );
    const ownedSet = new Set(this.#ownedPartitions);
    this.#foreignPartitions = Array.from(
      { length: placement.partitions },
      (_, partition) => partition,
    ).filter((partition) => !ownedSet.has(partition));
    const { floorMs, peerDownAfterMs } = config.timing;
    this.task = new BackgroundTask({
      name: 'stability-floor',
      tasks,
      clock,
      observer,
      iterate: (signal) => this.#iterate(signal),
      errorBackoffMs: floorMs,
      // Just after startup, the other members may not have connected yet. An immediate attempt would report the floor as blocked, and the
      // next attempt would come a full interval later.
      initialDelayMs: Math.min(floorMs, 2 * peerDownAfterMs),
    });
  }

  /** Serves a floor leader's request. Never throws. */
  async handle(request: FloorRequest): Promise<Reply> {
    try {
      if (request.kind === 'floor-report') return await this.#buildReport();
      const { dropped } = await this.#adoptFloors(request.floors);
      return { kind: 'floors-raised', dropped };
    } catch (error) {
      return { kind: 'refused', code: errorCodeOf(error), message: errorMessageOf(error) };
    }
  }

  status(counters: Pick<Counters, 'read'>): FloorStatus {
    const { store, closedTimestamp, nodeContext } = this.#options;
    const { collectedKeys, collectedBytes } = store.status();
    const partitions = this.#ownedPartitions.map((partition) => ({
      partition,
      floorMs: store.partitionFloor(partition),
      leader: nodeContext.placement.replicaIds(partition)[0],
      reason: this.#describeBlocker(partition),
    }));
    return {
      closedTimestampMs: closedTimestamp.closedMs,
      partitions,
      blockingKeys: nodeContext.blockingKeys?.list() ?? [],
      straysRefused: counters.read('floor.strays-refused'),
      straysDropped: counters.read('floor.strays-dropped'),
      lateWritesRefused: counters.read('floor.late-writes-refused'),
      collectedKeys,
      collectedBytes,
    };
  }

  /**
   * Returns why the floor of a partition is blocked, or an empty string if it is advancing. Only the leader raises the floor, so the floor
   * is also blocked while the leader is down.
   */
  #describeBlocker(partition: number): string {
    const { nodeContext, silentMs } = this.#options;
    const [leader = nodeContext.config.id] = nodeContext.placement.replicaIds(partition);
    if (leader === nodeContext.config.id)
      return this.task.currentError || (this.#blockReasons.get(partition) ?? '');
    if (nodeContext.isUp(leader)) return '';
    const target = computeFloorTarget([
      { node: leader, closedTimestampMs: undefined, silentMs: silentMs(leader) },
    ]);
    return target.kind === 'blocked' ? target.reason : '';
  }

  async #iterate(signal: AbortSignal): Promise<number> {
    const { floorMs: intervalMs, peerDownAfterMs } = this.#options.nodeContext.config.timing;
    if (this.#leaderPartitions.length === 0) return intervalMs;
    const reason = this.#describeUnreachable();
    if (reason === undefined) {
      await this.#raiseFloors(signal);
      return intervalMs;
    }
    // One unreachable node blocks all floors, so there is no point in querying the other nodes. Retry after a short delay, so that the
    // floors advance soon after the node is back.
    this.#setBlockReason(this.#leaderPartitions, reason);
    return Math.min(intervalMs, 2 * peerDownAfterMs);
  }

  /** If a node or region is unreachable, returns a status message saying that it blocks the floors. */
  #describeUnreachable(): string | undefined {
    const { nodeContext, remoteRegions } = this.#options;
    const { config, isUp } = nodeContext;
    const regions = remoteRegions === undefined ? [] : remoteRegions.regionsIfAllActive;
    if (regions === undefined) {
      const region = remoteRegions?.status().find(({ problem }) => problem !== '');
      return `blocked by region ${region?.name}: ${region?.problem}`;
    }
    this.#regions = regions;
    const unreachableNode =
      this.#memberIds.find((id) => id !== config.id && !isUp(id)) ??
      this.#remoteNodeIds.find((id) => remoteRegions?.isUp(id) !== true);
    if (unreachableNode === undefined) return undefined;
    const target = computeFloorTarget([
      { node: unreachableNode, closedTimestampMs: undefined, silentMs: this.#silentMs(unreachableNode) },
    ]);
    return target.kind === 'blocked' ? target.reason : undefined;
  }

  get #remoteNodeIds(): readonly NodeId[] {
    return this.#regions.flatMap(({ nodes }) => nodes);
  }

  #silentMs(id: NodeId): number | undefined {
    const { silentMs, remoteRegions } = this.#options;
    return silentMs(id) ?? remoteRegions?.silentMs(id);
  }

  /** The replicas of a partition in all regions, starting with this region. */
  #replicasOf(partition: number): readonly NodeId[] {
    const { placement } = this.#options.nodeContext;
    return [
      ...placement.replicaIds(partition),
      ...this.#regions.flatMap(({ replicasOf }) => replicasOf(partition)),
    ];
  }

  #call(
    id: NodeId,
    request: Parameters<typeof callUntilAborted>[2],
    signal: AbortSignal,
  ): Promise<CallResult> {
    const region = this.#regions.find(({ nodes }) => nodes.includes(id));
    return callUntilAborted(region?.rpc ?? this.#options.nodeContext.rpc, id, request, signal);
  }

  async #raiseFloors(signal: AbortSignal): Promise<void> {
    const { store } = this.#options;
    const reports = await this.#fetchReports(signal);
    const target = computeFloorTarget(reports);
    if (target.kind === 'blocked') return this.#setBlockReason(this.#leaderPartitions, target.reason);
    const { floorMs, limitedBy } = target;
    const advancingPartitions = this.#leaderPartitions.filter(
      (partition) => floorMs > store.partitionFloor(partition),
    );
    const stuckPartitions = this.#leaderPartitions.filter(
      (partition) => !advancingPartitions.includes(partition),
    );
    for (const partition of stuckPartitions) {
      const slowClock = describeSlowClock(reports, store.partitionFloor(partition));
      this.#setBlockReason([partition], slowClock || `held back by ${limitedBy}`);
    }
    const newFloors: PartitionFloor[] = [];
    for (
      let start = 0;
      start < advancingPartitions.length && !signal.aborted;
      start += replicaLimits.floorPartitionsPerRequest
    ) {
      const batch = advancingPartitions.slice(start, start + replicaLimits.floorPartitionsPerRequest);
      const statesByReplica = await this.#fetchPartitionStates(batch, floorMs, signal);
      for (const partition of batch) {
        const replies = this.#replicasOf(partition).map((node) => ({
          node,
          state: toReplicaState(statesByReplica.get(node)?.get(partition)),
        }));
        const reason = describeForeignRecords(reports, partition) || describeDivergence(replies);
        this.#setBlockReason([partition], reason);
        if (reason !== '') continue;
        assertNewFloor(floorMs, reports, replies);
        newFloors.push({ partition, floorMs });
      }
    }
    if (newFloors.length > 0 && !signal.aborted) await this.#broadcastFloors(newFloors, signal);
  }

  async #fetchReports(signal: AbortSignal): Promise<MemberReply[]> {
    const { config } = this.#options.nodeContext;
    const timeoutMs = config.timing.requestTimeoutMs;
    const nodes = [...this.#memberIds, ...this.#remoteNodeIds];
    const replies = nodes.map(async (id): Promise<MemberReply> => {
      const noReply = { node: id, closedTimestampMs: undefined, silentMs: this.#silentMs(id) };
      const reply =
        id === config.id
          ? await this.handle({ kind: 'floor-report', timeoutMs })
          : await this.#call(id, { kind: 'floor-report', timeoutMs }, signal);
      if (reply.kind !== 'floor-report') return noReply;
      const { closedTimestampMs, oldestHint, foreignPartitions } = reply;
      return { node: id, closedTimestampMs, oldestHint, foreignPartitions };
    });
    return await Promise.all(replies);
  }

  /** Asks each replica for its Merkle hashes of these partitions, over the versions with timestamps up to `upToMs`. */
  async #fetchPartitionStates(
    partitions: readonly number[],
    upToMs: number,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<NodeId, PartitionStates>> {
    const { nodeContext, merkle } = this.#options;
    const { config } = nodeContext;
    const timeoutMs = config.timing.requestTimeoutMs;
    const replicasByPartition = new Map(
      partitions.map((partition) => [partition, this.#replicasOf(partition)]),
    );
    const replicaIds = new Set([...replicasByPartition.values()].flat());
    const states = new Map<NodeId, PartitionStates>();
    const fetches = [...replicaIds].map(async (replicaId) => {
      const sharedPartitions = partitions.filter((partition) =>
        replicasByPartition.get(partition)?.includes(replicaId),
      );
      const floors = listFloorsToShare(this.#options, sharedPartitions);
      const request = { kind: 'partition-sums', timeoutMs, upToMs, partitions: floors } as const;
      const reply: CallResult | AntiEntropyReply =
        replicaId === config.id ? await merkle.handle(request) : await this.#call(replicaId, request, signal);
      if (reply.kind !== 'partition-sums' || reply.states.length !== sharedPartitions.length) return;
      states.set(
        replicaId,
        new Map(reply.states.map((state, index) => [sharedPartitions[index] ?? -1, state])),
      );
    });
    await Promise.all(fetches);
    return states;
  }

  /**
   * Sends the new floors to every member. Replicas then purge their tombstones, and other nodes refuse hints older than the floor. A member
   * that misses the RPC learns the floors later.
   */
  async #broadcastFloors(floors: readonly PartitionFloor[], signal: AbortSignal): Promise<void> {
    const { config, rpc } = this.#options.nodeContext;
    const timeoutMs = config.timing.requestTimeoutMs;
    const peers = config.members.map((member) => member.id).filter((id) => id !== config.id);
    for (let start = 0; start < floors.length; start += limits.floorsPerMessage) {
      const batch = floors.slice(start, start + limits.floorsPerMessage);
      const request = { kind: 'raise-floors', timeoutMs, floors: batch } as const;
      await Promise.all([
        this.#adoptFloors(batch),
        ...peers.map((peer) => callUntilAborted(rpc, peer, request, signal)),
      ]);
    }
  }

  async #adoptFloors(floors: readonly PartitionFloor[]): Promise<{ readonly dropped: number }> {
    const { store, nodeContext } = this.#options;
    return await adoptFloors({ store, observer: nodeContext.observer }, floors);
  }

  async #buildReport(): Promise<FloorReport> {
    const { store, closedTimestamp } = this.#options;
    const closedTimestampMs = await closedTimestamp.advance();
    // Sync first, because a hint that was accepted before the closed timestamp advanced may not be in the store yet.
    await store.sync();
    const foreignPartitions = this.#foreignPartitions.filter(
      (partition) => store.partitionHash(partition).count > 0,
    );
    return {
      kind: 'floor-report',
      closedTimestampMs,
      oldestHint: await store.oldestHint(),
      foreignPartitions,
    };
  }

  #setBlockReason(partitions: readonly number[], reason: string): void {
    const { observer } = this.#options.nodeContext;
    for (const partition of partitions) this.#blockReasons.set(partition, reason);
    if (reason !== '' && partitions.length > 0) observer.count('floor.blocked', partitions.length);
  }
}

/** Checks G1 of docs/internals/clocks-and-rebuilds.md once more, since a floor that is too high cannot be taken back. */
function assertNewFloor(
  floorMs: number,
  reports: readonly MemberReply[],
  replies: readonly ReplicaReply[],
): void {
  for (const report of reports) {
    assert(report.closedTimestampMs !== undefined, 'a new floor needs a report from every member');
    assert(floorMs <= report.closedTimestampMs, 'a new floor must not be above any closed timestamp');
    assert(floorMs < (report.oldestHint?.wallMs ?? Infinity), 'a new floor must be below every hint');
  }
  for (const { state } of replies)
    assert(state?.isAuthoritative === true, 'a new floor needs every replica to be authoritative');
}

function toReplicaState(
  state: PartitionState | undefined,
): { readonly isAuthoritative: boolean; readonly hash: PartitionState['hash'] } | undefined {
  return state === undefined ? undefined : { isAuthoritative: state.authority === 'yes', hash: state.hash };
}
