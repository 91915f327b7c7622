/**
 * The compatibility level of a cluster: which messages its nodes may send, and which formats they may store.
 *
 * Nodes of several releases serve together during a rolling upgrade. So a new message or stored format has to wait until every
 * member can read it. The level is part of the cluster record. A node uses one cluster record at a time, so all members enable the
 * features of a new level in the same epoch.
 *
 *   if (placement.level >= levelFor.removedMembers) …
 *
 * Level 1 stands for the releases that predate compatibility levels.
 */

export const firstLevel = 1;

/** The latest level that this release supports. */
export const latestLevel = 5;

/** For each feature that earlier releases don't understand, the lowest level at which it may be used. */
export const levelFor = {
  /** The cluster record names removed members that may come back. */
  removedMembers: 2,
  /** Large collections are trees, whose pages are stored beside the records. */
  trees: 2,
  /** A group of keys is stored in one record. */
  groups: 2,
  /** The cluster record has settings that all nodes share. */
  sharedSettings: 2,
  /** Multi-key transactions, with write intents and transaction records. */
  transactions: 3,
  /** The cluster record names other regions. */
  regions: 3,
  /**
   * The fast path: a Paxos accept without a prepare. A replica accepts it only if it holds the version that the update was computed from.
   */
  fastPath: 4,
  /** Records have tagged optional fields, such as the time at which their value was written. */
  recordFields: 5,
  /** Checkpoints have format 3, with the expiry and the top-level prefix (branch) of each key. */
  wideCheckpoints: 5,
  /** Replicas filter key listings by prefix, and can list the top-level prefixes of their keys. */
  keyFilters: 5,
  /** Hints of plain writes are replayed to a quorum, and Paxos promises carry the cache eviction cutoff. */
  lateWrites: 5,
  /** The cluster record has a random id, which nodes compare before anything else. */
  clusterIds: 5,
  /** Nodes store their latest confirmed timestamp, and heartbeats carry it while it is ahead of the wall clocks. */
  confirmedTimestamps: 5,
  /** Heartbeats say which node is reported to Redis Sentinel clients as the master. */
  naming: 5,
  /** One message asks a peer for the records of some keys and the fingerprints of other keys. */
  mixedReads: 5,
  /** Probes carry gossip about other nodes, so a node need not probe all its peers at each heartbeat. */
  rumours: 5,
  /** Nodes report the size of caches to one member, which sends the totals to all. */
  cacheTotals: 5,
  /** Fields of a Redis hash can expire individually. */
  fieldExpiries: 5,
} as const;
