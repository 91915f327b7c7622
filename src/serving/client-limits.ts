/** Limits on the resources that clients may use on a node: connections, requests, replies and time. */

import { valueLimits } from '../values/value-limits.ts';

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const clientLimits = {
  /** A node aborts its part of a backup if the backup command has been silent for this long. The command was probably killed. */
  backupIdleMsMax: 60_000,
  /** Default limit on how long a backup pauses writes while the nodes finish their copies. */
  writePauseMsDefault: 500,
  /** The longest write pause that a backup command may request, for example on a slow network. */
  writePauseMsMax: 10_000,
  /**
   * At the connection limit, connections that have been idle for `idleMsMin` are closed to admit new ones, up to
   * `idleCloseBatchMax` at a time.
   */
  idleMsMin: 1_000,
  idleCloseBatchMax: 64,
  /** Maximum bytes of replies queued on one connection. Beyond this, the client is assumed not to be reading, and is disconnected. */
  clientOutputBytesMax: valueLimits.encodedBytesMax,
  /** Maximum pipelined requests in flight on one connection. */
  clientPipelineMax: 128,
  /** The largest size of the request budget (memory/write-budgets.ts). It is smaller in a process with less memory. */
  bodyBytesInFlightMax: 256 * mebibyte,
  /** Maximum client requests in flight on one node. Further requests fail with `OVERLOADED`. */
  requestsInFlightMax: 8_192,
  /**
   * Maximum pipelined HTTP requests waiting to start on one connection. This is about as many minimal requests as fit in two socket reads.
   */
  clientQueuedRequestsMax: 4_096,
  /** The largest size of the reply budget (memory/reply-budget.ts). It is smaller in a process with less memory. */
  replyBudgetBytesMax: 512 * mebibyte,
  /** An update is forwarded to another worker only up to this size. A larger one would be copied for little gain. */
  forwardedBytesMax: mebibyte,
  /** One request may reserve at least this much, however small the budget: the largest reply, and what it is built from. */
  replyReservationBytesMin: 128 * mebibyte,
  /** How long a request waits for reply memory. This outlasts several rounds of disconnecting clients that do not read. */
  replyWaitMsMax: 30_000,
  /** Replies up to this size are not counted in the budget. A full pipeline of them takes less than the buffers of its socket. */
  unreservedBytesMax: 2 * kibibyte,
  /** A reply up to this size never waits for other clients. */
  replySmallBytesMax: 64 * kibibyte,
  /** A connection may always hold this many bytes of replies, even if the budget is exhausted. */
  replySmallBytesPerConnection: 256 * kibibyte,
  /** What a request with several commands reserves at once if its replies are large: the limit of its replies, and one copy of them. */
  replyUpfrontBytes: 64 * mebibyte,
  /** A client whose reply queue is full is disconnected if it reads nothing for this long. */
  clientReadStallMs: 5_000,
  /** How long a connection may make no progress while a request or reply is incomplete. */
  clientStallMs: 30_000,
  /** Maximum size of the request line and headers. A percent-encoded key of `keyBytesMax` takes up to 12 KiB. */
  httpHeaderBytesMax: 16 * kibibyte,
  /** Timeout for a request's headers. Well-behaved clients send them in one packet. */
  httpHeadersTimeoutMs: 10_000,
  /** Timeout for a whole request: enough for the largest value at 0.5 MiB/s. */
  httpRequestTimeoutMs: 120_000,
  /**
   * How long idle HTTP connections are kept open. This exceeds the idle timeouts of client pools (Go: 90 s) and load balancers (up to 600
   * s). If the server closed the connection first, the close could race with the client's next request.
   */
  httpKeepAliveMs: 620_000,
  /** How often the header and request timeouts are checked. This determines their precision. */
  httpTimeoutCheckMs: 2_000,
  /**
   * A refused upload is read and discarded, so that a TCP reset does not destroy the error response. Reading stops when no data arrives for
   * `httpLingerMs`, or after `httpLingerBytesMax` bytes. That limit is far above the size of the largest value.
   */
  httpLingerMs: 1_000,
  httpLingerBytesMax: 256 * mebibyte,
  /** A value up to this size is sent in one string together with the headers, which uses a sixth less CPU than a vectored write. */
  httpInlineBodyBytesMax: 4 * kibibyte,
  /** An unread request body up to this size is discarded. If the body is larger, the connection is closed. */
  httpSkippedBodyBytesMax: 64 * kibibyte,
  /** The grace period for requests in flight when the node stops. */
  httpStopGraceMs: 5_000,
  /** The maximum `Prefer: wait=`, short enough that long polls do not delay a node's shutdown. */
  longPollMsMax: 4_000,
  /**
   * After forwarding a write to another region, a node waits up to this long for the write to replicate back. Then it replies to the
   * client. The limit allows for a slow link.
   */
  readYourWritesMsMax: 1_000,
  /** Maximum size of the JSON body of an inspection request, excluding any value that it contains. */
  inspectionBodyBytesMax: 64 * kibibyte,
  /** Maximum `?timeout=`. A client that waits any longer has usually lost its connection. */
  requestTimeoutMsMax: 60_000,
  /** Maximum `?ttl=`: a hundred years, which easily fits in the 48-bit expiry time. */
  ttlMsMax: 100 * 365 * 86_400_000,
  /** Maximum entries in one page of `/internal/keys`. */
  keysPageMax: 1_000,
  /** A page of an ordered listing ends when its values reach this size, so that many pages fit in the reply budget at once. */
  orderedPageBytesMax: 4 * mebibyte,
  /** The interval of the events of `POST /commands/wait`. The client library leaves a node that is silent for twice as long. */
  commandWaitHeartbeatMs: 3_000,
  /** Time limit for filling one page of keys when the user may read only some keys. If it expires, the page may be empty. */
  keysPageTimeoutMs: 250,
  /** Maximum length of an inline command or a length header in the Redis protocol, as in Redis. */
  redisLineBytesMax: 64 * kibibyte,
  /**
   * Maximum arguments in one request. This allows an `MSET` of 256 Ki keys, which takes about 100 MiB to process. Redis allows twice as
   * many.
   */
  redisArgumentsMax: 512 * kibibyte,
  /**
   * The parser accepts arguments that exceed the value size limit by this much, so that an oversized value causes an error reply instead of
   * a disconnect.
   */
  redisArgumentSlackBytes: 1 * mebibyte,
  /**
   * Maximum total size of the arguments of one request. The same limit applies to all running requests of one connection together. It is
   * enough for a large `MSET`, or for the largest value.
   */
  redisRequestBytesMax: 32 * mebibyte,
  /**
   * An oversized argument up to this size is discarded, and its request gets an error. A larger argument closes the connection, as in
   * Redis.
   */
  redisSkippedBytesMax: 512 * mebibyte,
  /**
   * CPU time after which a script or transaction is aborted. Typical scripts take less than a millisecond; a script that cleans up a large
   * job queue takes a few seconds. Other updates of the same keys wait meanwhile.
   */
  operationCpuMsMax: 30_000,
  /** The time slice after which long-running work yields to the event loop. */
  timeSliceMsMax: 10,
  /**
   * A script or transaction that cannot yield is aborted after this long. It blocks the event loop, and peers consider a node dead after
   * 1.5 seconds of silence.
   */
  blockingRunMsMax: 1_000,
  /** A script checks the clock after this many Lua loop iterations, which take less than a millisecond. */
  scriptIterationsPerCheck: 10_000,
  /** Maximum memory for one script, including its arguments and their copies. */
  scriptMemoryBytesMax: 64 * mebibyte,
  /** Maximum number of scripts that stay loaded, at about 150 KB each. A job queue library regularly uses fewer scripts than this. */
  scriptSnapshotsMax: 32,
  /** A loaded script may be evicted once this many script runs have passed since it was last used. */
  scriptEvictionAgeRuns: 1_000,
  /** Maximum number and total size of the scripts that a node caches for `EVALSHA`. Applications typically have a few dozen. */
  scriptsCachedMax: 1_000,
  scriptCacheBytesMax: 4 * mebibyte,
  /**
   * Maximum size of a script that is persisted cluster-wide; enough for any job queue library. Up to `scriptsCachedMax` scripts are
   * persisted.
   */
  storedScriptBytesMax: 64 * kibibyte,
  /** Size of the buffer in which replies are assembled. It can hold one busy connection's output for one event loop tick. */
  redisOutputSlabBytes: 64 * kibibyte,
  /** Maximum size of a value that is copied into the reply buffer. Larger values are passed to the socket directly. */
  redisCopiedReplyBytesMax: 16 * kibibyte,
  /**
   * Maximum keys of one command, such as `MGET` or `DEL`, that are processed concurrently, not counting keys whose values are known to be
   * small. This is enough for batching, and uses little memory even with the largest values.
   */
  redisKeyConcurrencyMax: 16,
  /** `INFO keyspace` counts exactly, and `CLUSTER` searches by slot, only on a node with at most this many keys. */
  redisKeysCountedMax: 20_000,
  /**
   * Maximum distinct wrong passwords from one address within `loginWindowMs`. Beyond this, only cached credentials are accepted from that
   * address. Repeating the same wrong password counts as one failure.
   */
  loginFailuresMax: 10,
  loginWindowMs: 60_000,
  /** Maximum number of addresses whose login failures are tracked, and maximum number of cached password check results. */
  loginAddressesMax: 10_000,
  loginsCachedMax: 10_000,
  /**
   * Maximum queued password checks. Each check occupies a core for a quarter of a second. The limit is high because all services behind a
   * proxy re-authenticate at the same time when a node restarts.
   */
  loginsWaitingMax: 1_000,
  /** Minimum interval between log entries for the same kind of access refusal. Each entry reports how many refusals were not logged. */
  refusalLogMs: 60_000,
  refusalsLoggedMax: 1_000,
  /** The audit log takes this many entries of one user in each window. An operator needs fewer, and a loop cannot fill the disk. */
  auditEntriesMax: 100,
  auditWindowMs: 60_000,
  /** This many deletes of one user in one database, within a window, are a bulk delete. */
  bulkDeleteKeysMin: 100,
  /** A loop of deletes makes no pause of this length, even if it starts a program for each. */
  bulkDeletePauseMs: 1_000,
  /**
   * Maximum channel and pattern subscriptions per connection. This many take about 30 MiB. Redis clients typically use at most a few
   * thousand.
   */
  subscriptionsMax: 100_000,
  /** With this many waves (redis/engine/pipeline/scheduler.ts), keeping writes in order costs at most five times a pipeline's round trips. */
  pipelineWavesMax: 3,
  /** Maximum number of records in a merge of pipelined requests. A full pipeline of two-key scripts has this many. */
  mergeRecordsMax: 256,
  /** Maximum total size of the pipelined requests that are merged into one transaction, and of the values that they replace. */
  mergeBytesMax: 1024 * 1024,
  /** Other clients wait while a merge holds contended records. After this much CPU time it is refused, and its members run singly. */
  competingMergeCpuMsMax: 100,
  /** Maximum blocked clients (`BLPOP`) served by one atomic update. */
  redisWaitersPerUpdate: 256,
  /**
   * The entries that `XREADGROUP` delivers without `COUNT`, so that it replies well within a client's timeout. Several streams share them,
   * down to the minimum for each. Also the maximum in a transaction or script, where replies are built on the heap.
   */
  streamEntriesDefault: 10_000,
  streamEntriesMin: 1_000,
  /** Maximum entries that `XREADGROUP` marks as pending in one update. That takes seconds, and other updates of the stream wait. */
  streamDeliveriesMax: 100_000,
  /**
   * Maximum bytes of fields in one stream read: a quarter of `clientOutputBytesMax`. A reply larger than `clientOutputBytesMax` would disconnect the
   * client, and every retry would fetch the same oversized reply.
   */
  streamReadBytesMax: 8 * mebibyte,
  /** Maximum size of its reply, with ids and headers. The only limit of `XREAD` with `COUNT`, which reserves the memory for its reply. */
  streamReplyBytesMax: 24 * mebibyte,
  /** The delay before a node retries a blocked client's command if the key's replicas are unreachable. */
  redisWaitRetryMs: 1_000,
  /**
   * If a pop on behalf of blocked clients has an unknown outcome, the node spends up to this long finding out whether the pop took effect.
   * This is enough to outlast a short network partition.
   */
  redisPopGraceMs: 10_000,
  /** The grace period for requests in flight at a step-down. It is enough for a healthy write, and lets every reply leave within 250 ms. */
  redisDrainMs: 200,
  /** The time for the rest of a pipeline to arrive at a planned failover or a shutdown. It leaves most of `redisDrainMs` to run it. */
  redisHandOverReadMs: 40,
  /** Maximum pages of keys that one `SCAN` reads while it searches for a live key. */
  redisScanPagesMax: 16,
} as const;
