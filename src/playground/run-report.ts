/** The report that the simulator's worker sends to the page after each step. It is plain data, so that `postMessage` can copy it. */

/** The purpose of a message between two nodes, as the page shows it. */
export type MessagePurpose =
  /** A write sent to a replica. */
  | 'write'
  /** A write sent to a fallback node, which keeps it as a hint for an unreachable replica. */
  | 'hint'
  /** A hint delivered to its target replica (hinted handoff). */
  | 'handoff'
  /** A newer version, sent to a replica that answered a read with stale data (read repair). */
  | 'repair'
  /** A read request sent to a replica. */
  | 'read'
  /** A missing record that a node fetches during anti-entropy. */
  | 'fetch'
  /** A Paxos prepare, or a fast-path accept: asks a replica to vote for an atomic update. */
  | 'claim'
  /** A replica's vote for an atomic update. `veto` is a rejection by a replica that has promised another ballot. */
  | 'vote'
  | 'veto'
  | 'answer';

export interface AnimatedMessage {
  readonly from: string;
  readonly to: string;
  readonly purpose: MessagePurpose;
  /** Whether the network dropped the message. */
  readonly isLost: boolean;
}

/** One scene of the animation: messages that are in flight together. Scenes are listed in causal order. */
export interface Scene {
  /** Virtual time since the start of the run. */
  readonly micros: number;
  readonly caption: string;
  readonly messages: readonly AnimatedMessage[];
  /** The writes that became durable in this scene. `value` is undefined for a tombstone. */
  readonly stored: readonly {
    readonly node: string;
    readonly key: string;
    readonly value: string | undefined;
  }[];
}

/** A node's copy of a key. */
export interface KeyCopy {
  readonly key: string;
  /** Undefined for a tombstone. */
  readonly value: string | undefined;
  /** True if no node has a later version. */
  readonly isNewest: boolean;
}

export interface NodeView {
  readonly id: string;
  readonly state: 'up' | 'paused' | 'down';
  /** The node's copies of keys. For a node that is down, the copies that it had when it was last up. */
  readonly copies: readonly KeyCopy[];
  /** The number of hints that this node stores for each target node. */
  readonly hints: readonly { readonly target: string; readonly count: number }[];
}

/** The nodes of a region, which the page shows as a ring. */
export interface RingView {
  /** The region's name; empty if there is only one region. */
  readonly region: string;
  readonly nodes: readonly string[];
  /** The primary replica of each partition, in ring order. */
  readonly primaries: readonly string[];
}

export interface RunReport {
  /** The output lines of the step. */
  readonly output: readonly string[];
  /** The error message, if the step could not be executed. */
  readonly error: string | undefined;
  readonly scenes: readonly Scene[];
  readonly nodes: readonly NodeView[];
  /** Pairs of nodes that can't reach each other. */
  readonly brokenLinks: readonly (readonly [string, string])[];
  readonly rings: readonly RingView[];
  /** The latency to the other region, and the replication lag of the keys that the run has used. */
  readonly remoteRegion: { readonly latencyMs: number; readonly lagMs: number } | undefined;
  /** The most recently used key, and its partition. */
  readonly key: string | undefined;
  readonly partition: number | undefined;
  readonly micros: number;
  /** The hash of the simulator's trace. It is the same for all runs with the same seed and steps. */
  readonly traceHash: string;
}
