/**
 * Checks whether this node can be stopped safely now, before an operator restarts, upgrades or drains it.
 *
 * Stopping is safe if clients would not be affected, which requires all of the following:
 * - Every other member is up, can reach the rest, and can write to its disk without delay. It is also authoritative for all its partitions.
 *   Connectivity is checked because restarted members may have connected to this node, but not yet to each other.
 * - Both quorums can still be met for every partition.
 * - No node has a hint older than the longest time that a write can be in flight. Hints count towards W, so a hint may be the only copy of
 *   a write. Newer hints are ignored, so that a steady write load cannot keep the check from passing.
 *
 * A node that has stepped down as limping may be stopped, since a restart may be the remedy, and no other node may. Its round trips say
 * nothing about its peers, so it judges them by their heartbeats. It does not wait for hints to be delivered: hints survive a restart on
 * disk, and their delivery to or from this node stays slow for as long as it limps.
 *
 * Two nodes that check at the same time may both pass, so restart nodes one at a time.
 *
 * The check uses only the RPCs of heartbeats, anti-entropy and tombstone GC, so it also works with members that run other releases.
 */

import type { NodeId } from '../../core/config.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { OldestHint, Store } from '../../storage/store.ts';
import { ownedPartitions } from '../../core/ring/owned-partitions.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { Readiness } from './readiness.ts';
import { computeReadiness } from './readiness.ts';

/** The latency above which a peer counts as slow. Clients would wait this long for every write whose quorum needs that peer. */
const slowSyncMs = 500;
/** How long a limping node waits to learn whom a peer reaches. */
const limpingWaitMs = 1_000;

export interface SafeToStopStatus {
  /** True if the node may be stopped now. */
  readonly isSafe: boolean;
  /** False if the quorums need this node even when all other nodes are up, so waiting will not help. */
  readonly isPossible: boolean;
  /** The reasons to wait, one sentence each; empty when the node may be stopped. */
  readonly waitingFor: readonly string[];
  /** Set if this node has stepped down as limping, and so should be restarted before any other. */
  readonly isLimping?: true;
}

export interface SafeToStopOptions {
  readonly nodeContext: NodeContext;
  readonly store: Store;
  /** True if a node can make records durable. */
  readonly isWritable: (node: NodeId) => boolean;
  /** Computes what readiness would be if only the nodes selected by `isUp` were up. */
  readonly readinessIfUp: (isUp: (node: NodeId) => boolean) => Readiness;
  /** The members that have stepped down as limping. */
  readonly limpingMembers: readonly NodeId[];
  /** The status that a peer last reported. */
  readonly statusOf: (node: NodeId) => NodeStatus | undefined;
}

export class SafeToStopCheck {
  readonly #nodeContext: NodeContext;
  readonly #store: Store;
  readonly #isWritable: SafeToStopOptions['isWritable'];
  readonly #readinessIfUp: SafeToStopOptions['readinessIfUp'];
  readonly #limpingMembers: readonly NodeId[];
  readonly #statusOf: SafeToStopOptions['statusOf'];

  constructor(options: SafeToStopOptions) {
    this.#nodeContext = options.nodeContext;
    this.#store = options.store;
    this.#isWritable = options.isWritable;
    this.#readinessIfUp = options.readinessIfUp;
    this.#limpingMembers = options.limpingMembers;
    this.#statusOf = options.statusOf;
  }

  /** Runs the check, querying every other member. Never rejects. */
  async run(): Promise<SafeToStopStatus> {
    const { config, placement, isUp } = this.#nodeContext;
    const stoppingMembers = this.#stoppingMembers();
    const isStaying = (node: NodeId): boolean => !stoppingMembers.has(node);
    const bestCase = computeReadiness({
      config,
      placement,
      isUp: isStaying,
      refusal: undefined,
      writeRefusal: undefined,
      isAuthoritative: () => true,
      isWritable: () => true,
    });
    if (!bestCase.ready) {
      const { n, r, w } = config.quorum;
      const operations = bestCase.read ? `writes (w = ${w} of ${n})` : `reads (r = ${r} of ${n})`;
      return { isSafe: false, isPossible: false, waitingFor: [`${operations} need every node`] };
    }
    const otherMembers = config.members.map(({ id }) => id).filter(isStaying);
    const isLimping = this.#limpingMembers.some((id) => stoppingMembers.has(id));
    const liveMembers = otherMembers.filter(isUp);
    const checkPeer = async (id: NodeId): Promise<readonly string[]> => {
      if (!isUp(id)) return [`${id} is down`];
      if (this.#limpingMembers.includes(id)) return [`${id} is limping`];
      return await (isLimping
        ? this.#findReportedProblems(id, liveMembers)
        : this.#findPeerProblems(id, liveMembers));
    };
    const problems = await Promise.all([
      ...(isLimping ? [] : this.#findOwnHints(stoppingMembers)),
      ...otherMembers.map(checkPeer),
    ]);
    const waitingFor = problems.flat();
    const readinessAfterStop = this.#readinessIfUp((node) => isStaying(node) && isUp(node));
    if (waitingFor.length === 0 && !readinessAfterStop.ready)
      waitingFor.push(`the cluster would not be ready without this node: ${readinessAfterStop.message}`);
    return { isSafe: waitingFor.length === 0, isPossible: true, waitingFor, ...(isLimping && { isLimping }) };
  }

  /** The members that would stop together: this member, and any other workers that run as part of the same node. */
  #stoppingMembers(): ReadonlySet<NodeId> {
    const { id, members } = this.#nodeContext.config;
    const localNodeName = members.find((member) => member.id === id)?.node;
    return new Set([
      id,
      ...members
        .filter(({ node }) => node !== undefined && node === localNodeName)
        .map((member) => member.id),
    ]);
  }

  #findOwnHints(stoppingMembers: ReadonlySet<NodeId>): readonly Promise<readonly string[]>[] {
    const { config, isUp } = this.#nodeContext;
    return [
      this.#store.oldestHint().then((oldest) => this.#describeOldHints(config.id, oldest)),
      ...[...stoppingMembers]
        .filter((id) => id !== config.id && isUp(id))
        .map((id) => this.#findWorkerHints(id)),
    ];
  }

  /** Checks a peer of a limping node, without holding a late reply against the peer. */
  async #findReportedProblems(peer: NodeId, otherMembers: readonly NodeId[]): Promise<readonly string[]> {
    const request = { kind: 'record', step: 'ask', timeoutMs: limpingWaitMs } as const;
    const reply = await this.#nodeContext.rpc.callOne(peer, request, limpingWaitMs);
    const status = this.#statusOf(peer);
    if (status === undefined) return [`${peer} is not responding`];
    if (!status.isWritable) return [`${peer} cannot write to its disk`];
    if (status.hasSlowDisk === true) return [`the disk of ${peer} is slow`];
    if (!status.isAuthoritative || status.partitionsToFetch > 0) return [`${peer} is still syncing`];
    const unreachable = reply.kind === 'record' ? listUnheard(peer, reply.hears, otherMembers) : [];
    return unreachable.length === 0 ? [] : [`${peer} cannot reach ${unreachable.join(', ')}`];
  }

  /** Checks another worker of this node. If it does not reply, it can't deliver its hints either, and a restart may be the remedy. */
  async #findWorkerHints(worker: NodeId): Promise<readonly string[]> {
    const { rpc, config } = this.#nodeContext;
    const timeoutMs = config.timing.requestTimeoutMs;
    const reply = await rpc.callOne(worker, { kind: 'floor-report', timeoutMs }, timeoutMs);
    return reply.kind === 'floor-report' ? this.#describeOldHints(worker, reply.oldestHint) : [];
  }

