/**
 * The settings of a node, with their defaults and the reason for each.
 *
 * These are validated values; `config/nodes-file.ts` reads and checks `nodes.json`.
 */

import type { CacheLimit } from './caches/cache-limits.ts';
import { limits } from './limits.ts';
import type { PageLimits } from './btree/page-split.ts';
import type { SiblingPrefix } from './siblings/sibling-keys.ts';
import type { PartitionerName } from './ring/partitioner.ts';

/** A node's name, e.g. `n1`: letters, digits, `_` and `-`, at most 64. */
export type NodeId = string & { readonly __brand: 'NodeId' };

/** Whether a string is a valid node id. Ids appear in file names and in records, so only characters that are safe in both are allowed. */
export function isNodeId(text: string): text is NodeId {
  return /^[A-Za-z0-9_-]{1,64}$/.test(text);
}

/** One row of the membership table. */
export interface Member {
  readonly id: NodeId;
  /** Share of the partitions relative to the other members; default 1. */
  readonly weight: number;
  /** Failure domain: the replicas of a partition are in distinct zones, if there are enough zones. */
  readonly zone: string;
  /** If this member is a worker of a multi-worker node, that node's id. All workers of a node join and leave together. */
  readonly node?: NodeId;
}

export type Durability =
  /** Acknowledge after the fsync. */
  | { readonly mode: 'always' }
  /** Acknowledge after the write, and fsync within this interval. A power loss may lose the writes of one interval. */
  | { readonly mode: 'interval'; readonly intervalMs: number }
  /** Never fsync; the operating system decides when to flush. */
  | { readonly mode: 'never' };

export interface QuorumSettings {
  /** Number of replicas of each key. */
  readonly n: number;
  /** Replicas that must reply to a read. */
  readonly r: number;
  /** Replicas that must have stored a write durably. */
  readonly w: number;
}

export interface Timing {
  /** Timeout for a client request. When it expires, the client gets an "unknown" or "unavailable" reply. */
  readonly requestTimeoutMs: number;
  /** Delay of a hedged read: if the first replicas have not replied by then, the coordinator asks another replica. */
  readonly hedgeAfterMs: number;
  /** How far a version's timestamp may be ahead of the wall clock before the version is refused. */
  readonly clockSkewMsMax: number;
  /** Interval between heartbeats to each peer. */
  readonly heartbeatMs: number;
  /** A peer that has been silent for this long counts as down when requests are routed. */
  readonly peerDownAfterMs: number;
  /** Minimum and maximum backoff between attempts to deliver hints to a replica. */
  readonly hintRetryMsMin: number;
  readonly hintRetryMsMax: number;
  /** Minimum pause between two anti-entropy sessions with the same peer. */
  readonly antiEntropyMs: number;
  /** How often the leader of a partition tries to raise its tombstone floor. */
  readonly floorMs: number;
  /** How far the tombstone floor stays behind the wall clock. A write or hint that is older than this when it arrives may be refused. */
  readonly floorLagMs: number;
  /** Grace period in which a removed member may return and hand off records that no other node has. Tombstones are kept until it ends. */
  readonly awaitRemovedMs: number;
}

/**
 * Settings that all nodes share. They are read from the nodes file until they are changed at run time, by consensus
 * (`cluster/cluster-record.ts`). The settings in force are in the `config` of the current membership epoch (`node/epoch-state.ts`).
 */
export interface SharedSettings {
  /** Key prefixes under which concurrent versions are kept as siblings. */
  readonly siblings?: readonly SiblingPrefix[];
  /**
   * Names of the key groups. The keys of a group can be updated together atomically (`groups/named-groups.ts`). A group listed in a nodes
   * file takes effect once it has been added to the cluster record (`node/groups/group-migration.ts`).
   */
  readonly groups?: readonly string[];
  /** Key groups whose migration is complete: all their pre-existing keys have been moved into the group. */
  readonly wholeGroups?: readonly string[];
}

