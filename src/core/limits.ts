/**
 * Limits that several layers share. Most layers also have their own limits file, such as `storage-limits.ts`. The limit of every queue,
 * retry, batch, frame and cache is defined in one of these files. The limits that operators can change are in `config.ts`.
 *
 * Counters of fixed width wrap safely, or last for a century at the rate given here. All others are exact up to 2^53.
 *
 *   counter                                       bits  at its limit
 *   pub/sub message, its connection, forwarding   32    wraps; the receiver restores the high bits
 *   RPC sequence number                           32    wraps, skipping numbers in use
 *   send time of a message, in ticks of 16 ms     16    wraps; only differences are used
 *   timer delay                                   31    is split; `DEBUG SLEEP` is capped at 24 days
 *   logical counter of a timestamp                16    carries into the milliseconds
 *   timestamp, expiry time, tombstone floor       48    lasts until the year 10889
 *   incarnation, epoch                            32    lasts at one restart or membership change a second
 *   log segment id, checkpoint number             32    lasts at 90 MB/s
 *   log sequence number                           48    lasts at 89,000 writes a second
 *   writers: one per disk and cache               16    lasts at one replaced disk a day, divided by the number of caches plus one
 *
 * The last three belong to one data directory, and start from zero on an empty disk. At their limit, a node refuses writes. In half of its
 * runs, the simulator starts the wrapping counters and the monotonic clocks just below 2^32.
 */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const limits = {
  /** Maximum key length. Even when percent-encoded, such a key fits within the 16 KiB limit on HTTP headers. */
  keyBytesMax: 4 * kibibyte,
  /** Bytes allowed in an internode frame in addition to the value, for the header, key, writer id and content type. */
  frameOverheadBytes: 64 * kibibyte,
  /**
   * Maximum size of a frame fragment. Larger frames are split into fragments, so that other frames can be sent in between. Sending one
   * fragment takes a millisecond at 1 Gbit/s.
   */
  peerFragmentBytes: 128 * kibibyte,
  /** Maximum bytes inspected to detect the protocol of a new connection. This exceeds the longest command name or URL scheme. */
  sniffBytesMax: 64,
  /** Timeout for the handshake of a peer connection. */
  handshakeTimeoutMs: 5_000,
  /** A connected peer may be dead once it has been silent for this long. A live peer sends a heartbeat every 500 ms. */
  peerSilenceMsMax: 3_000,
  /** Initial value of the adaptive limit on concurrent client requests. It applies until the node has measured their latency. */
  admissionLimitStart: 256,
  /** Lower bound of the adaptive concurrency limit. It lets enough writes share each fsync to use a slow disk efficiently. */
  admissionLimitMin: 32,
  /** Upper bound of the adaptive concurrency limit. This plus `admissionQueueMax` equals `requestsInFlightMax`. */
  admissionLimitMax: 4_096,
  /** An average latency below this is never treated as overload, since a single write batch or another process can cause such a delay. */
  admissionTargetMsMin: 40,
  /** Maximum partitions in a cluster. The placement table must fit in memory and in one message. */
  partitionsMax: 1 << 16,
  /** Maximum members in a cluster. Every member connects to every other member, which would be too expensive in a larger cluster. */
  membersMax: 256,
  /**
   * Maximum number of key prefixes that can be assigned a home region. The limit is low because each record's key is compared with every
   * prefix.
   */
  homePrefixesMax: 64,
  /**
   * Maximum bytes in a group commit (one write, one fsync). A log entry above this size is written alone, so that small entries need not
   * wait for it.
   */
  batchBytesMax: 1 * mebibyte,
  /**
   * The maximum keys of a direct commit, and the bytes of its new versions and pages. A peer checks and appends it without yielding, and
   * small writes wait behind its batch.
   */
  directCommitRecordsMax: 1_024,
  directCommitBytesMax: 1 * mebibyte,
  /** The maximum size of the values that a direct commit replaces. Its recovery may have to write them again, in one message. */
  directCommitOldBytesMax: 32 * mebibyte,
  /** Maximum floors in one message: 10 KiB in total. */
  floorsPerMessage: 1_024,
  /** Maximum index slots read per time slice when computing the Merkle hash of a range. Reading them takes about a millisecond. */
  merkleSlotsPerSlice: 16_384,
  /** Maximum versions in one page of `listVersions`. A page may exceed this limit to include all versions of its last token. */
  merkleVersionsMax: 4_096,
  /** Maximum bytes of hints stored per unreachable replica, and in total. Beyond these limits, anti-entropy repairs the missed writes. */
  hintBytesPerTargetMax: 256 * mebibyte,
  hintBytesMax: 1024 * mebibyte,
  hintReplayBatchMax: 1_024,
  /** Only replies up to this size are used to estimate a peer's latency. The time for a larger reply mostly reflects bandwidth. */
  sampledReplyBytesMax: 16 * kibibyte,
  /** Maximum token ranges in one anti-entropy request for Merkle hashes or version lists: 4 KiB in total. */
  merkleRangesPerRequest: 256,
  /** Maximum versions listed in one anti-entropy reply: 80 KiB in total. */
  merkleVersionsPerReply: 4_096,
  /** Maximum tokens in one anti-entropy request for records: 8 KiB in total. */
  merkleTokensPerRequest: 1_024,
  /** Maximum tokens that a key count lists for one range, because its index cannot decide them: 64 KiB in a full reply. */
  undecidedTokensPerRange: 32,
  /**
   * The maximum number and length of the top-level key prefixes (key-branch.ts) that an index stores as text. For other prefixes it stores
   * only a hash. The web console shows up to 1,000 prefixes per database, so `branchesMax` is enough for several databases.
   */
  branchesMax: 4_096,
  branchBytesMax: 255,
  /**
   * Maximum time that a request waits in any per-key queue. It is long enough to outlast a slow command, and exceeds most clients'
   * timeouts.
   */
  queueWaitMsMax: 30_000,
  /**
   * An update that arrives within this time after a Paxos round has begun may still join it, as the clients of the previous round do. It then
   * gets the round's timestamp, so `restore --as-of` is inexact by as much.
   */
  lateJoinMsMax: 50,
  /** Maximum keys per internode message. A full client pipeline fits in one message, which the receiver processes in about 0.1 ms. */
  keysPerMessageMax: 128,
} as const;