  async #findPeerProblems(peer: NodeId, otherMembers: readonly NodeId[]): Promise<readonly string[]> {
    const { rpc, clock, config, placement } = this.#nodeContext;
    const timeoutMs = config.timing.requestTimeoutMs;
    const { isWritable, hasSlowDisk } = await this.#fetchDiskState(peer);
    if (!isWritable) return [`${peer} cannot write to its disk`];
    if (hasSlowDisk === true) return [`the disk of ${peer} is slow`];
    const recordReply = await rpc.callOne(peer, { kind: 'record', step: 'ask', timeoutMs }, timeoutMs);
    if (recordReply.kind !== 'record') return [`${peer} is not responding`];
    const unreachable = listUnheard(peer, recordReply.hears, otherMembers);
    if (unreachable.length > 0) return [`${peer} cannot reach ${unreachable.join(', ')}`];
    const sentAtMs = clock.monotonicNow();
    const pendingReport = rpc
      .callOne(peer, { kind: 'floor-report', timeoutMs }, timeoutMs)
      .then((reply) => ({ reply, elapsedMs: clock.monotonicNow() - sentAtMs }));
    const peerPartitions = ownedPartitions(placement, peer).map(({ partition }) => ({
      partition,
      floorMs: 0,
    }));
    let syncingCount = 0;
    for (let start = 0; start < peerPartitions.length; start += replicaLimits.merklePartitionsPerRequest) {
      const partitions = peerPartitions.slice(start, start + replicaLimits.merklePartitionsPerRequest);
      const request = { kind: 'partition-sums', timeoutMs, upToMs: undefined, partitions } as const;
      const reply = await rpc.callOne(peer, request, timeoutMs);
      if (reply.kind !== 'partition-sums') return [`${peer} is not responding`];
      syncingCount += reply.states.filter(({ authority }) => authority !== 'yes').length;
    }
    const { reply, elapsedMs } = await pendingReport;
    // A peer runs an fsync before it replies to `floor-report`. So the latency reveals a slow disk even if the peer has not noticed it yet.
    // A paused process or a slow network looks the same, so no cause is named.
    if (elapsedMs > slowSyncMs) return [`${peer} is responding slowly`];
    if (reply.kind !== 'floor-report') return [`${peer} is not responding`];
    const hintProblems = this.#describeOldHints(peer, reply.oldestHint);
    return syncingCount === 0
      ? hintProblems
      : [`${peer} is still syncing ${syncingCount} of its partitions`, ...hintProblems];
  }

  /** Queries the peer's current disk state, since the disk may have become full or slow after the last heartbeat. */
  async #fetchDiskState(peer: NodeId): Promise<Pick<NodeStatus, 'isWritable' | 'hasSlowDisk'>> {
    const { rpc, config } = this.#nodeContext;
    const ping = { kind: 'ping', logEntries: this.#store.status().logEntries } as const;
    const reply = await rpc.callOne(peer, ping, config.timing.requestTimeoutMs);
    const status = reply.kind === 'pong' ? reply.status : undefined;
    return status ?? { isWritable: this.#isWritable(peer) };
  }

  #describeOldHints(nodeId: NodeId, oldest: OldestHint | undefined): readonly string[] {
    const { clock, config } = this.#nodeContext;
    const inFlightMsMax = 2 * config.timing.requestTimeoutMs + config.timing.clockSkewMsMax;
    if (oldest === undefined || oldest.wallMs > clock.wallNow() - inFlightMsMax) return [];
    return [`${nodeId} has undelivered hints for ${oldest.target}`];
  }
}

function listUnheard(peer: NodeId, heard: readonly NodeId[], members: readonly NodeId[]): readonly NodeId[] {
  return members.filter((other) => other !== peer && !heard.includes(other));
}
