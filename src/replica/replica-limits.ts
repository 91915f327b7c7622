/** Limits of a node: its requests, rounds, healing, messages and memories, each with the reason for its number. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const replicaLimits = {
  /**
   * Slots for the times of a node's last writes of keys with siblings, a power of two: 2 MiB. With twice as many,
   * contexts grow half as fast between two rises of the stability floor.
   */
  siblingWriteSlots: 1 << 18,
  /** How long a node tries to have the members agree on a change: some rounds of votes. */
  recordRoundsMsMax: 10_000,
  /** How long a node waits for members to hear of a decision, before it serves the new record itself. */
  recordToldMs: 200,
  /**
   * How long peers must take a node for a stranger before it ends: a node that has just started may have yet to meet
   * the majority.
   */
  strangerGraceMs: 5_000,
  /** Requests of a later epoch that wait until this node serves it, which takes a sync or two. */
  earlyRequestsMax: 4_096,
  /**
   * Peers that a node probes at each heartbeat, in rotation. With their answers that is 24 messages a second, and a rotation among
   * 100 nodes takes 8.5 s.
   */
  probesPerHeartbeat: 6,
  /** Changes of the named node within this time share one announcement, which costs two round trips with each peer. */
  namingAnnounceMs: 10,
  /** A named node that stops waits so long for peers to name another. It takes milliseconds unless a peer is frozen. */
  handOverMsMax: 3_000,
  /** An unfit node disconnects Sentinel clients for so many times `timing.peerDownAfterMs`. By then no peer names it. */
  shedClientsFactor: 3,
  /** A peer that a round waits for is probed after this silence, and has as long to answer. Under load that is rare. */
  quietPeerMs: 50,
  /** Records of one atomic read, all of which stay in memory; and how many of them are read at a time, so that other requests run between. */
  recordsReadTogetherMax: 50_000,
  recordsReadAtOnce: 1_000,
  /** Requests without a reply yet, per peer. A paused peer can't pile up more. */
  peerRequestsInFlightMax: 16_384,
  /**
   * If peers report for this long that a node's id is in use, the node ends: a dead process would have fallen
   * silent by then.
   */
  idInUseGraceMs: 10_000,
  /**
   * The window over which the durations of requests are averaged. It holds many requests, and is short
   * compared with the time that clients wait.
   */
  admissionWindowMs: 100,
  /** Requests that wait for their turn. Beyond this number they are refused at once. */
  admissionQueueMax: 4_096,
  /** When this many wait, a connection with a request under way is not read any further. */
  admissionCrowdedFrom: 1_024,
  /**
   * The longest wait for a turn, but never more than half of the request's own time. Longer waits would mean
   * fewer refusals, but programs give up, and lose their connection, after a second or more.
   */
  admissionWaitMsMax: 750,
  /**
   * How long a starting node lets clients wait for its peers. Peers are dialled at once, and again within
   * this time.
   */
  firstContactMsMax: 2_000,
  /**
   * How many bytes of values longer than `batchBytesMax` are written at a time; an even longer value is
   * written alone. A slow disk syncs this much in a second.
   */
  longWriteBytesMax: 8 * mebibyte,
  /** How long such writes wait for their turn: long enough for all that `bodyBytesInFlightMax` holds. */
  longWriteWaitMsMax: 30_000,
  /** How often waiting requests are checked for clients that have gone. A wait may be longer by this. */
  admissionSweepMs: 50,
  /** The pause between two searches for keys that lie outside of their groups, and the pause when there is nothing to do. */
  intakePauseMs: 500,
  intakeRestMs: 5_000,
  /** Groups that a listing reads at once: a message of short ones. */
  groupsReadAtOnce: 256,
  /** Elements of a long collection that one change takes into a group. */
  entriesCopiedAtOnce: 10_000,
  /** Keys of a group that a listing takes at a time, so that only the pages of these are in memory. */
  keysListedAtOnce: 1_000,
  /** Each change of a group also removes expired keys, up to this many more than it adds. */
  expiredPerChange: 100,
  /** Changes that share a round of agreement: about as many as a hot counter gathers meanwhile. */
  changesPerRound: 256,
  /**
   * Bytes that the changes of one round rewrite. Each change reads and writes the whole value, and the owners have to
   * agree in time, so fewer changes of a long value share a round.
   */
  changedBytesPerRound: 4 * mebibyte,
  /**
   * Versions of a long value that wait while a returned owner fetches the pages that it lacks. Further versions are
   * refused: a busy value has a hundred a second, and their pages are fetched with a later version.
   */
  treeVersionsWaiting: 32,
  /**
   * A node that loses a round pauses to let the other one finish: at first for up to `Min`, later for up to
   * `Max`.
   */
  claimPauseMsMin: 2,
  claimPauseMsMax: 64,
  /** How long a node takes turns at a key after it has met another node there. */
  contentionMs: 1_000,
  /** In its turn a node begins further rounds for so long: each costs half of the first, and others wait meanwhile. */
  turnRoundsMs: 20,
  /** A turn that brings no new version ends after this. Rounds take less, even on a busy machine. */
  turnMsMax: 250,
  /**
   * How long an answer is awaited from a node that has been silent for the usual time. A healthy node that had nothing
   * to send answers within this.
   */
  silentAnswerMs: 20,
  /** How long a node waits for its turn: by then two others have had theirs, or the owner that gives turns is silent. */
  turnWaitMsMax: 600,
  /** How long a change may wait behind other changes of its keys that get on, in addition to its own time. */
  lineWaitMsMax: 10_000,
  /** How long other requests for its keys leave an undecided step alone: its rounds take less. */
  stepPatienceMs: 200,
  /** How often these requests check whether the step has ended. */
  stepLookMs: 10,
  /** Ledgers in which a node keeps its steps: enough that one of them has the same owners as the keys of a step. */
  ledgersPerNode: 64,
  /** How long finished steps stay in a ledger that gets no further ones. */
  ledgerRestMs: 1_000,
  /** Steps without effect that their coordinator remembers, which saves reading the ledger. */
  stepsRemembered: 1_024,
  /** Records that one step may change or look at; a group is one. */
  recordsPerStep: 1_000,
  /** Claims that a node checks at a time to find abandoned ones. */
  claimsPerSweep: 256,
  /** Partitions in one request for sums up to a floor. Each sum walks over all versions of its partition. */
  floorPartitionsPerRequest: 128,
  /**
   * How many of its own versions a comparing node lists, or looks up, between two turns of the event loop.
   * Either takes about a millisecond.
   */
  treeVersionsPerTurn: 2_048,
  treeLookUpsPerTurn: 512,
  /** Bytes a second that an automatic scrub reads: 160 GB in a week, which clients do not notice. */
  scrubBytesPerSecond: 256 * kibibyte,
  /** Bytes a second that a scrub reads if an operator waits for it. */
  scrubNowBytesPerSecond: 64 * mebibyte,
  /** The first automatic scrub begins no sooner than this after a start: restarts are busy enough. */
  scrubDelayMs: 3_600_000,
  /** Hints in one message to a returned owner: at first, and while it is slow. */
  hintReplayBatchStart: 64,
  hintReplayBatchMin: 4,
  /** Bytes of hints in one message: what a slow disk takes in a tenth of a second. */
  hintReplayFrameBytes: 1 * mebibyte,
  /** Bytes of hints a second to one target: a tenth of what a gigabit network carries. */
  hintReplayBytesPerSecond: 12 * mebibyte,
  /**
   * Hints kept a second for one owner that is up but does not take its writes; the rest is left to
   * anti-entropy.
   */
  hintsPerSecondWhileUp: 1_000,
  /** Timed-out requests whose late replies still count. Their records stay in memory that much longer. */
  lateRepliesMax: 4_096,
  /** If its records are longer than this, a request is not kept for a late reply. */
  lateReplyRecordBytesMax: 16 * kibibyte,
  /** No answer is slow before this: a collection pause or a busy moment takes as long. */
  suspectAfterMsMin: 20,
  /** How often a suspect peer is asked in addition to others, to see whether it is quick again. */
  probeMs: 250,
  /** A read asks no further replica before this: a timer and a round trip need about as long. */
  hedgeAfterMsMin: 3,
  /** Further replicas that reads may ask in a row before their share of all reads limits them. */
  hedgeBurst: 20,
  /**
   * Read repairs under way at once. Beyond this number, the next read or anti-entropy repairs the replica.
   */
  readRepairsInFlightMax: 1_024,
  /** A node logs the same event at most this often; lines that are left out are counted. */
  logRepeatMs: 1_000,
  /** The longest pause between two lines of an event that goes on. */
  logRepeatMsMax: 60_000,
  /** Versions that an owner lists at once: half a millisecond of work for it, and for the node that asks. */
  treeVersionsListed: 512,
  /** Bytes of records in one reply, which always has at least the records of one token. */
  treeRecordsBytesPerReply: 256 * kibibyte,
  /** Partitions whose sums are compared in one exchange: 10 KiB of request, 20 KiB of reply. */
  treePartitionsPerRequest: 1_024,
  /**
   * Partitions that one walk compares together: exchanges are fewer and longer, and a failure repeats little.
   */
  treePartitionsPerWalk: 16,
  /**
   * Fetched records that are checked and appended between two turns of the event loop: about half a
   * millisecond.
   */
  healingMergesPerTurn: 64,
  /**
   * Bytes a second that anti-entropy reads from peers: a million records of 100 bytes in 5 s, if nothing else
   * slows it.
   */
  healingBytesPerSecond: 32 * mebibyte,
  /** If a turn of the event loop takes this long, clients are at work too. */
  healingBusyTurnMs: 2,
  /**
   * The pause between two comparisons of sums or lists if nothing is urgent: several times as long as one
   * comparison takes at both ends.
   */
  healingComparisonRestMs: 5,
  /**
   * The share of time that a busy node spends on healing, and the share while it needs healing to vouch for its
   * partitions.
   */
  healingShare: 0.2,
  healingShareUrgent: 0.4,
  /** Damaged versions of one partition in one inquiry. */
  damagedPerInquiry: 64,
  /**
   * After rounds with an owner that fail or bring nothing, pauses grow up to this multiple of the usual one.
   */
  healingBackoffMax: 8,
  /**
   * While comparisons find nothing missing but writes go on, pauses grow up to this multiple of the usual one. Each
   * comparison looks at every key that was written after the one before.
   */
  comparisonPausesMax: 32,
  /**
   * If an owner catches up by this many versions between two heartbeats, it heals itself faster than writes
   * come in.
   */
  catchUpVersionsMin: 256,
  /** An owner that heals itself is compared after this time all the same: it may hold the only copy of a write. */
  catchUpMsMax: 60_000,
  /**
   * Partitions that a page of a cluster scan asks about at first. Later it asks about as many as a request
   * takes.
   */
  scanPartitionsMin: 16,
  /** How often one page of a scan asks the owners. Then it ends, even if it has found only deleted keys. */
  scanRoundsPerPage: 8,
  /**
   * Recent arrivals that are remembered, a power of two. They take 2 MiB, and a busy node has about as many
   * in a second.
   */
  arrivalsRemembered: 65_536,
  /**
   * Bytes of keys or records in one message about many keys; the next ones go into another message. This is
   * well within the shortest frame limit.
   */
  keysAtOnceBytesMax: 48 * kibibyte,
  /** How long a publisher waits for other nodes to tell how many subscribers they have. */
  messageAnswerMs: 250,
  /**
   * How long a message waits for an earlier one of the same node. Only long messages are overtaken, and the longest
   * take this long on a slow network.
   */
  messageGapMsMax: 5_000,
  /** Messages of one node that wait for an earlier one. */
  messagesHeldMax: 4_096,
  /**
   * How often the owners of a watched key are asked again, in case that a message was lost. With very many keys the
   * pause is longer, so that at most `watchesPerSecond` of them are asked about in a second.
   */
  watchMsMin: 10_000,
  /** How often a watching client reads the key itself if an owner takes no questions. */
  watchLookMs: 1_000,
  watchesPerSecond: 50,
  /** How long an owner's answer may take, beyond the time that the owner may wait for a new version. */
  watchAnswerMs: 5_000,
} as const;
