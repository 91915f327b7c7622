/** Limits of the real network and disk: peer connections, handshakes, locks. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const networkLimits = {
  /**
   * Bytes of frames that may wait for the socket of one peer. Further frames are refused, and writes become hints. The limit is 1.5 times
   * the largest value.
   */
  peerQueueBytesMax: 96 * mebibyte,
  /**
   * Frames up to this size are copied into one buffer with the other frames of their tick. Larger frames are written from their own memory,
   * which is cheaper.
   */
  peerCopiedFrameBytesMax: 16 * kibibyte,
  /** Size of the buffer that collects the frames for a peer: enough for a busy tick. */
  peerSlabBytes: 64 * kibibyte,
  /** Backoff between attempts to reach a peer. The maximum is short enough to find a restarted node soon. */
  reconnectDelayMsMin: 50,
  reconnectDelayMsMax: 2_000,
  /**
   * Interval at which a node dials disconnected peers that normally dial it, to find out whether it has been removed from the
   * cluster.
   */
  knockEveryMs: 5_000,
  /** After a connection that lasted this long, the backoff resets to its minimum. */
  connectionStableAfterMs: 5_000,
  /** Idle time after which the kernel sends TCP keepalive probes to a peer. */
  keepAliveProbeAfterMs: 10_000,
  /** Time allowed for sending queued frames when a node stops. */
  peerStopFlushMs: 500,
  /** Minimum interval between two log lines about failing or refused connections of one peer. */
  connectionLogIntervalMs: 1_000,
  /** Number of remote addresses or nodes whose last refusal is remembered, so that each refusal is logged once. */
  connectionLogSourcesMax: 512,
  /** Client and peer connections per node; each costs about 10 KiB. */
  connectionsMax: 10_000,
  /** Idle time after which the kernel sends TCP keepalive probes to a client, as in Redis. */
  tcpKeepAliveMs: 300_000,
  /**
   * The listen backlog, if the system allows this size. Clients that timed out reconnect together, and a client that finds the backlog full
   * retries only after a second.
   */
  connectionsBacklogMax: 4_096,
  /** Time after its first byte within which a connection must identify its protocol. */
  firstBytesTimeoutMs: 10_000,
  /**
   * Maximum of peer connections with an unfinished handshake; above it the oldest is closed. The limit is twice the number that a whole
   * cluster opens at once.
   */
  peerHandshakesMax: 512,
  /** Minimum interval between two checks of a node's certificate files; a check takes 20 µs. */
  peerCertificateCheckMs: 5_000,
  /** Maximum size of a certificate file: enough for hundreds of certificates. */
  peerCertificateFileBytesMax: mebibyte,
  /** Interval at which the holder of a data directory rewrites its lock file. Writing 200 bytes is cheap. */
  lockTouchMs: 3_000,
  /**
   * A lock holder in another container or on another machine counts as dead if its lock file stays unchanged for this long: five
   * missed rewrites. After a crash, a node that restarts in a new container has to wait this long.
   */
  lockStaleAfterMs: 15_000,
  /** Interval between checks of a lock file that may be stale. */
  lockWatchMs: 250,
  /** Bytes of a removed large file that are freed at a time. Fsyncs wait meanwhile, on ext4 for a millisecond. */
  removalPieceBytes: mebibyte,
  /** Pause between two such pieces: 64 MiB take 0.2 s. */
  removalRestMs: 2,
  /**
   * Writes up to this size are synchronous: copying them to the page cache is faster than a thread pool call. Fsyncs stay
   * asynchronous.
   */
  synchronousWriteBytesMax: 256 * kibibyte,
  /** Length of the pieces in which a copy for a backup is sent. The node serves other requests in between. */
  copyPieceBytes: 4 * mebibyte,
  /** A backup copy without readers for this long is removed, since it holds disk space that compaction would free. */
  copyIdleMs: 600_000,
} as const;
