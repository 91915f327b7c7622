/** The report that the simulator's worker sends to the page after each step. It is plain data, so that `postMessage` can copy it. */

/** The purpose of a message between two nodes, in the detail that the page shows. */
export type Purpose =
  /** A write sent to a replica. */
  | 'write'
  /** A write sent to a fallback node, which keeps it as a hint for an unreachable replica. */
  | 'hint'
  /** A hint that is handed over to its replica (hinted handoff). */
  | 'handoff'
  /** A newer version for a node that had answered a read with an older one (read repair). */
  | 'repair'
  /** A read asks for a key. */
  | 'read'
  /** A record that a node fetches because anti-entropy found it missing there. */
  | 'fetch'
  /** A Paxos prepare, or a fast-path accept: asks a replica to vote for an atomic update. */
  | 'claim'
  /** A replica's vote for an atomic update, or its rejection because it has promised another ballot. */
  | 'vote'
  | 'veto'
  | 'answer';

export interface Flight {
  readonly from: string;
  readonly to: string;
  readonly purpose: Purpose;
  /** Whether the network lost it. */
  readonly isLost: boolean;
}

/** One frame of the animation: messages that are in flight together. Scenes are listed in causal order. */
export interface Scene {
  /** Virtual time since the start of the run. */
  readonly micros: number;
  readonly sentence: string;
  readonly flights: readonly Flight[];
  /** Copies that nodes have made durable; a value is undefined for a tombstone. */
  readonly stored: readonly {
    readonly node: string;
    readonly key: string;
    readonly value: string | undefined;
  }[];
}

/** A node's copy of a key. */
export interface Copy {
  readonly key: string;
  /** Undefined for a tombstone. */
  readonly value: string | undefined;
  /** Whether no node has a later version. */
  readonly isNewest: boolean;
}

export interface NodeView {
  readonly id: string;
  readonly state: 'up' | 'paused' | 'down';
  /** Its copies when it was last up. */
  readonly copies: readonly Copy[];
  /** The number of hints that it keeps for each other node. */
  readonly hints: readonly { readonly target: string; readonly count: number }[];
}

/** The nodes of a region, which the page shows as a ring. */
export interface RingView {
  /** Empty if there is a single region. */
  readonly region: string;
  readonly nodes: readonly string[];
  /** The first owner of each partition, in the order of the ring. */
  readonly firstOwners: readonly string[];
}

export interface RunReport {
  /** The output lines of the step. */
  readonly answer: readonly string[];
  /** The error message, if the step could not be executed. */
  readonly problem: string | undefined;
  readonly scenes: readonly Scene[];
  readonly nodes: readonly NodeView[];
  /** Pairs of nodes that can't reach each other. */
  readonly cuts: readonly (readonly [string, string])[];
  readonly rings: readonly RingView[];
  /** The latency to the other region, and the replication lag of the keys that the run has used. */
  readonly far: { readonly distanceMs: number; readonly behindMs: number } | undefined;
  /** The most recently used key, and its partition. */
  readonly key: string | undefined;
  readonly partition: number | undefined;
  readonly micros: number;
  /** Equal for all runs with the same seed and steps. */
  readonly traceHash: string;
}
