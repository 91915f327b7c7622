/**
 * Limits that several layers share; most layers have a file such as `storage-limits.ts` for their own limits.
 * Every queue, retry, batch, frame and cache has its limit in one of these files. The limits that operators can change are in `config.ts`.
 */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const limits = {
  /** Maximum key length. Even when percent-encoded, such a key fits within the 16 KiB limit on HTTP headers. */
  keyBytesMax: 4 * kibibyte,
  /** Bytes allowed in an internode frame in addition to the value, for the header, key, writer id and content type. */
  frameOverheadBytes: 64 * kibibyte,
  /**
   * Maximum size of a frame fragment. Larger frames are split, so that other frames can be interleaved. Sending one fragment takes a
   * millisecond at 1 Gbit/s.
   */
  peerPieceBytes: 128 * kibibyte,
  /** Maximum bytes inspected to detect the protocol of a new connection. This exceeds the longest command name or URL scheme. */
  firstBytesMax: 64,
  /** Timeout for the handshake of a peer connection. */
  handshakeTimeoutMs: 5_000,
  /** A connected peer that has been silent for this long may be dead, since heartbeats arrive every 500 ms. */
  peerPresentMs: 3_000,
  /** The initial limit on client requests in flight, before a node has measured their latency. */
  admissionLimitStart: 256,
  /** Minimum limit on client requests in flight. It keeps group commits large enough to be efficient on a slow disk. */
  admissionLimitMin: 32,
  /** Maximum limit on client requests in flight. Together with `admissionQueueMax` it makes up `requestsInFlightMax`. */
  admissionLimitMax: 4_096,
  /** Minimum average latency that counts as overload. Lower latencies can be caused by a single write batch or by other processes. */
  admissionTargetMsMin: 40,
  /** Maximum partitions in a cluster. The placement table must fit in memory and in one message. */
  partitionsMax: 1 << 16,
  /** Maximum members in a cluster. With more, a full mesh of connections would cost too much. */
  membersMax: 256,
  /**
   * Maximum number of key prefixes with their own home region. The limit is low because each record's key is compared with every prefix.
   */
  homesMax: 64,
  /**
   * Maximum bytes in a group commit (one write, one fsync). A larger entry is written alone, so that small entries need not wait for it.
   */
  batchBytesMax: 1 * mebibyte,
  /** Maximum tombstone GC watermarks (floors) in one message. They take 10 KiB. */
  floorsPerMessage: 1_024,
  /** Maximum index slots read per time slice when computing the Merkle hash of a range. Reading them takes about a millisecond. */
  treeSlotsPerTurn: 16_384,
  /**
   * Maximum versions in one page of `listVersions`, at 28 bytes each on the wire. A page may exceed it to include all versions of its last
   * token.
   */
  treeVersionsMax: 4_096,
  /** Maximum bytes of hints stored for one unreachable replica, and for all replicas. Anti-entropy repairs the writes that get no hint. */
  hintBytesPerTargetMax: 256 * mebibyte,
  hintBytesMax: 1024 * mebibyte,
  hintReplayBatchMax: 1_024,
  /** Maximum size of a reply that is used to estimate a peer's latency. The time for a larger reply mostly reflects bandwidth. */
  sampledReplyBytesMax: 16 * kibibyte,
  /** Maximum token ranges in one anti-entropy request for Merkle hashes or version lists. They take 4 KiB. */
  treeRangesPerRequest: 256,
  /** Maximum versions listed in one anti-entropy reply. They take 80 KiB. */
  treeVersionsPerReply: 4_096,
  /** Maximum tokens in one anti-entropy request for records. They take 8 KiB. */
  treeTokensPerRequest: 1_024,
  /**
   * The maximum number and length of the top-level key prefixes (key-branch.ts) that an index stores as text. For other prefixes it stores
   * only a hash. The web console shows a thousand prefixes per database, so this is enough for several databases.
   */
  branchesMax: 4_096,
  branchBytesMax: 255,
  /**
   * Maximum time that a request waits in any per-key queue. It is long enough to outlast a slow command, and exceeds most clients'
   * timeouts.
   */
  queueWaitMsMax: 30_000,
  /** Maximum keys per internode message. It fits a full client pipeline, and takes the receiver about 0.1 ms to process. */
  keysAtOnceMax: 128,
} as const;
