/**
 * Limits that several layers share; most layers have a file such as `storage-limits.ts` for their own limits.
 * Every queue, retry, batch, frame and cache has its limit in one of these files. Operators may change the
 * limits of `config.ts`.
 */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const limits = {
  /** Maximum key length. With percent-encoding a key still fits into a request line (16 KiB headers). */
  keyBytesMax: 4 * kibibyte,
  /** Space in an internode frame in addition to the value: header, key, actor and content type. */
  frameOverheadBytes: 64 * kibibyte,
  /** Larger frames are sent in pieces of this length, with other frames between them: a millisecond on a network of 1 Gbit/s. */
  peerPieceBytes: 128 * kibibyte,
  /** Bytes of a new connection that identify its protocol: more than the longest command name, or the scheme of a URL. */
  firstBytesMax: 64,
  /** A peer connection has this long to complete its handshake. */
  handshakeTimeoutMs: 5_000,
  /** A connected peer that was silent for this long may be dead: heartbeats come every 500 ms. */
  peerPresentMs: 3_000,
  /** The initial limit on client requests in flight, before a node has measured their latency. */
  admissionLimitStart: 256,
  /** Minimum limit on client requests in flight: enough to share one fsync of a slow disk. */
  admissionLimitMin: 32,
  /** Maximum limit on client requests in flight. Together with `admissionQueueMax` it makes up `requestsInFlightMax`. */
  admissionLimitMax: 4_096,
  /** An average latency below this is no sign of overload: a batch of writes, or other work on the machine, takes as long. */
  admissionTargetMsMin: 40,
  /** Partitions of one cluster: the placement table is in memory and travels as one message. */
  partitionsMax: 1 << 16,
  /** Members of one cluster: with more, a connection for each pair would cost too much. */
  membersMax: 256,
  /** Key prefixes with their own home region: each record is compared with all of them. */
  homesMax: 64,
  /** Bytes of one group commit: one write and one fsync. A larger entry is written alone, so that small entries need not wait for it. */
  batchBytesMax: 1 * mebibyte,
  /** Tombstone GC watermarks (floors) in one message: 10 KiB. */
  floorsPerMessage: 1_024,
  /** Index slots that are read per time slice to compute the Merkle hash of a range: about a millisecond. */
  treeSlotsPerTurn: 16_384,
  /** Versions in one list, not counting extra versions that share its last token: 28 bytes each on the wire. */
  treeVersionsMax: 4_096,
  /** Hint bytes for one unreachable replica, and in total. Anti-entropy repairs the writes that get no hint. */
  hintBytesPerTargetMax: 256 * mebibyte,
  hintBytesMax: 1024 * mebibyte,
  hintReplayBatchMax: 1_024,
  /** Replies up to this size measure the latency of a peer; larger replies measure its bandwidth. */
  sampledReplyBytesMax: 16 * kibibyte,
  /** Token ranges in one anti-entropy request for Merkle hashes or version lists: 4 KiB. */
  treeRangesPerRequest: 256,
  /** Versions in one reply: 80 KiB. */
  treeVersionsPerReply: 4_096,
  /** Records that one request asks for by their tokens: 8 KiB of request. */
  treeTokensPerRequest: 1_024,
  /**
   * How many first key segments (key-branch.ts) an index keeps by name, and the maximum length of a name. Further segments are known
   * only by a hash. The console shows a thousand per database, so this is enough for several databases.
   */
  branchesMax: 4_096,
  branchBytesMax: 255,
  /** Maximum wait of a request in any per-key queue. It allows for a slow command ahead of it; by then most clients have given up. */
  queueWaitMsMax: 30_000,
  /** Keys in one message between nodes: a full pipeline, and about a tenth of a millisecond for the receiver. */
  keysAtOnceMax: 128,
} as const;
