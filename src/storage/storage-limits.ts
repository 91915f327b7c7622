/** Limits of the store: for memory, and for background work. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const storageLimits = {
  /** Default maximum size of a value. The setting `valueBytesMax` may raise it up to `valueBytesCeiling`. */
  valueBytesDefault: 8 * mebibyte,
  /**
   * The number of replicas that may each accept siblings of one key during a network partition, without the merged record exceeding the
   * size limit.
   */
  siblingWritersMax: 4,
  /** A larger value would block a peer connection for too long. Applications should split it. */
  valueBytesCeiling: 64 * mebibyte,
  /** Distinct coordinators whose versions one store may hold, since an index slot has 16 bits for them. */
  actorsMax: 0xfff0,
  /**
   * Bytes of appended entries that are queued for the log. Further writes are refused as OVERLOADED. The queue fits hints of the
   * largest value for two replicas, in addition to small writes.
   */
  logQueueBytesMax: 160 * mebibyte,
  /** Bytes of the log's tail that stay in memory for reads: a few hundred thousand small records. The buffer grows with the log. */
  logTailBytes: 24 * mebibyte,
  /**
   * With at least this many clients whose writes share fsyncs, the next fsync is delayed a little, to include more writes. This
   * saves fsyncs and replies. With two clients, or while the log takes less than `commitDelayFromWriteMs` for a write, the delay
   * would cost more than it saves.
   */
  commitDelayFromArrivals: 3,
  commitDelayMs: 1,
  commitDelayFromWriteMs: 4,
  /** Number of batches of small entries that may overtake a large batch before the large batch is written. */
  longBatchOvertakenMax: 8,
  /** Entries in one group commit. Adding them to the index takes a few milliseconds, and blocks other work. */
  batchEntriesMax: 4_096,
  /** Records up to this size are copied into the buffer of the batch; larger records are written from their own arrays. */
  batchCopyBytesMax: 16 * kibibyte,
  /** Larger batch buffers are freed after their batch. */
  batchBufferBytesMax: mebibyte,
  /** Default size of a full segment: large enough to keep segments few, and small enough to be compacted in a second. */
  segmentBytesDefault: 64 * mebibyte,
  /** On a small disk segments are smaller. The log's reserve and the dead bytes that may accumulate shrink with them. */
  segmentBytesMin: mebibyte,
  segmentsOfDiskMin: 32,
  /** Default minimum growth of the log between checkpoints. A larger index needs more growth (checkpoint-schedule.ts). */
  checkpointAfterBytesDefault: 64 * mebibyte,
  /**
   * Bytes of index tables copied for a checkpoint per event-loop tick: half a millisecond.
   */
  checkpointTurnBytes: 256 * kibibyte,
  /** Bytes of a segment that recovery reads in one call. */
  segmentReadBytes: mebibyte,
  /** Bytes of a segment that compaction reads in one call. Handling them blocks requests for about 2 ms. */
  maintenanceReadBytes: 256 * kibibyte,
  /** Entries that compaction handles per event-loop tick: about a millisecond. */
  maintenanceEntriesPerTurn: 256,
  /**
   * Share of the event loop's time for compaction. That is enough for 30,000 small entries a second, three times the writes of a
   * busy node.
   */
  maintenanceShare: 0.1,
  /** Maximum share of time for compaction, when many dead bytes have accumulated. */
  maintenanceShareMax: 0.4,
  /** Bytes of a large file that are written between two fsyncs. A client's write has to wait for each of these fsyncs. */
  maintenanceSyncBytes: 256 * kibibyte,
  /** Default for the bytes that compaction reads and writes a second: twenty times the writes of a busy node. */
  compactionBytesPerSecondDefault: 32 * mebibyte,
  /** Default for the dead bytes that may accumulate before compaction, in full segments. */
  compactionDeadSegmentsDefault: 4,
  /** Index slots that compaction reads per event-loop tick, to find live entries: half a millisecond. */
  compactionSlotsSeenPerTurn: 16_384,
  /** Index slots that compaction changes per event-loop tick: a millisecond if they are far apart in memory. */
  compactionSlotsPerTurn: 256,
  /** Index slots that the removal of a tree's dead pages reads per event-loop tick: a millisecond. */
  pageSlotsPerTurn: 8_192,
  /** Index slots that a sweep of the index (`SlotWalk`) reads per event-loop tick: a millisecond. */
  sweptSlotsPerTurn: 32_768,
  /**
   * Index slots near recent versions that the Merkle hash of a partition up to a time may visit without yielding: three milliseconds.
   * With more, the partition is hashed in slices.
   */
  recentSlotsMax: 65_536,
  /** In a sweep, reading a record from the log costs as much as reading this many slots. */
  sweptSlotsPerRead: 256,
  /** Index slots that a listing by prefix visits per event-loop tick (a millisecond or two), and at most for one page. */
  filteredSlotsPerTurn: 262_144,
  filteredSlotsMax: 8_388_608,
  /** Segments of one store, since an index slot has 16 bits for them. */
  segmentsMax: 0xffff,
  /** Bytes of zeros preallocated at a time past the end of a growing segment. Larger batches get no preallocation. */
  preallocatedBytes: mebibyte,
  preallocatedForBytesMax: 32 * 1024,
  /** Size of a disk page, which the OS must read before a partial write unless it is cached. A power of two. */
  diskPageBytes: 4_096,
  /**
   * Free space that makes a full disk writable again, as a share of a segment. With less, the node would flap between full and
   * writable.
   */
  diskMarginShare: 1 / 16,
  /** Pause between a refused write and the first trial write, and between trials. A trial takes all free space for a moment. */
  diskTrialPauseMs: 5_000,
  /** Bytes that a trial writes at a time. */
  diskTrialBytes: 256 * kibibyte,
  /** Space reserved for small files such as `node-state.json`. */
  reserveBytes: 64 * kibibyte,
  /** Zeros of the log's reserve that are written in one call. */
  reserveWriteBytes: 256 * kibibyte,
  /** The reserve grows with the log, each time by this share of a segment. */
  reserveStepShare: 1 / 16,
  /** Files of dead segments that are kept to be overwritten: usually as many as one compaction frees. */
  spareFilesMax: 5,
  /** Corrupt ranges that are shown to the operator. The folder `quarantine` has all of them. */
  quarantinedMax: 100,
  /** Entries in one page of a scan, each of which needs a read of its key. */
  scanPageMax: 1_000,
  /** Records that a read of a token range handles per event-loop tick: half a millisecond. */
  treeRecordsPerTurn: 64,
  /** Records in one page, plus any further records with the last token. The receiver decodes them at once, in a millisecond or two. */
  treeRecordsMax: 512,
  /** Bytes that a scrub reads before it checks its rate: two milliseconds of work. */
  scrubPageBytes: 128 * kibibyte,
  /** Entries closer than this are read together, since copying the gap is cheaper than another call. */
  readGapBytesMax: 4 * kibibyte,
  /** Reads up to this size go straight to the page cache (1 µs against 16 µs through the thread pool). */
  synchronousReadBytesMax: 64 * kibibyte,
  /** Bytes of hints that one read returns, but always at least one hint. All of them are in memory at once. */
  hintReadBytesMax: 8 * mebibyte,
  /** Bytes of records that the conversion of an earlier engine merges at a time. */
  conversionBatchBytes: 1 * mebibyte,
  /**
   * Length of one section of a checkpoint. A whole section is in memory while it is read, and its checksum blocks the event
   * loop for about 0.2 ms.
   */
  sectionBytesMax: 256 * kibibyte,
  /** Maximum size of `cluster.json`: three records of 65,536 partitions with eight replicas each. */
  clusterFileBytesMax: 8 * mebibyte,
  /** Maximum size of `node-state.json`, which has a few short fields. */
  nodeStateBytesMax: 16 * kibibyte,
  /**
   * Maximum size of `known-peers.json`. The members and as many former members take at most 70 KiB. compat(0.1.0): earlier releases
   * kept all former members until the next start.
   */
  knownPeersBytesMax: 8 * mebibyte,
  /**
   * Shortest interval between two saves of the lengths of peers' logs. Each takes two fsyncs, and a crash loses at most the last
   * interval.
   */
  knownPeersSaveMs: 5_000,
  /** Number of keys cached in memory, so that a comparison need not read their entries: a power of two, 17 MiB. */
  keysRemembered: 262_144,
  /** Number of keys cached in memory for Paxos promises. Promises are short-lived. */
  promisedKeysRemembered: 4_096,
} as const;
