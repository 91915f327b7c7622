/**
 * The settings of a node, with their defaults and the reason for each.
 *
 * These are validated values; `config/nodes-file.ts` reads and checks `nodes.json`.
 */

import type { CacheLimit } from './caches/cache-limits.ts';
import { limits } from './limits.ts';
import type { PageLimits } from './pages/page-cut.ts';
import type { SiblingPrefix } from './siblings/sibling-keys.ts';

/** A node's name, e.g. `n1`: letters, digits, `_` and `-`, at most 64. */
export type NodeId = string & { readonly __brand: 'NodeId' };

/** Node ids name files and travel in records, so they have only characters that are safe in both. */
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
  /** For a worker: the node of the nodes file to which it belongs. All workers of a node join and leave together. */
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
  /** Replicas of each key. */
  readonly n: number;
  /** Replicas that must reply to a read. */
  readonly r: number;
  /** Replicas that must have stored a write durably. */
  readonly w: number;
}

export interface Timing {
  /** Timeout of a client's request. After it, the reply is "unknown" or "unavailable". */
  readonly requestTimeoutMs: number;
  /** Delay of a hedged read: if the first replicas have not replied by then, the coordinator asks another replica. */
  readonly hedgeAfterMs: number;
  /** How far a version's timestamp may be ahead of the wall clock before the version is refused. */
  readonly clockSkewMsMax: number;
  /** Interval of heartbeats to each peer. */
  readonly heartbeatMs: number;
  /** A peer that has been silent for this long counts as down when requests are routed. */
  readonly peerDownAfterMs: number;
  /** Minimum and maximum backoff between attempts to deliver hints to a replica. */
  readonly hintRetryMsMin: number;
  readonly hintRetryMsMax: number;
  /** Minimum pause between two anti-entropy sessions with the same peer. */
  readonly antiEntropyMs: number;
  /** How often the leader of a partition tries to raise its tombstone floor: the timestamp up to which tombstones may be purged. */
  readonly floorMs: number;
  /** How far the tombstone floor stays behind the wall clock. A write or hint that arrives with an older timestamp may be refused. */
  readonly floorLagMs: number;
  /** How long a removed member may come back and hand over records that no other node has. Tombstones are kept meanwhile. */
  readonly awaitRemovedMs: number;
}

/**
 * Settings that all nodes share. They come from the nodes files until they are changed at run time, by consensus
 * (`ring/cluster-record.ts`). The settings currently in force are in the `config` of the current epoch (`replica/tenure.ts`).
 */
export interface SharedSettings {
  /** Prefixes of the keys whose concurrent versions are all kept. */
  readonly siblings?: readonly SiblingPrefix[];
  /**
   * Names of the key groups, whose keys are updated atomically together (`groups/named-groups.ts`). A group in a
   * nodes file takes effect once the cluster record names it (`replica/groups/group-intake.ts`).
   */
  readonly groups?: readonly string[];
  /** Groups into which all existing keys have been migrated. */
  readonly wholeGroups?: readonly string[];
}

export interface NodeConfig extends SharedSettings {
  readonly id: NodeId;
  /** Nodes refuse connections from a cluster with another name. */
  readonly clusterName: string;
  readonly members: readonly Member[];
  /** Number of partitions, a power of two, fixed when the cluster is created. */
  readonly partitions: number;
  /**
   * The compatibility level at which a new cluster starts (`ring/cluster-level.ts`), equal on all nodes. Level 1 behaves like a
   * release from before levels existed. If absent, a new cluster starts at level 1 and upgrades at once.
   */
  readonly foundingLevel?: number | undefined;
  /** When the compatibility level rises. `manual`: on an operator's command. `automatic`: as soon as all members support a later level. */
  readonly upgrade?: 'automatic' | 'manual';
  readonly quorum: QuorumSettings;
  /** Whether a write counts toward W when a fallback node stores it for an unreachable replica (`sloppy`, the default). */
  readonly quorumMode: 'sloppy' | 'strict';
  readonly valueBytesMax: number;
  readonly timing: Timing;
  /** Whether replicas compare their data and fetch missing records; true by default. */
  readonly antiEntropy?: boolean;
  /** Whether nodes keep hints for unreachable replicas; true by default. Without hints, anti-entropy repairs those replicas. */
  readonly hintedHandoff?: boolean;
  /** Page sizes of large collections; `pageLimits` if absent. */
  readonly pageLimits?: PageLimits;
  /** The caches in the nodes file. They apply until a command sets other caches (replica/caches/cache-trimmer.ts). */
  readonly caches?: readonly CacheLimit[];
  /** Interval at which a node reads its whole store to verify it; `defaultScrubMs` if absent, 0 for never. */
  readonly scrubMs?: number;
}

export const defaultTiming: Timing = {
  // Long enough for a disk hiccup, short enough for a caller that retries.
  requestTimeoutMs: 2_000,
  // Well above a healthy round trip (under 5 ms), well below what a user notices.
  hedgeAfterMs: 50,
  // NTP keeps machines within tens of milliseconds; 500 ms tolerates a bad day.
  clockSkewMsMax: 500,
  heartbeatMs: 500,
  // Three missed heartbeats, since one lost packet or a garbage collection pause does not mean that a node is dead.
  peerDownAfterMs: 1_600,
  hintRetryMsMin: 200,
  hintRetryMsMax: 10_000,
  // Differences younger than this are writes still in flight, so more frequent sessions would not repair anything sooner.
  antiEntropyMs: 1_000,
  // Collecting tombstones frees memory and disk, which is not urgent, and each comparison reads all stored versions.
  floorMs: 60_000,
  // Twice the longest request (a write, then its hint) and half a minute for clocks and queues.
  floorLagMs: 150_000,
  // Time to repair a network or a machine.
  awaitRemovedMs: 86_400_000,
};

/** Weekly. Disks rot slowly, so two copies of a record rarely rot in the same week. */
export const defaultScrubMs = 7 * 86_400_000;
export const defaultQuorum: QuorumSettings = { n: 3, r: 2, w: 2 };
export const defaultVnodes = 64;
export const defaultClusterName = 'mini-dynamo';

/** The number of partitions: the next power of two that gives each founding node at least `vnodes` partitions. */
export function partitionsFor(nodes: number, vnodes: number): number {
  let partitions = 1;
  while (partitions < nodes * vnodes && partitions < limits.partitionsMax) partitions *= 2;
  return partitions;
}

/** Whether a node is in the membership table. */
export function isMember(config: NodeConfig, id: string): id is NodeId {
  return config.members.some((member) => member.id === id);
}
