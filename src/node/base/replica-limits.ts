/** Limits on a node's requests, consensus rounds, repair, pub/sub and buffers, with the rationale for their values. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const replicaLimits = {
  /**
   * The number of slots in the hash table that tracks this node's last write to each key with siblings. It must be a
   * power of two. The table takes 2 MiB. A hash collision makes a causal context larger until tombstone GC trims it. Doubling the table
   * halves that overhead.
   */
  siblingWriteSlots: 1 << 18,
  /** How long a node keeps retrying an update of the cluster record. This is enough for several Paxos rounds. */
  clusterChangeMsMax: 10_000,
  /** How long a node waits for the other members to receive a newly chosen cluster record, before switching to that record itself. */
  recordBroadcastWaitMs: 200,
  /**
   * How long a node waits before it exits, once peers have rejected it as unknown. A newly started node needs this time to connect to a
   * majority.
   */
  rejectionGraceMs: 5_000,
  /**
   * The maximum number of queued peer requests that belong to a later placement epoch. They wait until this node enters that epoch.
   * Entering an epoch takes an fsync or two.
   */
  deferredRequestsMax: 4_096,
  /**
   * The number of peers that a node probes per heartbeat, round-robin. This comes to 24 messages per second, including replies. Probing all
   * of 100 nodes takes 8.5 s.
   */
  probesPerHeartbeat: 6,
  /**
   * If the master for Sentinel clients changes several times within this window,
   * only one announcement is sent. An announcement costs two round trips with each peer.
   */
  masterAnnounceMs: 10,
  /** How long the master waits at shutdown for its peers to pick a successor. That takes milliseconds unless a peer is frozen. */
  successorWaitMsMax: 3_000,
  /**
   * When the master becomes unable to serve, it keeps disconnecting Sentinel clients for this multiple of
   * `timing.peerDownAfterMs`. After that time, no peer reports it as the master any more.
   */
  sentinelDisconnectFactor: 3,
  /**
   * How long a peer may be silent before a consensus round probes it, and also the timeout of that probe. Under load, peers are rarely
   * silent for this long.
   */
  quietPeerMs: 50,
  /**
   * The maximum number of records in one atomic read, which holds them all in memory. The records are read in batches of
   * `snapshotBatchRecords`, so that other requests can run in between. A batch also ends at `snapshotBatchBytes`, so that a read of too
   * many bytes stops early.
   */
  snapshotRecordsMax: 50_000,
  snapshotBatchRecords: 1_000,
  snapshotBatchBytes: 4 * mebibyte,
  /** The maximum number of unanswered requests per peer, which bounds the backlog for a paused peer. */
  peerRequestsInFlightMax: 16_384,
  /**
   * A node exits if its peers keep reporting, for this long, that another process is using its id. The peers need less time than this to
   * notice that a process is dead.
   */
  idInUseGraceMs: 10_000,
  /**
   * The window over which admission control averages request durations. It is long enough to cover many requests, and short compared with
   * client timeouts.
   */
  admissionWindowMs: 100,
  /** The maximum length of the admission queue. Further requests are refused immediately. */
  admissionQueueMax: 4_096,
  /** The admission queue length at which frontends stop reading from connections that have a pending request. */
  admissionSaturatedLength: 1_024,
  /**
   * The maximum time that a request waits for admission; the wait is also capped at half of the request's timeout. Longer waits would mean
   * fewer refusals, but after a second or more clients time out and drop their connections.
   */
  admissionWaitMsMax: 750,
  /**
   * The size classes of commands on several records: the highest cost of a command, and the cost that the class may have in flight. A
   * written record costs 1. Most scripts are small, and most pipelines and cache lookups at most medium.
   *
   * Three nodes on two cores commit 1,024 records in about 0.2 s, and each round trip of another request waits behind some of them. Small
   * commands get more, because thousands of connections may each have one in flight.
   */
  workClasses: [
    { costMax: 16, budget: 2_048 },
    { costMax: 256, budget: 1_024 },
    { costMax: Infinity, budget: 1_024 },
  ],
  /** This many bytes of values weigh as much as a record, so the budget of a class holds as many as `largeWriteBytesMax`. */
  workBytesPerRecord: 8 * kibibyte,
  /** The cost of reading a record, as a share of the cost of writing it in a transaction. */
  workPerReadRecord: 0.25,
  /** The most work that waits in one size class: a few seconds' worth. A further command is refused at once. */
  workQueuedMax: 32_768,
  /** The longest wait in that queue, for when the commands ahead are unusually slow. */
  workWaitMsMax: 10_000,
  /**
   * How long a starting node holds client requests while it connects to its peers. This leaves time to retry a failed connection attempt.
   */
  firstContactMsMax: 2_000,
  /**
   * The maximum total bytes of large writes (values above `batchBytesMax`) in flight. A slow disk fsyncs this much in a second. A value
   * that exceeds this limit is written on its own.
   */
  largeWriteBytesMax: 8 * mebibyte,
  /** The maximum total bytes of large reads in flight: a small part of a peer's outbound queue. A larger value is read on its own. */
  largeFetchBytesMax: 16 * mebibyte,
  /**
   * The maximum time that a large write waits for admission. It is long enough to write out all the request bodies that may be in memory
   * (`bodyBytesInFlightMax`).
   */
  largeWriteWaitMsMax: 30_000,
  /** How often the admission queue is checked for disconnected clients. A request may wait this much longer than its limit. */
  admissionSweepMs: 50,
  /**
   * `migrationPauseMs` is the delay between scans for keys to migrate into their groups.
   * `migrationIdleMs` is the delay when there is nothing to migrate.
   */
  migrationPauseMs: 500,
  migrationIdleMs: 5_000,
  /** The number of key groups that a scan reads per batch. If the groups are small, a batch fills about one RPC. */
  groupsPerBatch: 256,
  /** The maximum number of elements of a large collection that one update migrates into a key group. */
  entriesPerCopyBatch: 10_000,
  /** The number of keys that a scan lists from a key group per batch. Only the B+tree pages of one batch are in memory at a time. */
  keysPerListBatch: 1_000,
  /** Each update of a key group also removes expired keys. It may remove as many keys as it adds, plus this number. */
  expiredPerUpdate: 100,
  /** The number of key groups that the expiry sweep reads and updates at once. Their updates share RPCs and fsyncs. */
  groupsPerSweepBatch: 64,
  /**
   * The share of its time that a node spends on the expiry sweep. It is half of a budget of 2% of a core, since the node also accepts the
   * updates of other nodes' sweeps, and collects the dead pages.
   */
  expirySweepTimeShare: 0.01,
  /** A batch that would earn a longer pause has waited for a timeout, not used the CPU. */
  expirySweepPauseMsMax: 60_000,
  /** The maximum number of updates in one consensus round. About this many queue up for a hot counter during a round. */
  updatesPerRound: 256,
  /**
   * The maximum total bytes that the updates of one consensus round may rewrite. Each update reads and writes the whole value, and the
   * round must finish within its timeout. So the larger the value, the fewer updates share a round.
   */
  updatedBytesPerRound: 4 * mebibyte,
  /**
   * The maximum number of versions of one large value that a lagging replica queues while it fetches the value's missing B+tree pages. A
   * hot value can get a hundred versions per second, so further versions are refused. The pages of a refused version are fetched along with
   * a later version.
   */
  btreeVersionsQueuedMax: 32,
  /**
   * The bounds on the random backoff after a proposer loses a round, which lets the competing proposer finish. The maximum delay starts at
   * `proposerBackoffMsMin` and doubles up to `proposerBackoffMsMax`.
   */
  proposerBackoffMsMin: 2,
  proposerBackoffMsMax: 64,
  /** How long a key counts as contended after a conflict with another node. A node must acquire a lease to update a contended key. */
  contentionMs: 1_000,
  /**
   * How long a node may keep starting consensus rounds under one lease. Each further round costs half as much as the first, but it makes
   * other nodes wait longer for the lease.
   */
  leaseReuseMs: 20,
  /** A lease on a key expires after this time unless it is extended. A consensus round takes less time, even on a busy machine. */
  keyLeaseMsMax: 250,
  /**
   * A slow transaction may block this node's other updates of its keys for this multiple of `keyLeaseMsMax`. That is about one second,
   * which leaves those updates half of the default request timeout.
   */
  lockedLeaseTermsMax: 4,
  /**
   * The timeout for a node that has already been silent for longer than the normal timeout. A healthy but idle node replies within this
   * shorter time.
   */
  silentPeerTimeoutMs: 20,
  /**
   * How long a node waits for the reply to a lease request. The replica that grants the lease answers much sooner even if the lease is
   * taken, so it must be unresponsive.
   */
  leaseWaitMsMax: 600,
  /** A queued update's timeout is extended while the updates ahead of it make progress. This is the maximum extension. */
  keyQueueWaitMsMax: 10_000,
  /**
   * How long a request waits for an undecided transaction that blocks it. The request then aborts the transaction. A transaction's
   * consensus rounds normally take less time than this.
   */
  transactionGraceMs: 200,
  /** How often a blocked request checks whether the transaction that blocks it has been decided. */
  transactionPollMs: 10,
  /**
   * The number of ledgers per node. With this many, a transaction can find a ledger that has the
   * same replicas as its keys.
   */
  ledgersPerNode: 64,
  /** How long an idle ledger keeps the outcomes of finished transactions. */
  ledgerIdleMs: 1_000,
  /** The number of aborted transactions that a coordinator caches, to avoid reading the ledger. */
  abortCacheSize: 1_024,
  /**
   * The maximum number of records that one transaction may read or write. A key group counts as one record. A transaction must commit
   * within one request timeout of its ballot, and this many small records cost its coordinator nearly half of that time in CPU.
   */
  recordsPerTransaction: 12_500,
  /** Updates share a round only up to this number of records, since they all wait for the slowest record and fail together. */
  recordsPerBatch: 1_000,
  /** The time that each record adds to a round, on a busy machine. Advisory time limits grow by this much, so that wide rounds can finish. */
  roundMsPerRecord: 0.3,
  /** A lease also lasts for this many round trips: two for the other leases, and up to six for a transaction that meets intents. */
  leaseRoundTrips: 8,
  /** How often a batch reruns updates that have discovered keys before it releases its leases. Other nodes wait meanwhile. */
  rerunsPerLease: 4,
  /** A node that wants to commit directly asks for the missing grants this often. It yields them to any peer once it has been idle. */
  grantRetryMs: 100,
  grantIdleMs: 1_000,
  /** How long transactions take two phases after the log was too slow for a direct commit. */
  directCommitPauseMs: 1_000,
  /** The backoff of a direct commit's recovery. Each try preempts the rounds of other nodes, but the keys wait for it while a peer is down. */
  commitRecoveryMsMin: 5,
  commitRecoveryMsMax: 250,
  /** A committed intent is resolved after one to two such periods, in which a busy client usually writes the key again. */
  intentDeferralMs: 10,
  /** The longest deferral while the key has an update in flight. That update will probably replace the intent, but may only read the key. */
  intentDeferralMsMax: 200,
  /** The most contended keys of a transaction whose intents are rewritten one by one. Each takes a lease of its own. */
  singleRewritesMax: 16,
  /** The number of a transaction's intents that are sent, or resolved, at once. Other requests are served between two such batches. */
  intentsPerBatch: 256,
  /** Transactions share a ledger only while their records total at most this size, because each commit rewrites all of them. */
  sharedLedgerBytesMax: 16 * kibibyte,
  /** The number of abandoned Paxos promises that a node clears at once. With 50 ms between the nodes, 100,000 then take half a minute. */
  promisesPerBatch: 512,
  /**
   * The maximum number of partitions per request when Merkle hashes are compared to validate a new tombstone floor. Each hash
   * requires a scan of all versions in its partition.
   */
  floorPartitionsPerRequest: 128,
  /**
   * The number of local versions that anti-entropy lists per event-loop tick, and the number that it looks up. Each batch takes about a
   * millisecond.
   */
  merkleVersionsPerTick: 2_048,
  merkleLookupsPerTick: 512,
  /** The read rate of an automatic scrub: 160 GB per week, which is too slow to affect clients. */
  scrubBytesPerSecond: 256 * kibibyte,
  /** The read rate of a scrub that an operator has requested. */
  manualScrubBytesPerSecond: 64 * mebibyte,
  /** The minimum delay between start-up and the first automatic scrub, since a node is busy after a restart. */
  scrubDelayMs: 3_600_000,
  /** The number of hints per batch during hinted handoff: the initial size, and the minimum to which it shrinks if the target is slow. */
  hintReplayBatchStart: 64,
  hintReplayBatchMin: 4,
  /** The maximum bytes of hints per batch. A slow disk writes this much in a tenth of a second. */
  hintReplayFrameBytes: 1 * mebibyte,
  /** The maximum rate of hinted handoff to one target: a tenth of the bandwidth of a gigabit link. */
  hintReplayBytesPerSecond: 12 * mebibyte,
  /**
   * The maximum number of hints stored per second for a replica that is up but misses writes. Anti-entropy repairs the missed writes that
   * get no hint.
   */
  hintsPerSecondWhileUp: 1_000,
  /** The maximum number of timed-out requests that are retained in case a late reply arrives. Their records stay in memory meanwhile. */
  lateRepliesMax: 4_096,
  /** A timed-out request whose records exceed this size is not retained for a late reply. */
  lateReplyRecordBytesMax: 16 * kibibyte,
  /** A peer is never suspected of being slow at a latency below this. A garbage collection or a short burst of load can take this long. */
  suspectAfterMsMin: 20,
  /** How often a peer that is suspected of being slow is sent an extra read, to check whether it has recovered. */
  slowPeerProbeMs: 250,
  /** The minimum delay before a read is hedged. A timer and a round trip take about this long. */
  hedgeAfterMsMin: 3,
  /** The number of hedged reads allowed in a burst. Beyond this, hedges are limited to a fraction of all reads. */
  hedgeBurst: 20,
  /** The maximum number of read repairs in flight. Further repairs are skipped, and left to a later read or to anti-entropy. */
  readRepairsInFlightMax: 1_024,
  /** The same limit in bytes. It leaves most of the next one to the write-backs that reads wait for. */
  readRepairBytesInFlightMax: 8 * mebibyte,
  /** The maximum bytes of read repairs and write-backs that wait for a replica's disk. Four records of any size fit. */
  pendingReadRepairBytesMax: 64 * mebibyte,
  /** The minimum interval between two log lines for the same event. Suppressed lines are counted. */
  logRepeatMs: 1_000,
  /** The maximum interval between two log lines for an event that keeps recurring. */
  logRepeatMsMax: 60_000,
  /** The maximum number of versions that a replica lists per reply. The replica and the requester each spend half a millisecond on them. */
  merkleVersionsPerReply: 512,
  /** The maximum bytes of records per anti-entropy reply. A reply may exceed it to include all records that share a token. */
  recordBytesPerReply: 256 * kibibyte,
  /**
   * The maximum number of partitions whose Merkle hashes are compared in one round trip. The request is then 10 KiB, and the reply 20 KiB.
   */
  merklePartitionsPerRequest: 1_024,
  /**
   * The number of partitions whose Merkle trees are walked together. It is large enough to batch round trips, and small enough that little
   * work is repeated after a failure.
   */
  merklePartitionsPerWalk: 16,
  /** The number of fetched records that anti-entropy verifies and stores per event-loop tick. That takes about half a millisecond. */
  antiEntropyMergesPerTick: 64,
  /** The maximum rate at which anti-entropy reads from peers: a million records of 100 bytes in 5 s. */
  antiEntropyBytesPerSecond: 32 * mebibyte,
  /** If an event-loop tick takes at least this long, anti-entropy treats the node as busy with client requests. */
  antiEntropyBusyTickMs: 2,
  /**
   * The pause between non-urgent comparisons of Merkle hashes or version lists. The pause is several times longer than the work that one
   * comparison causes on the two nodes.
   */
  antiEntropyComparisonPauseMs: 5,
  /**
   * The fraction of time that a busy node spends on anti-entropy. `antiEntropyUrgentTimeFraction` applies while some of the node's partitions may lack
   * acknowledged writes.
   */
  antiEntropyTimeFraction: 0.2,
  antiEntropyUrgentTimeFraction: 0.4,
  /** The maximum number of corrupt versions per partition that a node asks the other replicas about in one request. */
  corruptVersionsPerRequest: 64,
  /** When anti-entropy sessions fail or fetch nothing, the interval between them grows, up to this multiple of the normal interval. */
  antiEntropyBackoffMax: 8,
  /**
   * While writes continue and replica comparisons find nothing missing, the interval between comparisons grows, up to this multiple of the
   * normal interval. Comparisons are costly, because each one examines every key written since the previous one.
   */
  comparisonBackoffMax: 32,
  /**
   * A lagging replica counts as catching up if its lag shrinks by this many versions between two heartbeats. Anti-entropy then postpones
   * its comparison with that replica.
   */
  catchUpVersionsMin: 256,
  /**
   * How long a comparison with a lagging replica may be postponed. There is a limit because that replica may hold the only copy of a write.
   */
  catchUpMsMax: 60_000,
  /**
   * The minimum number of partitions that a cluster scan covers in its first request for a page. If that request does not fill the page,
   * later requests cover as many partitions as possible.
   */
  scanPartitionsMin: 16,
  /**
   * The maximum number of times that a scan queries the replicas for one page. At this limit, the page is returned even if it contains only
   * deleted keys.
   */
  scanPassesPerPage: 8,
  /** The maximum number of scan pages that a node reads at once. Each may hold a few values of the maximum size while it is read. */
  scanPagesInFlightMax: 8,
  /**
   * A node remembers how each recent version arrived (by write, hint or repair). This is the number of versions remembered, a power of two.
   * They take 2 MiB, and cover about a second on a busy node.
   */
  arrivalLogSize: 65_536,
  /** The maximum bytes of keys or records per batched RPC. Larger batches are split. This is well below the smallest frame size limit. */
  batchedCallBytesMax: 48 * kibibyte,
  /** How long a publishing node waits for other nodes to report how many subscribers received the message. */
  publishTimeoutMs: 250,
  /**
   * How long an out-of-order pub/sub message waits for an earlier message from the same node. Only large messages can arrive late, and the
   * largest take this long to transfer on a slow network.
   */
  messageGapMsMax: 5_000,
  /** The maximum number of out-of-order pub/sub messages that are buffered per sending node. */
  messagesBufferedMax: 4_096,
  /**
   * How often the replicas of a watched key are polled again, in case a reply was lost. If very many keys are watched, the interval grows,
   * so that at most `watchesPerSecond` keys are polled per second.
   */
  watchRepollMsMin: 10_000,
  watchesPerSecond: 50,
  /** The timeout for a replica's reply to a watch request, in addition to the long-poll time. */
  watchReplyTimeoutMs: 5_000,
} as const;
