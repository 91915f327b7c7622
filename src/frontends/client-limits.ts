/** Limits of what clients may take of a node: connections, requests, replies and time. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const clientLimits = {
  /** A node gives up its copy for a backup after this silence of the command, which was probably killed. */
  commonMomentMsMax: 60_000,
  /** How long transactions wait while the copies of all nodes end, unless the command asks for longer. */
  ledgersHeldMsDefault: 500,
  /** The longest wait that a distant or busy command may ask for. */
  ledgersHeldMsMax: 10_000,
  /**
   * On a full node connections that have been idle for so long may be closed for new ones, and so many at a
   * time.
   */
  idleMsMin: 1_000,
  idleClosedAtOnceMax: 64,
  /** Bytes of replies queued on a client's connection before it is closed as not reading. */
  clientOutputBytesMax: 32 * mebibyte,
  /** Pipelined requests of one connection under way at once. */
  clientPipelineMax: 128,
  /** Bodies being received at once over all connections: refuse past it, memory is not elastic. */
  bodyBytesInFlightMax: 256 * mebibyte,
  /** Client requests under way in one node; past it the answer is OVERLOADED. */
  requestsInFlightMax: 8_192,
  /** Pipelined requests of one connection that wait their turn: two socket reads full of the shortest. */
  clientHeldRequestsMax: 4_096,
  /** Replies queued over all connections; past it a GET is answered OVERLOADED before it fetches a value. */
  clientOutputBytesTotalMax: 512 * mebibyte,
  /** A client at its output cap that takes no byte for this long is not reading, only asking. */
  clientReadStallMs: 5_000,
  /** A client that owes us bytes, or that we owe bytes, may be silent for this long. */
  clientStallMs: 30_000,
  /** Request line and headers; a key of `keyBytesMax`, percent-encoded, takes 12 KiB of it. */
  httpHeaderBytesMax: 16 * kibibyte,
  /** A client has this long to send its headers: every honest one sends them in one packet. */
  httpHeadersTimeoutMs: 10_000,
  /** And this long for the whole request: the longest value at 0.5 MiB/s. */
  httpRequestTimeoutMs: 120_000,
  /**
   * Idle connections are kept this long: longer than the pools of clients (Go 90 s) and load balancers (up to
   * 600 s). Who sends requests must be the one that closes, or a request meets a connection that is being
   * closed.
   */
  httpKeepAliveMs: 620_000,
  /** How often the two request timeouts are looked at; they are that much coarser. */
  httpTimeoutCheckMs: 2_000,
  /**
   * A refused upload is read on and thrown away, so that the refusal is not lost to a reset: until it is silent for so long,
   * or longer than any value by far.
   */
  httpLingerMs: 1_000,
  httpLingerBytesMax: 256 * mebibyte,
  /** A value up to this size leaves as one string with its head (a sixth less CPU than gathering the two). */
  httpInlineBodyBytesMax: 4 * kibibyte,
  /** An unread body up to this size is skipped; for a longer one the connection is closed. */
  httpSkippedBodyBytesMax: 64 * kibibyte,
  /** Requests under way when the node stops have this long to finish. */
  httpStopGraceMs: 5_000,
  /** The longest `Prefer: wait=` of a request, so that no node stops more slowly for it. */
  newsWaitMsMax: 4_000,
  /** How long the answer of another region waits until this one shows what it tells of: a slow way, but not a broken one. */
  shownHereMsMax: 1_000,
  /** Longest JSON body of an inspection request, beside a value in it. */
  inspectionBodyBytesMax: 64 * kibibyte,
  /** Longest `?timeout=`: a client that waits longer has long lost its own connection. */
  requestTimeoutMsMax: 60_000,
  /** Longest `?ttl=`: a hundred years, far below the 48 bits of an expiry. */
  ttlMsMax: 100 * 365 * 86_400_000,
  /** Entries of one page of `/internal/keys`. */
  keysPageMax: 1_000,
  /** A page for a user who may read few of many keys ends after so long, even if it is empty. */
  keysSearchMs: 250,
  /** Redis protocol: the longest inline command, or line that announces a length (as in Redis). */
  redisLineBytesMax: 64 * kibibyte,
  /**
   * Arguments of one request: `MSET` with 256 Ki keys, which take some 100 MiB on their way. Redis takes twice as many.
   */
  redisArgumentsMax: 512 * kibibyte,
  /**
   * An argument may be so much longer than a value, so that a value that is too long gets an answer, not a
   * hang-up.
   */
  redisArgumentRoomBytes: 1 * mebibyte,
  /**
   * All arguments of one request, and of the requests of one connection that run: a busy `MSET` and the
   * longest value.
   */
  redisRequestBytesMax: 32 * mebibyte,
  /**
   * An argument up to this length that is too long is passed over, and refused; a longer one ends the
   * connection. As in Redis.
   */
  redisPassedOverBytesMax: 512 * mebibyte,
  /**
   * Longest hash, set, sorted set or list as it is stored: each command reads the whole, which takes up to a
   * millisecond for a thousand entries.
   */
  collectionBytesMax: 1 * mebibyte,
  /**
   * A script or transaction is stopped after so much processor time. Usual ones take less than a millisecond, and one that
   * tidies up a long queue some seconds. Other changes of its keys wait meanwhile.
   */
  stepMsMax: 30_000,
  /** It lets others go on after so much, */
  partMsMax: 10,
  /**
   * and is stopped after so much where it can't: nothing else runs on the node meanwhile, and its peers would take it for dead
   * after a second and a half.
   */
  unpausedMsMax: 1_000,
  /** A script looks at the clock after so many turns of loops inside Lua, which take less than a millisecond. */
  scriptTurnsUnwatched: 10_000,
  /** Memory of a script, its arguments and their copies included. */
  scriptMemoryBytesMax: 64 * mebibyte,
  /** Scripts that stay loaded, each in a copy of some 150 KB: more than a queue library uses all the time. */
  scriptsLoadedMax: 32,
  /** A further one takes the place of another that has not been among so many runs. */
  scriptRunsForgotten: 1_000,
  /** Scripts that a node remembers for `EVALSHA`, and their bytes. Applications have a few dozen. */
  scriptsCachedMax: 1_000,
  scriptCacheBytesMax: 4 * mebibyte,
  /** The longest script that is stored for all nodes, as many as one remembers: more than any of a queue library has. */
  storedScriptBytesMax: 64 * kibibyte,
  /** Where replies are put together: what a busy turn of one connection answers. */
  redisOutputSlabBytes: 64 * kibibyte,
  /** A longer value is handed to the socket as it is, not copied beside the others of its turn. */
  redisCopiedReplyBytesMax: 16 * kibibyte,
  /**
   * Keys of one `MGET`, `MSET` or `DEL` that are asked for at once: a batch, but not much of the longest
   * values.
   */
  redisKeysAtOnceMax: 16,
  /** `KEYS` is refused past so many: its reply is in memory at once. */
  redisKeysListedMax: 10_000,
  /**
   * `DBSIZE` asks the owners of all keys while this node holds no more than so many, and tells its own figure
   * past it.
   */
  redisKeysCountedMax: 20_000,
  /**
   * Different wrong passwords from one address within `loginWindowMs`; past it only those who are known already come
   * in from there. A program that repeats the same wrong one counts once.
   */
  loginFailuresMax: 10,
  loginWindowMs: 60_000,
  /** Addresses whose failures are counted, and logins that are remembered so that they cost nothing. */
  loginAddressesMax: 10_000,
  loginsRememberedMax: 10_000,
  /**
   * Passwords that wait to be checked, each of which takes a core for a quarter of a second. Behind a proxy every
   * service logs in again at the moment when its node is back.
   */
  loginsWaitingMax: 1_000,
  /** How often one kind of refusal is logged, with the number of those since. */
  refusalLogMs: 60_000,
  refusalsLoggedMax: 1_000,
  /** Channels and patterns that one connection subscribes to: about 30 MiB. Redis clients use up to some thousand. */
  subscriptionsMax: 100_000,
  /** Clients for which one change takes something from a key (`BLPOP`). */
  redisWaitersPerChange: 256,
  /**
   * Entries of a stream that a reader gets at once if it does not say how many, and at most: a group notes each of them,
   * and the node does nothing else meanwhile.
   */
  streamEntriesAtOnce: 1_000,
  streamEntriesMax: 10_000,
  /** Their bytes: whoever queues four times as many is cut off, and would get the same again. */
  streamReadBytesMax: 8 * mebibyte,
  /** How long clients that wait for a key wait for owners that can't be asked, before their node tries again. */
  redisWaitRetryMs: 1_000,
  /**
   * How long a node that has taken something for them asks whether the owners have agreed, if it has not heard: a short cut of
   * the network is over by then.
   */
  redisTakenPatienceMs: 10_000,
  /** Pages of the store that one `SCAN` looks through for something that is not deleted. */
  redisScanPagesMax: 16,
  /** Prefixes of keys that keep siblings: each request looks through them. */
  siblingPrefixesMax: 32,
  siblingPrefixLengthMax: 256,
} as const;
