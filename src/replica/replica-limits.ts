/** The limits of a node's requests, consensus rounds, repair, pub/sub and buffers, each with the reason for its value. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const replicaLimits = {
  /**
   * The size of the table in which a node remembers when it last wrote each key with siblings: a power of two, 2 MiB. Doubling it halves
   * the growth of causal contexts between two advances of the stability floor (the tombstone GC watermark).
   */
  siblingWriteSlots: 1 << 18,
  /** How long a node retries a change of the cluster record (membership and settings): several Paxos rounds. */
  recordRoundsMsMax: 10_000,
  /** How long a node waits for members to receive a chosen record, before it switches to that record itself. */
  recordToldMs: 200,
  /** How long peers must reject a node as unknown before it exits: a node that has just started may not have reached the majority yet. */
  strangerGraceMs: 5_000,
  /** The queued requests of a later epoch, which wait until this node serves that epoch. That takes an fsync or two. */
  earlyRequestsMax: 4_096,
  /**
   * Peers that a node probes at each heartbeat, in rotation. With their answers that is 24 messages a second, and a rotation among
   * 100 nodes takes 8.5 s.
   */
  probesPerHeartbeat: 6,
  /**
   * The named node is the node that the cluster advertises to clients that want a single address. Changes of it within this time share one
   * announcement, which costs two round trips with each peer.
   */
  namingAnnounceMs: 10,
  /** How long the named node, when it stops, waits for peers to pick a successor. That takes milliseconds unless a peer is frozen. */
  handOverMsMax: 3_000,
  /**
   * A node that can no longer be the named node disconnects Sentinel clients for this multiple of `timing.peerDownAfterMs`. By then no peer
   * advertises it.
   */
  shedClientsFactor: 3,
  /**
   * If a consensus round waits this long for a silent peer, the peer is probed, and gets the same time to reply. That is rare under load.
   */
  quietPeerMs: 50,
  /**
   * The maximum records of one atomic read, which all stay in memory, and how many are read at a time, so that other requests can run in
   * between.
   */
  recordsReadTogetherMax: 50_000,
  recordsReadAtOnce: 1_000,
  /** Requests without a reply yet, per peer. A paused peer can't pile up more. */
  peerRequestsInFlightMax: 16_384,
  /** A node exits if peers report for this long that its id is in use: a dead process would have fallen silent by then. */
  idInUseGraceMs: 10_000,
  /**
   * The window over which the durations of requests are averaged. It holds many requests, and is short
   * compared with the time that clients wait.
   */
  admissionWindowMs: 100,
  /** The length of the admission queue. Further requests are refused immediately. */
  admissionQueueMax: 4_096,
  /** From this queue length on, a connection with a pending request is not read any further. */
  admissionCrowdedFrom: 1_024,
  /**
   * The maximum wait for admission, but never more than half of the request's timeout. Longer waits would mean fewer refusals, but clients
   * time out, and lose their connection, after a second or more.
   */
  admissionWaitMsMax: 750,
  /**
   * How long a starting node lets clients wait for its peers. Peers are dialled at once, and again within
   * this time.
   */
  firstContactMsMax: 2_000,
  /**
   * The maximum bytes in flight of values larger than `batchBytesMax`. An even larger value is written alone. A slow disk fsyncs this much
   * in a second.
   */
  longWriteBytesMax: 8 * mebibyte,
  /** The maximum wait of such writes for admission: long enough to write all of `bodyBytesInFlightMax`. */
  longWriteWaitMsMax: 30_000,
  /** How often queued requests are checked for disconnected clients. A wait may exceed its limit by this much. */
  admissionSweepMs: 50,
  /** The delay between two scans for keys that have yet to be moved into their key groups, and the delay when there are no such keys. */
  intakePauseMs: 500,
  intakeRestMs: 5_000,
  /** The groups that a scan reads at once: about one RPC of small groups. */
  groupsReadAtOnce: 256,
  /** The elements of a large collection that one update migrates into a group. */
  entriesCopiedAtOnce: 10_000,
  /** The keys of a group that a scan lists at a time, so that only their pages are in memory. */
  keysListedAtOnce: 1_000,
  /** Each update of a key group also removes expired keys: at most the number of keys that it adds, plus this many. */
  expiredPerChange: 100,
  /** The maximum updates in one consensus round: about as many as queue up for a hot counter during a round. */
  changesPerRound: 256,
  /**
   * The bytes that the updates of one round may rewrite. Each update reads and writes the whole value, and the round must finish within its
   * timeout, so fewer updates of a large value share a round.
   */
  changedBytesPerRound: 4 * mebibyte,
  /**
   * The versions of a large value that may wait while a returning replica fetches missing pages. Further versions are refused: a busy value
   * has a hundred a second, and their pages are fetched with a later version.
   */
  treeVersionsWaiting: 32,
  /** The backoff of a proposer that has lost a round, so that its rival can finish: at first up to `Min`, later up to `Max`. */
  proposerBackoffMsMin: 2,
  proposerBackoffMsMax: 64,
  /** How long a key counts as contended, and so needs a lease, after a conflict with another node. */
  contentionMs: 1_000,
  /** How long a node starts further rounds under one lease: each costs half as much as the first, and other nodes wait meanwhile. */
  leaseRoundsMs: 20,
  /** A lease expires after this time unless it is extended. Rounds take less, even on a busy machine. */
  keyLeaseMsMax: 250,
  /**
   * How long to wait for a reply from a node that has already been silent for the usual time. A healthy node that had nothing to send
   * replies within this time.
   */
  silentAnswerMs: 20,
  /** How long a node waits for a lease: by then two other nodes have had theirs, or the granting replica is silent. */
  leaseWaitMsMax: 600,
  /** The maximum extension of an update's timeout while the queue ahead of it makes progress. */
  keyQueueWaitMsMax: 10_000,
  /** The grace period of an undecided transaction, before other requests for its keys abort it. Its rounds take less. */
  transactionGraceMs: 200,
  /** How often those requests check whether the transaction is decided. */
  transactionPollMs: 10,
  /**
   * The number of ledgers (keys that store transaction outcomes) per node: enough that some ledger has the same replicas as the keys of a
   * transaction.
   */
  ledgersPerNode: 64,
  /** How long the records of finished transactions stay in an idle ledger. */
  ledgerRestMs: 1_000,
  /** The aborted transactions that their coordinator remembers, which saves reading the ledger. */
  abortsRemembered: 1_024,
  /** The maximum records that one transaction may read or write. A key group is one record. */
  recordsPerTransaction: 1_000,
  /** The Paxos promises that a node checks at a time, to find those whose proposer has given up. */
  promisesPerSweep: 256,
  /** Partitions in one request for Merkle hashes up to a proposed floor. Each hash needs a walk over all versions of its partition. */
  floorPartitionsPerRequest: 128,
  /** How many of its own versions a comparing node lists, or looks up, per event-loop tick. Either takes about a millisecond. */
  treeVersionsPerTurn: 2_048,
  treeLookUpsPerTurn: 512,
  /** Bytes a second that an automatic scrub reads: 160 GB in a week, which clients do not notice. */
  scrubBytesPerSecond: 256 * kibibyte,
  /** Bytes a second that a scrub reads if an operator waits for it. */
  scrubNowBytesPerSecond: 64 * mebibyte,
  /** The first automatic scrub begins no sooner than this after a start: restarts are busy enough. */
  scrubDelayMs: 3_600_000,
  /** The hints in one batch to a returning replica: initially, and the minimum while it is slow. */
  hintReplayBatchStart: 64,
  hintReplayBatchMin: 4,
  /** The bytes of hints in one batch: what a slow disk writes in a tenth of a second. */
  hintReplayFrameBytes: 1 * mebibyte,
  /** Bytes of hints a second to one target: a tenth of what a gigabit network carries. */
  hintReplayBytesPerSecond: 12 * mebibyte,
  /** The hints stored per second for a replica that is up but misses writes. The rest is left to anti-entropy. */
  hintsPerSecondWhileUp: 1_000,
  /** Timed-out requests whose late replies still count. Their records stay in memory that much longer. */
  lateRepliesMax: 4_096,
  /** If its records are longer than this, a request is not kept for a late reply. */
  lateReplyRecordBytesMax: 16 * kibibyte,
  /** A faster reply never counts as slow: a garbage collection or a short burst of load can take this long. */
  suspectAfterMsMin: 20,
  /** How often a suspect peer is asked in addition to others, to see whether it is quick again. */
  probeMs: 250,
  /** The minimum delay before a read is hedged: a timer and a round trip need about this long. */
  hedgeAfterMsMin: 3,
  /** The burst of hedged reads that is allowed before their share of all reads limits them. */
  hedgeBurst: 20,
  /** The maximum read repairs in flight. Beyond this number, the next read or anti-entropy repairs the replica. */
  readRepairsInFlightMax: 1_024,
  /** A node logs the same event at most this often; lines that are left out are counted. */
  logRepeatMs: 1_000,
  /** The maximum interval between two log lines of a continuing event. */
  logRepeatMsMax: 60_000,
  /** The versions that a replica lists at once: half a millisecond of work for it, and for the requester. */
  treeVersionsListed: 512,
  /** Bytes of records in one reply, which always has at least the records of one token. */
  treeRecordsBytesPerReply: 256 * kibibyte,
  /** Partitions whose Merkle hashes are compared in one exchange: 10 KiB of request, 20 KiB of reply. */
  treePartitionsPerRequest: 1_024,
  /**
   * Partitions whose Merkle trees are walked together: enough to batch the exchanges, and few enough that a failure repeats little work.
   */
  treePartitionsPerWalk: 16,
  /** The fetched records that are checked and appended per event-loop tick: about half a millisecond. */
  healingMergesPerTurn: 64,
  /**
   * Bytes a second that anti-entropy reads from peers: a million records of 100 bytes in 5 s, if nothing else
   * slows it.
   */
  healingBytesPerSecond: 32 * mebibyte,
  /** If an event-loop tick takes this long, the node is busy with clients too. */
  healingBusyTurnMs: 2,
  /**
   * The pause between two comparisons of Merkle hashes or version lists if nothing is urgent: several times as long as one comparison takes
   * at both ends.
   */
  healingComparisonRestMs: 5,
  /** The share of time that a busy node spends on anti-entropy, and the share while some of its partitions may lack acknowledged writes. */
  healingShare: 0.2,
  healingShareUrgent: 0.4,
  /** The corrupt versions of one partition about which the other replicas are asked at a time. */
  damagedPerInquiry: 64,
  /** After anti-entropy sessions that fail or fetch nothing, the interval grows up to this multiple of the normal interval. */
  healingBackoffMax: 8,
  /**
   * While comparisons find nothing missing but writes continue, the interval grows up to this multiple of the normal interval. Each
   * comparison looks at every key that was written since the previous one.
   */
  comparisonPausesMax: 32,
  /** A replica that catches up by this many versions between two heartbeats repairs itself faster than writes arrive. */
  catchUpVersionsMin: 256,
  /** A replica that is catching up is still compared after this time: it may hold the only copy of a write. */
  catchUpMsMax: 60_000,
  /** The partitions in the first request for a page of a cluster scan. Later requests use the maximum. */
  scanPartitionsMin: 16,
  /** How often one page of a scan queries the replicas. Then it is returned, even if it has found only deleted keys. */
  scanPassesPerPage: 8,
  /**
   * Recent arrivals that are remembered, a power of two. They take 2 MiB, and a busy node has about as many
   * in a second.
   */
  arrivalsRemembered: 65_536,
  /** The bytes of keys or records in one batched RPC; the rest go into another. This is well within the smallest frame limit. */
  keysAtOnceBytesMax: 48 * kibibyte,
  /** How long a publisher waits for other nodes to report their numbers of deliveries. */
  messageAnswerMs: 250,
  /**
   * How long a pub/sub message waits for an earlier message of the same node. Only large messages are overtaken, and the largest take this
   * long on a slow network.
   */
  messageGapMsMax: 5_000,
  /** The maximum pub/sub messages of one node that wait for an earlier message. */
  messagesHeldMax: 4_096,
  /**
   * How often the replicas of a watched key are polled again, in case a reply was lost. With very many keys the interval is longer, so that
   * at most `watchesPerSecond` keys are polled per second.
   */
  watchMsMin: 10_000,
  /** How often a watching client re-reads the key if a replica does not support watch requests. */
  watchLookMs: 1_000,
  watchesPerSecond: 50,
  /** The timeout for a replica's reply, in addition to the time that the replica may wait for a new version. */
  watchAnswerMs: 5_000,
} as const;
