/** Limits of the real (not simulated) network and disk: peer connections, handshakes and locks. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const networkLimits = {
  /**
   * Maximum bytes queued for one peer's socket: 1.5 times the largest value size. Further frames are rejected, and writes for that peer are
   * stored as hints.
   */
  peerQueueBytesMax: 96 * mebibyte,
  /**
   * Frames up to this size are copied into a buffer shared with the other frames sent in the same tick. Larger frames are written without
   * copying, which is cheaper for them.
   */
  peerCopiedFrameBytesMax: 16 * kibibyte,
  /** Size of the buffer that batches outgoing frames for a peer. It is large enough for the frames of one busy event loop tick. */
  peerSlabBytes: 64 * kibibyte,
  /** Backoff between attempts to reach a peer. The maximum is short enough to find a restarted node soon. */
  reconnectDelayMsMin: 50,
  reconnectDelayMsMax: 2_000,
  /**
   * Normally only one node of each pair dials. While the two are disconnected, the other node also dials at this interval, to find out
   * whether it is still a member of the cluster.
   */
  probeIntervalMs: 5_000,
  /** A name look-up that takes this long is slow, and the name's last known addresses are dialled. A resolver's shortest timeout is 1 s. */
  lookupSlowAfterMs: 500,
  /** How long a connection attempt waits for a name without a known address. It is below the handshake timeout, so that the log names the cause. */
  lookupWaitMsMax: 4_000,
  /** Maximum number of host names whose addresses are remembered. It is far above the number of nodes in all regions. */
  lookupNamesMax: 4_096,
  /** The reconnect backoff resets to its minimum once a connection has lasted this long. */
  connectionStableAfterMs: 5_000,
  /** Idle time after which the kernel sends TCP keepalive probes to a peer. */
  keepAliveProbeAfterMs: 10_000,
  /** Time allowed for sending queued frames when a node stops. */
  peerStopFlushMs: 500,
  /** Minimum interval between log lines about failed or refused connections, per peer. */
  connectionLogIntervalMs: 1_000,
  /**
   * Maximum number of remote addresses or nodes whose last connection refusal is remembered, so that a repeated refusal is logged only
   * once.
   */
  connectionLogSourcesMax: 512,
  /** Maximum client and peer connections per node. Each uses about 10 KiB of memory. */
  connectionsMax: 10_000,
  /** Further connections, for peers and monitoring. Refused clients take a place too until their first request, so a burst of them must fit. */
  reserveConnectionsMax: 512,
  /** A connection is not evicted before this age, so that it has time for its first request. */
  evictionAgeMsMin: 1_000,
  /** Minimum interval between log lines about the connection limit, which a leak can keep reaching for days. */
  connectionLimitLogIntervalMs: 60_000,
  /** Idle time after which the kernel sends TCP keepalive probes to a client, as in Redis. */
  tcpKeepAliveMs: 300_000,
  /**
   * The listen backlog, which the operating system may cap. It is large because clients that have timed out reconnect all at once, and a
   * client that finds the backlog full waits a second before retrying.
   */
  connectionsBacklogMax: 4_096,
  /** Time allowed for a new connection to send enough bytes to identify its protocol, measured from its first byte. */
  sniffTimeoutMs: 10_000,
  /**
   * Maximum number of peer connections with an unfinished handshake. Above it, the oldest is closed. It is twice the number of connections
   * that a whole cluster can open to one node concurrently.
   */
  peerHandshakesMax: 512,
  /** Minimum interval between two checks of a node's certificate files; a check takes 20 µs. */
  peerCertificateCheckMs: 5_000,
  /** Maximum size of a certificate file: enough for hundreds of certificates. */
  peerCertificateFileBytesMax: mebibyte,
  /** Interval at which the process that has locked a data directory rewrites the lock file as a heartbeat. Each write is only 200 bytes. */
  lockHeartbeatMs: 3_000,
  /**
   * A lock holder in another container or on another machine is presumed dead if its lock file stays unchanged for this long (five missed
   * heartbeats). After a crash, a node that restarts in a new container has to wait this long.
   */
  lockStaleAfterMs: 15_000,
  /** Interval between checks of a lock file that may be stale. */
  lockPollMs: 250,
  /** A large file is deleted in steps that each free this many bytes. Each step blocks fsyncs, for about a millisecond on ext4. */
  removalStepBytes: mebibyte,
  /** Pause between the steps of deleting a large file. Deleting 64 MiB takes 0.2 s. */
  removalPauseMs: 2,
  /**
   * Writes up to this size are synchronous: copying them to the page cache is faster than a thread pool call. Fsyncs stay
   * asynchronous.
   */
  synchronousWriteBytesMax: 256 * kibibyte,
  /** Size of the chunks in which a backup snapshot is sent. The node serves other requests between chunks. */
  snapshotChunkBytes: 4 * mebibyte,
  /** A backup snapshot is deleted after this long without readers, because it pins disk space that compaction would otherwise free. */
  snapshotIdleMs: 600_000,
} as const;
