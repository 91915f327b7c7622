/** Limits of the store: for memory, and for background work. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const storageLimits = {
  /** Default for the length of the longest value. The setting `valueBytesMax` may raise it up to `valueBytesCeiling`. */
  valueBytesDefault: 8 * mebibyte,
  /**
   * Owners that may take siblings of one key while they are cut off from each other. The record that joins all these siblings
   * still has a valid length.
   */
  siblingWritersMax: 4,
  /** A longer value would hold up a peer connection for too long. Applications should split it. */
  valueBytesCeiling: 64 * mebibyte,
  /** Distinct coordinators whose versions one store may hold, since an index slot has 16 bits for them. */
  actorsMax: 0xfff0,
  /**
   * Bytes of appended entries that wait for the log. Further writes are refused as OVERLOADED. There is room for hints of the
   * longest value for two owners, beside short writes.
   */
  logQueueBytesMax: 160 * mebibyte,
  /**
   * Bytes of the end of the log that stay in memory for reads: some hundred thousand short records. This memory grows with the
   * log.
   */
  logTailBytes: 24 * mebibyte,
  /**
   * With at least this many clients whose writes share syncs, the next sync is delayed a little, to include more writes. This
   * saves syncs and replies. With two clients, or while the log takes less than `commitDelayFromWriteMs` for a write, the delay
   * would cost more than it saves.
   */
  commitDelayFromArrivals: 3,
  commitDelayMs: 1,
  commitDelayFromWriteMs: 4,
  /** Number of batches of short entries that may pass a long one. After that, the long one is next. */
  longBatchOvertakenMax: 8,
  /** Entries in one group commit. Adding them to the index takes a few milliseconds, and holds up other work. */
  batchEntriesMax: 4_096,
  /** Records up to this size are copied into the buffer of the batch; longer ones are written from their own arrays. */
  batchCopyBytesMax: 16 * kibibyte,
  /** Longer batch buffers are freed after their batch. */
  batchBufferBytesMax: mebibyte,
  /** Default length of a full segment: so long that there are few, and so short that compacting one takes a second. */
  segmentBytesDefault: 64 * mebibyte,
  /** On a small disk segments are shorter. The reserve of the log and the dead bytes that may gather shrink with them. */
  segmentBytesMin: mebibyte,
  segmentsOfDiskMin: 32,
  /** Default for the least growth of the log between checkpoints. A larger index takes more (checkpoint-schedule.ts). */
  checkpointAfterBytesDefault: 64 * mebibyte,
  /**
   * Bytes of index tables copied for a checkpoint between two turns of the event loop: half a millisecond.
   */
  checkpointTurnBytes: 256 * kibibyte,
  /** Bytes of a segment that recovery reads in one call. */
  segmentReadBytes: mebibyte,
  /** Bytes of a segment that compaction reads in one call. Handling them holds up requests for about 2 ms. */
  maintenanceReadBytes: 256 * kibibyte,
  /** Entries that compaction handles between two turns of the event loop: about a millisecond. */
  maintenanceEntriesPerTurn: 256,
  /**
   * Share of the event loop's time for these entries. It handles 30,000 short entries a second, three times the writes of a busy
   * node.
   */
  maintenanceShare: 0.1,
  /** Greatest share of time for compaction, after many dead bytes have gathered. */
  maintenanceShareMax: 0.4,
  /** Bytes of a long file that are written between two syncs. A client's write has to wait for each of these syncs. */
  maintenanceSyncBytes: 256 * kibibyte,
  /** Default for the bytes that compaction reads and writes a second: twenty times the writes of a busy node. */
  compactionBytesPerSecondDefault: 32 * mebibyte,
  /** Default for the dead bytes that may gather before compaction, in full segments. */
  compactionDeadSegmentsDefault: 4,
  /** Index slots that compaction reads between two turns of the event loop, to find live entries: half a millisecond. */
  compactionSlotsSeenPerTurn: 16_384,
  /** Index slots that compaction changes between two turns of the event loop: a millisecond if they are far apart in memory. */
  compactionSlotsPerTurn: 256,
  /** Index slots that the removal of a tree's dead pages reads between two turns: a millisecond. */
  pageSlotsPerTurn: 8_192,
  /** Index slots that a sweep of the index (`SlotWalk`) reads between two turns: a millisecond. */
  sweptSlotsPerTurn: 32_768,
  /** Reading a record from the log takes a sweep as long as reading this many slots. */
  sweptSlotsPerRead: 256,
  /** Index slots that a listing by prefix passes between two turns, in a millisecond or two, and for one page. */
  filteredSlotsPerTurn: 262_144,
  filteredSlotsMax: 8_388_608,
  /** Segments of one store, since an index slot has 16 bits for them. */
  segmentsMax: 0xffff,
  /** Length of the zeros that are written ahead of a growing segment at a time. Longer batches get none. */
  preallocatedBytes: mebibyte,
  preallocatedForBytesMax: 32 * 1024,
  /** Bytes that the system reads to write a part of them, unless they are in memory. A power of two. */
  diskPageBytes: 4_096,
  /**
   * Free room that makes a full disk writable again, as a share of a segment. With less, the node would alternate between both
   * states.
   */
  diskMarginShare: 1 / 16,
  /** Pause between a refused write and the first trial write, and between trials. A trial takes all free room for a moment. */
  diskTrialPauseMs: 5_000,
  /** Bytes that a trial writes at a time. */
  diskTrialBytes: 256 * kibibyte,
  /** Room reserved for small files such as `node-state.json`. */
  reserveBytes: 64 * kibibyte,
  /** Zeros of the log's reserve that are written in one call. */
  reserveWriteBytes: 256 * kibibyte,
  /** The reserve grows with the log, each time by this share of a segment. */
  reserveStepShare: 1 / 16,
  /** Files of dead segments that are kept to be overwritten: usually as many as one compaction frees. */
  spareFilesMax: 5,
  /** Damaged ranges that are shown to the operator. The folder `quarantine` has all of them. */
  quarantinedMax: 100,
  /** Entries in one page of a scan, each of which needs a read of its key. */
  scanPageMax: 1_000,
  /** Records that a read of a token range handles between two turns: half a millisecond. */
  treeRecordsPerTurn: 64,
  /**
   * Records in one page, apart from further ones with its last token. The receiver decodes them at once, in a millisecond or two.
   */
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
   * Length of one section of a checkpoint. A whole section is in memory while it is read, and its checksum holds up the event
   * loop for about 0.2 ms.
   */
  sectionBytesMax: 256 * kibibyte,
  /** Greatest length of `cluster.json`: three records of 65,536 partitions with eight owners each. */
  clusterFileBytesMax: 8 * mebibyte,
  /** Greatest length of `node-state.json`, which has a few short fields. */
  nodeStateBytesMax: 16 * kibibyte,
  /**
   * Greatest length of `known-peers.json`. Members and an equal number of former ones take at most 70 KiB. compat(0.1.0): earlier
   * releases kept all former ones until the next start.
   */
  knownPeersBytesMax: 8 * mebibyte,
  /**
   * Shortest interval between two saves of the lengths of peers' logs. Each takes two syncs, and a crash loses at most the last
   * interval.
   */
  knownPeersSaveMs: 5_000,
  /** Number of keys in memory, whose entries need not be read for a comparison: a power of two, 17 MiB. */
  keysRemembered: 262_144,
  /** Number of keys with claims in memory. Claims end within moments. */
  claimedKeysRemembered: 4_096,
} as const;
