/**
 * The plan of a simulation run: its cluster, quorum, workload, and enabled kinds of faults. A plan is generated from a seed
 * (`draw-plan.ts`) or loaded from a scenario file.
 */

import type { Durability, NodeConfig, QuorumSettings, Timing } from '../../core/config.ts';
import type { PartitionerName } from '../../core/ring/partitioner.ts';
import type { DiskLatency } from '../disk/disk-latency.ts';
import type { LinkConditions } from '../network/link-conditions.ts';
import type { FaultKinds } from './fault-kinds.ts';

export interface Workload {
  readonly clients: number;
  readonly operationsPerClient: number;
  readonly keys: number;
  /** The skew of key popularity: key i is chosen with a probability proportional to 1 / i^exponent. */
  readonly zipfExponent: number;
  readonly putPerMillion: number;
  readonly deletePerMillion: number;
  readonly valueBytesMin: number;
  readonly valueBytesMax: number;
  /** The share of puts that have a TTL, which is at most `expiryMsMax`. */
  readonly expiryPerMillion: number;
  readonly expiryMsMax: number;
  /** The share of writes that carry a causal context, which is the newest version of the key that the writing client has seen. */
  readonly contextPerMillion: number;
  /** Maximum number of operations that a client runs without pausing. */
  readonly burstMax: number;
  readonly pauseMicrosMax: number;
  /** The share of client iterations that pipeline several requests for different keys to one node. */
  readonly pipelinePerMillion: number;
}

export interface SwarmPlan {
  /** The name of the scenario in `scenario-list.ts`. */
  readonly scenario: string;
  /** The number of members. Each worker is a member. */
  readonly nodes: number;
  /** The number of consecutive members that are the workers of one machine. They share its clock, its power supply and its disk's fate. */
  readonly workers: number;
  /** The number of zones, over which the nodes are spread round-robin; 1 if zones are not used. With workers, each machine is a zone. */
  readonly zones: number;
  readonly partitions: number;
  /** `murmur3` if absent. */
  readonly partitioner?: PartitionerName | undefined;
  readonly quorum: QuorumSettings;
  readonly quorumMode: NodeConfig['quorumMode'];
  readonly durability: Durability;
  readonly timing: Timing;
  /** Whether hinted handoff is enabled. If not, anti-entropy alone must repair the replicas that missed writes. */
  readonly hintedHandoff: boolean;
  /** The limit on a node's hints for one replica; the store's own limit if absent. */
  readonly hintBytesMax?: number | undefined;
  /** Whether the Redis commands of the mixed workload often have to wait for memory (`memory-pressure.ts`). */
  readonly isMemoryScarce?: boolean | undefined;
  /** Whether about half of the keys of the pipeline scenarios have a prefix in `redisUnordered`. */
  readonly hasUnorderedKeys?: boolean | undefined;
  readonly workload: Workload;
  /** The number of keys for the mixed workload (`mixed-load.ts`), which runs alongside the scenario's own workload: 0, or at least 2. */
  readonly mixedKeys: number;
  /** The number of bursts of marker transactions (`marker-workload.ts`) that accompany the mixed workload. */
  readonly transactionBursts: number;
  readonly conditions: LinkConditions;
  readonly disk: DiskLatency;
  readonly clockOffsetMsMax: number;
  readonly clockDriftPerMillionMax: number;
  readonly faults: FaultKinds;
  /**
   * The time at which the upgrade completes. Until then, each node may start with either the current release or an earlier one. Absent if
   * all nodes always run the current release.
   */
  readonly upgradedAtMicros?: number | undefined;
  /**
   * The number of unreliable machines, whose disks may lose durable data. They come first in the cluster's node list. If W or more are unreliable, no
   * guarantee holds.
   */
  readonly frailNodes: number;
  /** The average interval between two faults of the same kind. */
  readonly faultPauseMicros: number;
  readonly restartMicrosMax: number;
  /** Maximum size of a log segment. It is kept small, so that rotation, compaction and checkpoints happen in every run. */
  readonly segmentBytesMax: number;
  readonly checkpointAfterBytes: number;
  /** The log is compacted once it has this many dead bytes. */
  readonly compactionDeadBytesMin: number;
  /** Size of the log tail that is cached in memory: 0, or so small that it is overwritten constantly. */
  readonly logTailBytes: number;
}

/**
 * The maximum number of unreliable nodes that a cluster tolerates without losing any guarantee. There must
 * be fewer than W of them, they must be a minority of the N replicas, and at least R replicas must be reliable.
 */
export function unreliableNodesMax({ n, r, w }: QuorumSettings): number {
  return Math.max(0, Math.min(w - 1, n - r, Math.floor((n - 1) / 2)));
}

/**
 * Whether the plan's faults can destroy durable data on unreliable nodes. Read errors count, because a segment that is unreadable at startup is
 * lost.
 */
export function canLoseDurableData(plan: SwarmPlan): boolean {
  const { bitRot, oldDisks, emptyDisks, lyingSyncs, readErrors } = plan.faults;
  return plan.frailNodes > 0 && (bitRot || oldDisks || emptyDisks || lyingSyncs || readErrors);
}

/** Whether a power loss may destroy acknowledged writes, which the durability modes `interval` and `never` allow. */
export function canPowerLossDropWrites(plan: SwarmPlan): boolean {
  const { powerLosses, powerLossesOfAll, armedCrashes } = plan.faults;
  return plan.durability.mode !== 'always' && (powerLosses || powerLossesOfAll || armedCrashes);
}

/** Whether hints may count towards R and W. If so, a read may miss an acknowledged write until the hints are delivered. */
export function isSloppy({ quorumMode, nodes, workers, quorum }: SwarmPlan): boolean {
  return quorumMode === 'sloppy' && nodes / workers > quorum.n;
}

/** Whether every key must be a linearizable register: the quorums are strict, and any two of them intersect. */
export function hasLinearizableKeys({ quorumMode, quorum }: SwarmPlan): boolean {
  return quorumMode === 'strict' && 2 * Math.min(quorum.r, quorum.w) > quorum.n;
}

/** The members of a list, in node order, whose disks may lose durable data. */
export function selectUnreliableNodes<Node>(
  nodes: readonly Node[],
  { frailNodes, workers }: SwarmPlan,
): readonly Node[] {
  return nodes.slice(0, frailNodes * workers);
}

/** Makes each member a machine of its own, for scenarios that add and remove members one at a time. */
export function withoutWorkers(plan: SwarmPlan): SwarmPlan {
  return { ...plan, workers: 1 };
}

/** Adjusts a plan so that R is at least a majority and disks never lose acknowledged data. The quorum mode is unchanged. */
export function withMajorityReads(plan: SwarmPlan): SwarmPlan {
  const { n } = plan.quorum;
  const majority = Math.ceil((n + 1) / 2);
  const r = Math.max(plan.quorum.r, majority);
  const quorum = { n, r, w: Math.max(plan.quorum.w, n - r + 1) };
  const faults = { ...plan.faults, bitRot: false, oldDisks: false, emptyDisks: false, lyingSyncs: false };
  return { ...plan, quorum, durability: { mode: 'always' }, frailNodes: 0, faults };
}
