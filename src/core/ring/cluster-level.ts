/**
 * The compatibility level of a cluster: which messages its nodes may send, and which formats they may store.
 *
 * During a rolling upgrade, nodes run different releases side by side. So a new message or storage format must not be used until every
 * member can read it. The level is stored in the cluster record. A node uses exactly one version of that
 * record in each epoch, so all members enable the features of a new level in the same epoch.
 *
 *   if (placement.level >= featureLevels.removedMembers) …
 *
 * Level 1 stands for the releases that predate compatibility levels.
 */

export const firstLevel = 1;

/** The latest level that this release supports. */
export const latestLevel = 6;

/** The minimum compatibility level for each feature that earlier releases do not support. */
export const featureLevels = {
  /** The cluster record lists removed members that may still return. */
  removedMembers: 2,
  /** Large collections are stored as B+trees, whose pages are kept separately from the key's record. */
  trees: 2,
  /** A group of keys can be stored in one data record. */
  groups: 2,
  /** The cluster record has settings that all nodes share. */
  sharedSettings: 2,
  /** Every release ignores unknown fields of the node state, so the confirmed timestamp can be saved there. */
  optionalNodeState: 2,
  /** Multi-key transactions, with write intents and transaction records. */
  transactions: 3,
  /** The cluster record lists other regions. */
  regions: 3,
  /**
   * The fast path: a Paxos accept without a prepare. A replica accepts such an update only if it holds the version from which the update
   * was computed.
   */
  fastPath: 4,
  /** Data records have tagged optional fields, such as the time at which the value was written. */
  recordFields: 5,
  /** Checkpoints use format 3, which stores the expiry and the top-level prefix of each key. */
  wideCheckpoints: 5,
  /** Replicas filter key listings by prefix, and can list the top-level prefixes of their keys. */
  keyFilters: 5,
  /** Hints of plain writes are replayed to a quorum. Paxos promises carry the cache eviction cutoff. */
  lateWrites: 5,
  /** The cluster record has a random id, which nodes compare first when they connect. */
  clusterIds: 5,
  /** Heartbeats carry the latest timestamp that was validated against a majority of the clocks, as long as it lies in the future. */
  confirmedTimestamps: 5,
  /** Heartbeats carry the id of the node that is reported to Redis Sentinel clients as the master. */
  masterGossip: 5,
  /** A single read request can fetch full records for some keys and only fingerprints for other keys. */
  mixedReads: 5,
  /** Probes carry gossip about other nodes, so a node need not probe all its peers at each heartbeat. */
  gossip: 5,
  /** Nodes report their cache sizes to one member, which broadcasts the totals. */
  cacheTotals: 5,
  /** Fields of a Redis hash can expire individually. */
  fieldExpiries: 5,
  /** A read can ask for the size of a large record instead of the record, so that the coordinator can reserve memory first. */
  boundedReads: 6,
  /** Compaction drops the value of an expired version, and keeps the version itself. */
  strippedValues: 6,
  /** The version history of a contended key is longer. */
  longHistories: 6,
  /** After a forced failover, the former home region forwards no writes until its own writes have been reconciled. */
  reconciledFailovers: 6,
  /** An expiry update of an active-active key records which value it applies to. */
  expiryUpdates: 6,
  /** A worker forwards an atomic update to the worker of its node that is a replica of the key. */
  workerForwarding: 6,
  /** Every coordinator counts the workers of a node as one copy of a write. */
  separateMachines: 6,
  /** The partitioner `redis-slots`. It is chosen at the founding, so this level only keeps earlier releases out of its data directories. */
  partitioners: 6,
  /** Anti-entropy replies name the partitions in which they may leave out unreadable versions. */
  incompleteReplies: 6,
} as const;
