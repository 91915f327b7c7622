/** Limits on the resources that clients may use on a node: connections, requests, replies and time. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const clientLimits = {
  /** A node aborts its backup copy if the backup command is silent for this long; the command was probably killed. */
  commonMomentMsMax: 60_000,
  /** How long a backup pauses transaction commits while all nodes finish their copies, unless it asks for longer. */
  ledgersHeldMsDefault: 500,
  /** The longest such pause that a backup command may request, for example over a slow network. */
  ledgersHeldMsMax: 10_000,
  /**
   * At the connection limit, connections that have been idle for `idleMsMin` are closed to admit new ones, up to
   * `idleClosedAtOnceMax` at a time.
   */
  idleMsMin: 1_000,
  idleClosedAtOnceMax: 64,
  /** Bytes of replies queued on a client's connection before it is closed as not reading. */
  clientOutputBytesMax: 32 * mebibyte,
  /** Pipelined requests in flight on one connection. */
  clientPipelineMax: 128,
  /** Bytes of request bodies being received over all connections. Past it, bodies are refused. */
  bodyBytesInFlightMax: 256 * mebibyte,
  /** Client requests in flight on one node; past it the reply is OVERLOADED. */
  requestsInFlightMax: 8_192,
  /** Pipelined requests waiting on one connection: as many minimal requests as two socket reads can contain. */
  clientHeldRequestsMax: 4_096,
  /** Replies queued over all connections; past it a GET is answered OVERLOADED before it fetches a value. */
  clientOutputBytesTotalMax: 512 * mebibyte,
  /** A client at its output cap is disconnected if it reads nothing for this long. */
  clientReadStallMs: 5_000,
  /** How long a connection may make no progress while a request or reply is incomplete. */
  clientStallMs: 30_000,
  /** Request line and headers; a key of `keyBytesMax`, percent-encoded, takes 12 KiB of it. */
  httpHeaderBytesMax: 16 * kibibyte,
  /** Timeout for a request's headers. Well-behaved clients send them in one packet. */
  httpHeadersTimeoutMs: 10_000,
  /** Timeout for a whole request: enough for the largest value at 0.5 MiB/s. */
  httpRequestTimeoutMs: 120_000,
  /**
   * Idle connections are kept this long: longer than in the pools of clients (Go: 90 s) and load balancers (up to 600 s). The
   * client must close first, or its request could race with the server closing the connection.
   */
  httpKeepAliveMs: 620_000,
  /** How often the two request timeouts are checked, and so their precision. */
  httpTimeoutCheckMs: 2_000,
  /**
   * A refused upload is read and discarded, so that the refusal is not lost to a TCP reset. This stops when the upload is silent
   * for `httpLingerMs`, or exceeds `httpLingerBytesMax`, which is far more than any value.
   */
  httpLingerMs: 1_000,
  httpLingerBytesMax: 256 * mebibyte,
  /** A value up to this size is sent as one string with its headers (a sixth less CPU than a vectored write). */
  httpInlineBodyBytesMax: 4 * kibibyte,
  /** An unread body up to this size is skipped; for a larger body the connection is closed. */
  httpSkippedBodyBytesMax: 64 * kibibyte,
  /** The grace period for requests in flight when the node stops. */
  httpStopGraceMs: 5_000,
  /** The maximum `Prefer: wait=`, short enough that long polls do not delay a node's shutdown. */
  newsWaitMsMax: 4_000,
  /** How long the reply to a forwarded write waits for the write to replicate back to this region. Long enough for a slow link. */
  shownHereMsMax: 1_000,
  /** Maximum JSON body of an inspection request, not counting a value in it. */
  inspectionBodyBytesMax: 64 * kibibyte,
  /** Maximum `?timeout=`: a client that waits longer has usually lost its connection. */
  requestTimeoutMsMax: 60_000,
  /** Maximum `?ttl=`: a hundred years, far below the 48 bits of an expiry. */
  ttlMsMax: 100 * 365 * 86_400_000,
  /** Entries of one page of `/internal/keys`. */
  keysPageMax: 1_000,
  /** Time limit for one page of keys for a user who may read few of them; the page may then be empty. */
  keysSearchMs: 250,
  /** Redis protocol: the longest inline command, or line that announces a length (as in Redis). */
  redisLineBytesMax: 64 * kibibyte,
  /**
   * Arguments of one request: `MSET` with 256 Ki keys, which take about 100 MiB to process. Redis allows twice as many.
   */
  redisArgumentsMax: 512 * kibibyte,
  /**
   * An argument may exceed the value limit by this much, so that an oversized value gets an error instead of a disconnect.
   */
  redisArgumentRoomBytes: 1 * mebibyte,
  /**
   * Total size of the arguments of one request, and of one connection's running requests: enough for a large `MSET` and the largest
   * value.
   */
  redisRequestBytesMax: 32 * mebibyte,
  /**
   * An oversized argument up to this size is skipped and refused; a larger argument closes the connection, as in Redis.
   */
  redisPassedOverBytesMax: 512 * mebibyte,
  /**
   * Maximum stored size of a hash, set, sorted set or list in one piece. Each command reads all of it, which takes up to a
   * millisecond per thousand entries.
   */
  collectionBytesMax: 1 * mebibyte,
  /**
   * CPU time after which a script or transaction is aborted. Typical scripts take less than a millisecond; cleaning up a large
   * queue takes a few seconds. Other updates of the same keys wait meanwhile.
   */
  operationCpuMsMax: 30_000,
  /** The time slice after which long-running work yields to the event loop. */
  partMsMax: 10,
  /**
   * A script or transaction that cannot yield is aborted after this long: it blocks the node, and peers would consider the node
   * dead after a second and a half.
   */
  unpausedMsMax: 1_000,
  /** A script checks the clock after this many Lua loop iterations, which take less than a millisecond. */
  scriptIterationsUnwatched: 10_000,
  /** Memory of a script, its arguments and their copies included. */
  scriptMemoryBytesMax: 64 * mebibyte,
  /** Scripts that stay loaded, at about 150 KB each: more than a queue library uses regularly. */
  scriptsLoadedMax: 32,
  /** A loaded script may be replaced by a new script if it was not used in this many runs. */
  scriptRunsForgotten: 1_000,
  /** Scripts that a node remembers for `EVALSHA`, and their bytes. Applications have a few dozen. */
  scriptsCachedMax: 1_000,
  scriptCacheBytesMax: 4 * mebibyte,
  /** Maximum size of a script that is stored for all nodes, enough for any queue library. Up to `scriptsCachedMax` are stored. */
  storedScriptBytesMax: 64 * kibibyte,
  /** The buffer in which replies are assembled: enough for one busy connection in one tick. */
  redisOutputSlabBytes: 64 * kibibyte,
  /** A larger value is passed to the socket directly, instead of being copied into that buffer. */
  redisCopiedReplyBytesMax: 16 * kibibyte,
  /**
   * Keys of one `MGET`, `MSET` or `DEL` that are requested at once: enough for batching, but little memory even with the largest
   * values.
   */
  redisKeysAtOnceMax: 16,
  /** `KEYS` is refused past this many keys, since its whole reply is in memory. */
  redisKeysListedMax: 10_000,
  /**
   * `DBSIZE` queries the replicas of all keys while this node holds at most this many keys. Past it, the reply is based on this
   * node's own count.
   */
  redisKeysCountedMax: 20_000,
  /**
   * Distinct wrong passwords from one address within `loginWindowMs`. Past it, only cached credentials are accepted from that
   * address. A client that repeats the same wrong password counts once.
   */
  loginFailuresMax: 10,
  loginWindowMs: 60_000,
  /** Addresses whose failures are counted, and password checks whose results are cached. */
  loginAddressesMax: 10_000,
  loginsRememberedMax: 10_000,
  /**
   * Queued password checks, each of which takes a core for a quarter of a second. The limit is high because all services behind a proxy
   * authenticate again at the same time when a node restarts.
   */
  loginsWaitingMax: 1_000,
  /** How often one kind of refusal is logged, with the number of refusals since the last entry. */
  refusalLogMs: 60_000,
  refusalsLoggedMax: 1_000,
  /** Channels and patterns that one connection subscribes to: about 30 MiB. Redis clients use up to a few thousand. */
  subscriptionsMax: 100_000,
  /** Blocked clients (`BLPOP`) that one atomic update serves. */
  redisWaitersPerChange: 256,
  /**
   * The default and maximum number of stream entries in one read. A consumer group records each entry, and the node is blocked
   * meanwhile.
   */
  streamEntriesAtOnce: 1_000,
  streamEntriesMax: 10_000,
  /**
   * Bytes of one stream read. A client is disconnected once four times as much is queued for it, and its retry would then fetch the same
   * oversized reply.
   */
  streamReadBytesMax: 8 * mebibyte,
  /** The delay before a node retries a blocked client's command if the key's replicas are unreachable. */
  redisWaitRetryMs: 1_000,
  /**
   * If a pop for blocked clients has an unknown outcome, the node keeps trying this long to determine whether it took effect. This outlasts
   * a short network partition.
   */
  redisTakenGraceMs: 10_000,
  /** Pages of the store that one `SCAN` searches for a key that is not deleted. */
  redisScanPagesMax: 16,
  /** Key prefixes that keep siblings (concurrent versions). Limited because each request's key is compared with every prefix. */
  siblingPrefixesMax: 32,
  siblingPrefixLengthMax: 256,
} as const;
