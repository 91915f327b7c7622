/** Limits on the storage engine's memory use and background work. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const storageLimits = {
  /** Default maximum size of a value. The setting `valueBytesMax` may raise it up to `valueBytesCeiling`. */
  valueBytesDefault: 8 * mebibyte,
  /**
   * During a network partition, several replicas may each accept siblings of one key. The size limit of a record is
   * divided among this many replicas, so that the merged record still fits.
   */
  siblingWritersMax: 4,
  /** The highest allowed `valueBytesMax`. A larger value would block a peer connection for too long, so applications should split it. */
  valueBytesCeiling: 64 * mebibyte,
  /** The maximum number of distinct writers (coordinators) whose versions one store may hold. An index slot has 16 bits for the writer. */
  actorsMax: 0xfff0,
  /**
   * The maximum bytes of entries queued for the log. Further writes are refused with `OVERLOADED`. The limit leaves room for two hints of a
   * maximum-size value, in addition to small writes.
   */
  logQueueBytesMax: 160 * mebibyte,
  /**
   * The maximum bytes of the log's tail that are cached in memory for reads. This fits a few hundred thousand small records. The buffer
   * grows with the log, up to this size.
   */
  logTailBytes: 24 * mebibyte,
  /** The same in a small container. Older entries come from the page cache, which the kernel can reclaim. */
  logTailBytesScarce: 8 * mebibyte,
  /**
   * Group commit delays the next fsync by `commitDelayMs` if at least `commitDelayArrivalsMin` clients are writing concurrently. The delay
   * collects more writes, which saves fsyncs and reply messages. There is no delay if a log write takes less than `commitDelayWriteMsMin`.
   * With so fast a disk, or with fewer clients, the delay would cost more than it saves.
   */
  commitDelayArrivalsMin: 3,
  commitDelayMs: 1,
  commitDelayWriteMsMin: 4,
  /** How long a read waits for a key that a direct commit holds. A commit takes less time, even on a busy machine. */
  heldKeyWaitMsMax: 200,
  /** The maximum number of small batches that may overtake a large batch in the log's write queue. */
  largeBatchOvertakesMax: 8,
  /** The maximum number of entries in one group commit. Adding them to the index blocks the event loop for a few milliseconds. */
  batchEntriesMax: 4_096,
  /** Records up to this size are copied into the batch's buffer. Larger records are written directly from their own arrays. */
  batchCopyBytesMax: 16 * kibibyte,
  /** The maximum size of a batch buffer that is kept for reuse. A larger buffer is freed once its batch is written. */
  batchBufferBytesMax: mebibyte,
  /**
   * The default maximum size of a log segment: large enough to keep the number of segments low, and small enough to compact in a second.
   */
  segmentBytesDefault: 64 * mebibyte,
  /**
   * On a small disk, segments shrink so that `segmentsPerDiskMin` of them fit. They are never smaller than `segmentBytesMin`. The log's
   * reserved space and the compaction threshold shrink in proportion.
   */
  segmentBytesMin: mebibyte,
  segmentsPerDiskMin: 32,
  /**
   * The default for how much the log must grow between two checkpoints. The threshold is higher for a large index (checkpoint-schedule.ts).
   */
  checkpointAfterBytesDefault: 64 * mebibyte,
  /** The bytes of index tables that a checkpoint copies per event-loop tick. That takes half a millisecond. */
  checkpointTickBytes: 256 * kibibyte,
  /** Bytes of a segment that recovery reads in one call. */
  segmentReadBytes: mebibyte,
  /**
   * The space that a backup without hard links must leave free for the writes that arrive while its copy exists. A larger log takes longer
   * to copy. The minimum covers the current segment and the next.
   */
  backupCopyHeadroom: { fractionOfLog: 1 / 10, segmentsMin: 2 },
  /** Maximum attempts per read during recovery, since read errors may be transient. If all attempts fail, the data is treated as lost. */
  recoveryReadAttemptsMax: 4,
  /** Bytes of a segment that compaction reads in one call. Processing them blocks the event loop for about 2 ms. */
  maintenanceReadBytes: 256 * kibibyte,
  /** The number of entries that compaction processes per event-loop tick. That takes about a millisecond. */
  maintenanceEntriesPerTick: 256,
  /**
   * The normal fraction of event-loop time for compaction. It is enough for 30,000 small entries per second, which is three times the write
   * rate of a busy node.
   */
  maintenanceCpuFraction: 0.1,
  /** The maximum fraction of event-loop time for compaction. It applies when a lot of garbage has accumulated in the log. */
  maintenanceCpuFractionMax: 0.4,
  /**
   * The bytes that background work writes to a large file between two fsyncs. The amount is small because a long fsync delays clients'
   * writes.
   */
  maintenanceSyncBytes: 256 * kibibyte,
  /** The default limit on compaction I/O, in bytes read and written per second. It is twenty times the write rate of a busy node. */
  compactionBytesPerSecondDefault: 32 * mebibyte,
  /** The default amount of garbage that may accumulate in the log before compaction starts, as a multiple of the segment size. */
  compactionDeadSegmentsDefault: 4,
  /** The interval between scans of the index for expired values. It is short compared with the time for which these values are kept anyway. */
  expiryScanIntervalMs: 30_000,
  /** The assumed size of the log entry of a stub (core/record/expired-stub.ts): the headers, a short key and a node id. */
  typicalStubEntryBytes: 96,
  /** The number of index slots that compaction scans for live entries per event-loop tick. That takes half a millisecond. */
  compactionScanSlotsPerTick: 16_384,
  /**
   * The number of index slots that compaction updates per event-loop tick. That takes a millisecond if the slots are far apart in memory.
   */
  compactionSlotsPerTick: 256,
  /** The number of index slots scanned per event-loop tick when removing a B+tree's obsolete pages. That takes a millisecond. */
  pageSlotsPerTick: 8_192,
  /** The number of index slots that a sweep of the index (`SlotIterator`) reads per event-loop tick. That takes a millisecond. */
  sweepSlotsPerTick: 32_768,
  /**
   * The maximum number of index slots that are visited without yielding, to compute a partition's Merkle hash up to a given timestamp. That
   * takes three milliseconds. If more slots would be needed, the partition is hashed over several event-loop ticks.
   */
  hashSlotsMax: 65_536,
  /** In a sweep, reading a record from the log costs as much as reading this many slots. */
  sweepSlotsPerRead: 256,
  /**
   * The maximum number of index slots that a prefix scan visits per event-loop tick, and per page of results. One tick's slots take a
   * millisecond or two.
   */
  filteredSlotsPerTick: 262_144,
  filteredSlotsMax: 8_388_608,
  /** The maximum number of index slots in a range whose keys are counted. A request for the most ranges then takes about 64 time slices. */
  countedSlotsMax: 4_096,
  /** The maximum number of log segments in one store. An index slot has 16 bits for the segment. */
  segmentsMax: 0xffff,
  /**
   * The bytes of zeros by which the active segment is extended at a time, ahead of the writes. A batch larger than
   * `preallocationBatchBytesMax` does not trigger this preallocation.
   */
  preallocatedBytes: mebibyte,
  preallocationBatchBytesMax: 32 * 1024,
  /**
   * The size of a slot of the doublewrite buffer (log/doublewrite.ts), as a fraction of the segment size and at most. Copying more would
   * take longer than a second fsync.
   */
  doublewriteSlotFraction: 1 / 64,
  doublewriteSlotBytesMax: 64 * kibibyte,
  /** The size of a disk page; it must be a power of two. Before a partial write to an uncached page, the OS has to read the page. */
  diskPageBytes: 4_096,
  /**
   * The free space that a full disk needs before it accepts writes again, as a fraction of the segment size. With less, the node would flap
   * between full and writable.
   */
  diskMarginFraction: 1 / 16,
  /**
   * While the disk is full, trial writes check whether space has been freed. This is the delay before each trial. A trial may briefly use
   * up all free space.
   */
  diskProbeIntervalMs: 5_000,
  /** The pause between checks for deleted segment files. Each file takes one `stat`, so a log of over 1,000 segments gets longer pauses. */
  unlinkCheckMs: 1_000,
  unlinkCheckMsPerSegment: 1,
  /** The bytes that a trial on a full disk writes in one call. */
  diskProbeBytes: 256 * kibibyte,
  /** The disk space reserved for small files such as `node-state.json`. */
  reserveBytes: 64 * kibibyte,
  /** The bytes written in one call when reserving disk space for the log. */
  reserveWriteBytes: 256 * kibibyte,
  /** The largest write intent that may use the reserve. An intent copies the value that it deletes, so large ones would leave no room for tombstones. */
  reserveIntentBytesMax: kibibyte,
  /** The log's reserved space grows with the log, in increments of this fraction of the segment size. */
  reserveStepFraction: 1 / 16,
  /** The maximum number of obsolete segment files that are kept for reuse. One compaction usually frees about this many. */
  spareFilesMax: 5,
  /** The share of the disk's free space that the history may take. The rest absorbs a burst of writes without ending the history. */
  historyFreeSpaceFraction: 1 / 4,
  /** How far ahead of the clock a history may start. It is far more than the skew of clocks that work. */
  historyFutureMsMax: 60_000,
  /**
   * The maximum number of corrupt log ranges that are reported to the operator. The `quarantine` directory also holds the ranges beyond
   * this limit.
   */
  quarantinedRangesMax: 100,
  /** The maximum number of entries in one page of a scan. Each entry's key has to be read from the log. */
  scanPageMax: 1_000,
  /** When a range of tokens is read, this many records are processed per event-loop tick. That takes half a millisecond. */
  rangeRecordsPerTick: 64,
  /**
   * The maximum number of records in one page of a token range. A page may exceed it to include all records of one token. The receiver
   * decodes a page without yielding, in a millisecond or two.
   */
  rangeRecordsMax: 512,
  /** The bytes that a scrub reads between two checks of its rate limit. That takes two milliseconds. */
  scrubPageBytes: 128 * kibibyte,
  /** Log entries that are closer together than this are fetched in one read, since copying the gap is cheaper than another system call. */
  readGapBytesMax: 4 * kibibyte,
  /** Reads up to this size are synchronous. A read from the page cache then takes 1 µs, compared with 16 µs through the thread pool. */
  synchronousReadBytesMax: 64 * kibibyte,
  /**
   * The maximum bytes of hints that one read loads into memory. A read always returns at least one hint, even if that hint exceeds the
   * limit.
   */
  hintReadBytesMax: 8 * mebibyte,
  /** The bytes of records per batch when importing data from an earlier storage engine's format. */
  conversionBatchBytes: 1 * mebibyte,
  /**
   * The maximum size of one section of a checkpoint. A section is read into memory whole, and computing its checksum blocks the event loop
   * for about 0.2 ms.
   */
  sectionBytesMax: 256 * kibibyte,
  /** Maximum size of `cluster.json`. It fits three cluster records, each with 65,536 partitions of eight replicas. */
  clusterFileBytesMax: 8 * mebibyte,
  /** Maximum size of `node-state.json`, which has a few short fields. */
  nodeStateBytesMax: 16 * kibibyte,
  /**
   * Maximum size of `known-peers.json`. The current members, plus an equal number of former members, take at most 70 KiB.
   *
   * compat(0.1.0): the limit is much higher because earlier releases kept all former members until the next restart.
   */
  knownPeersBytesMax: 8 * mebibyte,
  /**
   * The minimum interval between two saves of the peers' log lengths to `known-peers.json`. Each save takes two fsyncs. A crash loses at
   * most one interval's updates.
   */
  knownPeersSaveIntervalMs: 5_000,
  /**
   * The number of keys that are cached in memory, so that key comparisons need not read the log. It must be a power of two. The cache takes
   * 17 MiB.
   */
  keyCacheSlots: 262_144,
  /** The size of the separate key cache for Paxos promises. Promises are short-lived, but a transaction has one for each key. */
  promiseKeyCacheSlots: 16_384,
} as const;