export interface NodeConfig extends SharedSettings {
  readonly id: NodeId;
  /** Nodes refuse connections from a cluster with another name. */
  readonly clusterName: string;
  readonly members: readonly Member[];
  /** Number of partitions, a power of two, fixed when the cluster is created. */
  readonly partitions: number;
  /** `murmur3` by default. Fixed when the cluster is created. */
  readonly partitioner?: PartitionerName | undefined;
  /**
   * Only for the simulator: the compatibility level at which a new cluster starts as if it had been founded (`cluster/cluster-level.ts`). It
   * must be the same on all nodes. With `firstLevel`, the disks look like those of an old cluster, which has neither an id nor key groups.
   */
  readonly foundingLevel?: number | undefined;
  /**
   * When the compatibility level is raised: on an operator's command (`manual`), or as soon as all members support a higher level
   * (`automatic`).
   */
  readonly upgrade?: 'automatic' | 'manual';
  readonly quorum: QuorumSettings;
  /**
   * With `strict` (the default), only replicas count towards R and W, and a write first asks them for its key's timestamp. With `sloppy`,
   * a write takes one round trip, and a fallback node that stores it for an unreachable replica counts towards W.
   */
  readonly quorumMode: 'sloppy' | 'strict';
  readonly valueBytesMax: number;
  readonly timing: Timing;
  /** Whether replicas compare their data and fetch missing records; true by default. */
  readonly antiEntropy?: boolean;
  /** Whether nodes keep hints for unreachable replicas; true by default. Without hints, anti-entropy repairs those replicas. */
  readonly hintedHandoff?: boolean;
  /** Size limits for the pages into which large collections are split. Defaults to the `pageLimits` constant. */
  readonly pageLimits?: PageLimits;
  /** The cache size limits from the nodes file. They apply until they are changed at run time (node/caches/cache-trimmer.ts). */
  readonly caches?: readonly CacheLimit[];
  /** Interval between scrubs, in which a node reads and verifies its whole store. Defaults to `defaultScrubMs`; 0 disables scrubbing. */
  readonly scrubMs?: number;
  /** How far back `restore --as-of` may reach. Defaults to `defaultHistoryMs`; 0 keeps no history. */
  readonly historyMs?: number;
}

export const defaultTiming: Timing = {
  // Long enough to ride out a brief disk stall, and short enough for the caller to retry.
  requestTimeoutMs: 2_000,
  // Well above a healthy round trip (under 5 ms), well below what a user notices.
  hedgeAfterMs: 50,
  // NTP normally keeps clocks within tens of milliseconds, so 500 ms leaves a wide margin.
  clockSkewMsMax: 500,
  heartbeatMs: 500,
  // Three missed heartbeats, since one lost packet or a garbage collection pause does not mean that a node is dead.
  peerDownAfterMs: 1_600,
  hintRetryMsMin: 200,
  hintRetryMsMax: 10_000,
  // A difference between replicas that is less than a second old is just a write in flight, so more frequent sessions would not speed up
  // repair.
  antiEntropyMs: 1_000,
  // Purging tombstones is not urgent, and each attempt reads all stored versions in order to compare the replicas.
  floorMs: 60_000,
  // Twice the maximum request duration (once for a write, once for its hint), plus 30 s for clock skew and queueing.
  floorLagMs: 150_000,
  // One day, which is enough to repair a network or a machine.
  awaitRemovedMs: 86_400_000,
};

/** One week. Bit rot is rare, so two copies of a record are unlikely to be corrupted in the same week. */
export const defaultScrubMs = 7 * 86_400_000;
export const defaultQuorum: QuorumSettings = { n: 3, r: 2, w: 2 };
export const defaultVnodes = 64;
export const defaultClusterName = 'mini-dynamo';

/** The number of partitions: the smallest power of two that gives each initial node at least `vnodes` partitions. */
export function choosePartitionCount(nodeCount: number, vnodes: number): number {
  let partitions = 1;
  while (partitions < nodeCount * vnodes && partitions < limits.partitionsMax) partitions *= 2;
  return partitions;
}

/** Whether a node is in the membership table. */
export function isMember(config: NodeConfig, id: string): id is NodeId {
  return config.members.some((member) => member.id === id);
}

/** One day, so that a mistake of the evening can be undone the next morning. */
export const defaultHistoryMs = 24 * 3_600_000;
