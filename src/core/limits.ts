/**
 * Limits that several layers share; most layers have a file such as `storage-limits.ts` for their own limits.
 * Every queue, retry, batch, frame and cache has its limit in one of these files. Operators may change the
 * limits of `config.ts`.
 */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const limits = {
  /** Longest key. With percent-encoding it still fits into a request line (16 KiB headers). */
  keyBytesMax: 4 * kibibyte,
  /** Room in an internode frame beside the value: header, key, texts. */
  frameOverheadBytes: 64 * kibibyte,
  /** Longer frames are sent in pieces of this length, with other frames between them: a millisecond on a network of 1 Gbit/s. */
  peerPieceBytes: 128 * kibibyte,
  /** Bytes of a new connection that tell its protocol: more than the longest command name, or the scheme of a URL. */
  firstBytesMax: 64,
  /** A peer connection has this long to complete its handshake. */
  handshakeTimeoutMs: 5_000,
  /** A connected peer that was silent for this long may be dead: heartbeats come every 500 ms. */
  peerPresentMs: 3_000,
  /** Client requests under way at once in a new node, before it has measured how long requests take. */
  admissionLimitStart: 256,
  /** Least number of client requests under way at once: enough to share a sync of a slow disk. */
  admissionLimitMin: 32,
  /** Greatest number of client requests under way at once. With `admissionQueueMax` it makes up `requestsInFlightMax`. */
  admissionLimitMax: 4_096,
  /**
   * Average times below this are no sign of overload: a batch of writes, or other work of the machine, takes
   * as long.
   */
  admissionTargetMsMin: 40,
  /** Partitions of one cluster: the placement table is in memory and travels as one message. */
  partitionsMax: 1 << 16,
  /** Members of one cluster: with more, a connection for each pair would cost too much. */
  membersMax: 256,
  /** Key prefixes with a home of their own: each record is compared with all of them. */
  homesMax: 64,
  /**
   * Bytes of one group commit: one write and one sync. A longer entry is written alone, so that short ones need not wait for it.
   */
  batchBytesMax: 1 * mebibyte,
  /** Floors in one message: 10 KiB. */
  floorsPerMessage: 1_024,
  /** Index slots that a sum over tokens reads before it lets other work run: about a millisecond. */
  treeSlotsPerTurn: 16_384,
  /** Versions in one list, apart from further ones with its last token: 28 bytes each on the wire. */
  treeVersionsMax: 4_096,
  /** Hint bytes for one absent owner, and in total. Anti-entropy repairs the writes that get no hint. */
  hintBytesPerTargetMax: 256 * mebibyte,
  hintBytesMax: 1024 * mebibyte,
  hintReplayBatchMax: 1_024,
  /** Replies up to this size measure the latency of a peer; longer ones measure the bandwidth. */
  sampledReplyBytesMax: 16 * kibibyte,
  /** Token ranges in one comparison of sums or versions: 4 KiB of request. */
  treeRangesPerRequest: 256,
  /** Versions in one reply: 80 KiB. */
  treeVersionsPerReply: 4_096,
  /** Records that one request asks for by their tokens: 8 KiB of request. */
  treeTokensPerRequest: 1_024,
  /**
   * Branches of keys whose names an index keeps, and the length of a name. Others are known by a hash. There is room for the
   * thousand that the console shows, in several databases.
   */
  branchesMax: 4_096,
  branchBytesMax: 255,
  /**
   * Longest wait of a request in any queue of one key. It leaves time for a long command ahead of it; by then most clients have
   * given up.
   */
  queueWaitMsMax: 30_000,
  /** Keys in one message between nodes: a full pipeline, and about a tenth of a millisecond for the receiver. */
  keysAtOnceMax: 128,
} as const;
