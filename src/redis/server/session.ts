/**
 * A session: the per-connection state that commands can access, such as the node and the client's settings.
 *
 * A command modifies only the store and its own session.
 */

import { setMaxListeners } from 'node:events';
import { equalBytes } from '../../core/bytes/bytes.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import type { Dot } from '../../core/record/dot.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import { ClientPresence, type WaitingClient } from '../../node/requests/admission/departed-clients.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { Span } from '../../ports/tracing.ts';
import type { ChannelMessage } from '../../protocol/pubsub-messages.ts';
import { isAllowed, type Access } from '../../serving/access/access.ts';
import type { Permission } from '../../serving/access/permission.ts';
import type { User, Users } from '../../serving/access/users.ts';
import type { NodeAccess } from '../../serving/operations/execute-operation.ts';
import type { GatewayRequest } from '../../serving/operations/redis-gateway.ts';
import type { ReplyBudget } from '../../serving/memory/reply-budget.ts';
import { unmapIpv4 } from '../../serving/sockets/socket-address.ts';
import type { StepDownCause } from '../../node/master/master-tracker.ts';
import type { FrontendNodeApi } from '../../node/node-api.ts';
import type { ReadOutcome } from '../../node/requests/api/request-outcomes.ts';
import type { CommandError, ProtocolVersion, Reply } from '../protocol/reply.ts';
import { toStoredKey, type Database } from '../command/database.ts';
import type { ClusterClients } from './cluster/cluster-clients.ts';
import type { ClusterMember } from './cluster/cluster-slots.ts';
import type { DeclaredMode } from './cluster/declared-mode.ts';
import type { PeerClients } from './connection/peer-clients.ts';
import { currentSpan } from '../engine/command-span.ts';
import { SessionSubscriptions } from './pubsub/session-subscriptions.ts';
import type { ScanCursors } from './keyspace/scan-cursor.ts';
import type { DecodedValueCache } from '../command/decoded-value-cache.ts';
import type { MicrosecondClock } from '../engine/microsecond-clock.ts';
import type { MeteredRequest, OperationMeter } from '../memory/operation-meter.ts';
import type { KeyNotifiers } from './tracking/key-notifiers.ts';
import type { Sentinel } from './sentinel/sentinel.ts';
import type { CommandStats } from './admin/command-stats.ts';
import type { KeySampler } from './admin/key-sampler.ts';
import type { Monitors } from './admin/monitors.ts';
import type { RecentRates } from './admin/recent-rates.ts';
import type { RequestHistory } from '../../serving/recent/request-history.ts';
import type { TakeRequest } from '../command/take-request.ts';
import type { MissingKeys } from '../engine/transactions/missing-keys.ts';

/**
 * The server state that commands can access, scoped to one database. Plain reads and writes through this view return or store one value per
 * key, even for keys with siblings.
 */
export interface DatabaseContext extends NodeAccess, KeyNotifiers {
  readonly database: Database;
  /** The views of all databases. */
  readonly databases: { at(index: number): DatabaseContext | undefined };
  /** Version of this package. */
  readonly version: string;
  readonly valueBytesMax: number;
  /** Decides which clients may connect. */
  readonly access: Access;
  /** Whether `FLUSHALL` is allowed. */
  readonly mayFlush: boolean;
  /**
   * How to handle a transaction whose keys are not in one key group, if it consists only of reads and plain writes. The transaction runs
   * atomically (`all`), runs as separate commands (`batch`), or is rejected (`one-key`).
   */
  readonly transactions: 'all' | 'batch' | 'one-key';
  /** The setting `redisUnordered`: requests on these keys do not wait for those on other keys (pipeline/classify-call.ts). */
  readonly unorderedPrefixes: readonly Buffer[];
  /** All nodes of the cluster, for clients in cluster mode. */
  readonly members: readonly ClusterMember[];
  readonly clusterClients: ClusterClients;
  readonly sentinel: Sentinel;
  /** If the node runs in a container, the source address of connections from the host machine; otherwise undefined. */
  readonly machineHost: string | undefined;
  /** Whether tracing is enabled. */
  readonly isTraced: boolean;
  readonly random: Random;
  readonly observer: Observer;
  readonly replyBudget: ReplyBudget;
  readonly startedAtMs: number;
  readonly sessions: ReadonlySet<Session>;
  /** The clients that send commands over HTTP (connection/http-sessions.ts). They cannot receive push messages. */
  readonly httpSessions: {
    list(): readonly Session[];
    open(server: DatabaseContext, request: Pick<GatewayRequest, 'user' | 'address' | 'client'>): Session;
  };
  readonly stats: ServerStats;
  readonly microsecondClock: MicrosecondClock;
  readonly valueCache: DecodedValueCache;
  readonly scanCursors: ScanCursors;
  readonly keySampler: KeySampler;
  readonly blockedClients: {
    /** Blocks the client. Resolves to the reply once one of the keys has data for the client, or the timeout expires. */
    take(session: Session, request: TakeRequest): Promise<Reply>;
  };
  readonly history: RequestHistory;
  readonly monitors: Monitors;
  readonly peerClients: PeerClients;
}

/** The commands that a connection has queued since `MULTI` (`transactions/transaction.ts`). */
export interface OpenTransaction {
  readonly calls: readonly { readonly args: readonly Buffer[] }[];
  readonly bytes: number;
  /** The arguments of all commands, and one more for each command. */
  readonly argumentCount: number;
  /** Whether any command acts on the connection, the node, or the whole keyspace. */
  readonly hasServerCommands: boolean;
  /** Set if a command was refused while it was being queued. `EXEC` then runs none of the commands. */
  isAborted: boolean;
  /** Queues a command for `EXEC`. The queued commands together have the same size limit as a single request. */
  add(
    call: { readonly args: readonly Buffer[] },
    size: { readonly bytes: number; readonly bytesMax: number },
  ): Reply;
  /** Whether the commands are forwarded to another region, and need not wait for the replies to earlier forwarded requests. */
  needsForwarding(session: Session): boolean;
  /** Runs the queued commands. Throws `CommandError` if the whole transaction is rejected. */
  runAndRecord(
    session: Session,
    request: MeteredRequest | undefined,
    watched?: readonly WatchedKey[],
  ): Promise<Reply>;
}

/** A key that must not change before `EXEC`. `dot` is its version id at the time of `WATCH`, or undefined if the key was missing. */
export interface WatchedKey {
  readonly key: Buffer;
  readonly dot: Dot | undefined;
  /** For a missing key: if its record was modified later than this, that was after `WATCH`. */
  readonly missingAt?: HlcTime | undefined;
}

/** A handle on a client that is blocked on a key (`blocking/blocked-clients.ts`). */
export interface SessionWaiter {
  /** False while its keys are first checked, since they may have data. A forwarded call always counts as blocked. */
  readonly isBlocked: boolean;
  /** Unblocks the client with this reply. If a pop for the client is in flight, the reply is used only if that pop finds nothing. */
  unblock(reply: Reply): void;
  onDisconnect(): void;
}

/** Statistics for `INFO`. */
export interface ServerStats {
  connectionsReceived: number;
  commandsProcessed: number;
  /** Total bytes received from and sent to all clients. */
  inputBytes: number;
  outputBytes: number;
  /** The number of reads that found their key, and the number that did not. */
  hits: number;
  misses: number;
  /** Bytes of received requests that have no reply yet. */
  requestBytes: number;
  /** Bytes of replies that clients have not read yet. */
  replyBytes: number;
  /** Bytes of input that wait until their clients read (connection/held-input.ts). */
  heldInputBytes: number;
  readonly commands: CommandStats;
  readonly rates: RecentRates;
}

export interface SessionOptions {
  readonly id: number;
  readonly server: DatabaseContext;
  /** The remote and local `host:port` of the connection. */
  readonly address: string;
  readonly localAddress: string;
  /** Whether the session runs requests that were forwarded from another region or worker. Such requests are never forwarded again. */
  readonly isForwarded?: boolean;
  /** Whether the client connects through the proxy from `init`, and so cannot choose its node. */
  readonly isProxied?: boolean | undefined;
  /** The mode of the connection until it declares one; `standalone` by default. */
  readonly defaultMode?: DeclaredMode;
  /** For a client without a Redis connection, its presence on the connection that it does have. */
  readonly presence?: ClientPresence | undefined;
  readonly clientDeadlineMs?: number | undefined;
}

export class Session implements WaitingClient {
  readonly id: number;
  /** The view of the client's database. */
  server: DatabaseContext;
  readonly node: FrontendNodeApi;
  readonly address: string;
  readonly localAddress: string;
  connectedAtMs: number;
  protocol: ProtocolVersion = 2;
  /** The authenticated user; see `resolveUser`. */
  user: User | undefined = undefined;
  name = '';
  /** The mode that any of the connection's names has declared. It survives `RESET`. */
  declaredMode: DeclaredMode | undefined = undefined;
  /** See `SessionOptions.isProxied`. */
  isProxied: boolean;
  readonly #defaultMode: DeclaredMode | undefined;
  libraryName = '';
  libraryVersion = '';
  /** Whether the client is the web console, whose commands do not count as traffic. */
  isConsole = false;
  /** The commands queued since `MULTI`; undefined outside a transaction. */
  transaction: OpenTransaction | undefined = undefined;
  /** The watched keys or, if `WATCH` failed, its error. After such an error, the next `EXEC` fails too. */
  watched: readonly WatchedKey[] | CommandError | undefined = undefined;
  /** Undefined unless a watched key was missing. */
  missingKeys: MissingKeys | undefined = undefined;
  /** Which replies `CLIENT REPLY` suppresses. `skip-current` refers to the most recently started command. */
  replySuppression: 'off' | 'skip-next' | 'skip-current' | undefined = undefined;
  readonly subscriptions: SessionSubscriptions;
  /** The client's blocking wait; undefined unless the client is blocked on a key. */
  waiter: SessionWaiter | undefined = undefined;
  /** Sends a push message, after the replies to all earlier requests. The connection installs this function. */
  push: (reply: Reply) => void = () => {};
  /** Closes the connection immediately. The connection installs this function. */
  hangUp: (reason: string) => void = () => {};
  /** Answers every received request within `drainMs`, and closes the connection. The connection installs this function. */
  drain: (cause: StepDownCause) => void = () => {};
  /** Returns the size of the replies and messages that wait to be sent. The connection installs this function. */
  countUnsentBytes: () => number = () => 0;
  /** Called once `waiter.isBlocked` is true. The connection installs this function. */
  onBlocked: () => void = () => {};
  /** Whether the connection holds input that it has not parsed (connection/held-input.ts). The connection installs this function. */
  hasHeldInput: () => boolean = () => false;
  #giveUpController: AbortController | undefined;
  /** If set, the connection closes after replying to the current command and all earlier ones. */
  isClosing = false;
  /** Whether the client has closed its side of the connection. If so, its queued requests may be skipped. */
  isDisconnected = false;
  readonly presence: ClientPresence;
  readonly clientDeadlineMs: number | undefined;
  readonly isForwarded: boolean;
  /** For a client in another region, the version id that the client wrote to each stored key. Undefined for a local client. */
  readonly writtenVersions: Map<string, Dot> | undefined;
  /**
   * Whether reads are forwarded to their keys' home region, as writes are.
   * `READWRITE` sets this flag.
   */
  readsFromHome = false;
  /**
   * For a client of another worker, the messages that its scripts have published. They are returned with the replies, and that worker sends
   * them, because only messages from one process keep their order.
   */
  returnedMessages: ChannelMessage[] | undefined = undefined;
  /** The operations that are waiting for memory, or for an earlier operation that is. */
  readonly deferredMeters: OperationMeter[] = [];
  lastCommand = '';
  lastCommandAtMs: number;
  /** The smallest number of replicas that acknowledged any write of this connection since the last `WAIT`. */
  #ackCountMin: number | undefined;
  #lastAckCount: number | undefined;

  constructor(options: SessionOptions) {
    this.id = options.id;
    this.server = options.server;
    this.node = options.server.node;
    this.address = unmapIpv4(options.address);
    this.localAddress = unmapIpv4(options.localAddress);
    this.presence = options.presence ?? new ClientPresence();
    this.clientDeadlineMs = options.clientDeadlineMs;
    this.isForwarded = options.isForwarded === true;
    this.isProxied = options.isProxied === true;
    this.#defaultMode = options.defaultMode;
    this.writtenVersions = this.isForwarded ? new Map() : undefined;
    this.subscriptions = new SessionSubscriptions(this);
    this.connectedAtMs = options.server.wallNow();
    this.lastCommandAtMs = this.connectedAtMs;
  }

  /** The address of the client without its port. */
  get host(): string {
    return this.address.replace(/:\d+$/, '');
  }

  /** A display name for the client: its name or, failing that, its user, library or address. */
  get label(): string {
    const user = this.user?.isAnonymous === false ? this.user.name : '';
    return this.name || user || this.libraryName || this.address;
  }

  get isInClusterMode(): boolean {
    return (this.declaredMode ?? this.#defaultMode) === 'cluster';
  }

  /** Whether the client sends a listing, a count or a subscription to every node, and merges the replies. The proxy leads to only one. */
  get mergesReplies(): boolean {
    return this.isInClusterMode && !this.isProxied;
  }

  /** Whether the client is a subscriber or runs `MONITOR`. Such a client is not expected to send requests. */
  get isSubscriberOrMonitor(): boolean {
    return this.subscriptions.total > 0 || this.server.monitors.has(this);
  }

  /**
   * Whether only subscription commands are accepted. This is the case for a RESP2 subscriber, which could not distinguish other replies
   * from pub/sub messages.
   */
  get isInSubscriberMode(): boolean {
    return this.protocol === 2 && this.subscriptions.total > 0;
  }

  /** The span of the running command. */
  get span(): Span | undefined {
    return currentSpan();
  }

  /** Looks up this connection's user in the current `users`; undefined if the user is unknown. */
  resolveUser(users: Users): User | undefined {
    return this.user === undefined ? users.anonymous : users.findCurrent(this.user);
  }

  /** Whether the connection's current user passes a permission check. Always true if no users are configured. */
  isPermitted(check: (user: User) => boolean): boolean {
    const { users } = this.server.access;
    const user = users && this.resolveUser(users);
    return users === undefined || (user !== undefined && check(user));
  }

  /** Whether the client has a permission that is not tied to a key. */
  hasPermission(permission: Permission): boolean {
    return this.isPermitted((user) => isAllowed(user, permission, []));
  }

  /** Whether the client may read a key. Listings show only keys that the client may read. */
  mayRead(key: Uint8Array): boolean {
    return this.isPermitted((user) => user.mayRead(this.toStoredKey(key)));
  }

  /** Whether the client may publish and subscribe to a channel. */
  mayUseChannel(channel: Uint8Array): boolean {
    return this.isPermitted((user) => user.mayUseChannel(channel));
  }

  /** Whether the client may read every key. */
  get mayReadAll(): boolean {
    return this.isPermitted((user) => user.mayReadAll);
  }

  /** Whether a key may have siblings. Commands that depend on the current value are not allowed on such a key. */
  keepsSiblings(key: Uint8Array): boolean {
    return this.siblingPolicy(key) !== undefined;
  }

  siblingPolicy(key: Uint8Array): SiblingPrefix['redis'] | undefined {
    return this.node.siblings.keys.findPrefix(keyBytes(this.toStoredKey(key)))?.redis;
  }

  /** Whether commands on these keys can run as one atomic operation. False if any key may have siblings. */
  canRunAtomically(keys: readonly Buffer[]): boolean {
    return keys.length > 0 && !keys.some((key) => this.keepsSiblings(key));
  }

  /** Whether these keys belong to one key group. */
  isSingleGroup(keys: readonly Buffer[]): boolean {
    const group = keys[0] && this.node.groupOf(this.toStoredKey(keys[0]));
    return (
      group !== undefined && keys.slice(1).every((key) => isInGroup(this.node, group, this.toStoredKey(key)))
    );
  }

  /** Whether a key is active-active: each region writes it independently. */
  isActiveActive(key: Buffer): boolean {
    return this.node.isActiveActive(this.toStoredKey(key));
  }

  /** The stored name of a key in the client's database. User permissions apply to this name. */
  toStoredKey(key: Uint8Array): Uint8Array {
    const { database } = this.server;
    return database.index === 0 ? key : toStoredKey(database, key);
  }

  /** The stored key of the record that holds a key: its key group, or else the key itself. */
  toRecordKey(key: Uint8Array): Uint8Array {
    const storedKey = this.toStoredKey(key);
    return this.node.groupOf(storedKey) ?? storedKey;
  }

  /**
   * Returns the smallest number of replicas that acknowledged any write since the last call, and starts a new count. If there were no
   * writes since then, returns the previous result. Undefined before the first write.
   */
  takeMinAckCount(): number | undefined {
    this.#lastAckCount = this.#ackCountMin ?? this.#lastAckCount;
    this.#ackCountMin = undefined;
    return this.#lastAckCount;
  }

  /** Called when the client has closed its side of the connection. */
  onDisconnect(): void {
    this.isDisconnected = true;
    this.waiter?.onDisconnect();
    this.presence.whenGivenUp(() => this.#giveUpController?.abort());
  }

  /** A signal for forwarded requests. It is aborted once the client has disconnected, and may have given up. */
  watchGiveUp(): AbortSignal {
    if (this.#giveUpController === undefined) {
      this.#giveUpController = new AbortController();
      // Each message in flight listens to the signal.
      setMaxListeners(0, this.#giveUpController.signal);
      if (this.isDisconnected && !this.presence.hasLeftAtOnce) this.#giveUpController.abort();
    }
    return this.#giveUpController.signal;
  }

  /** Counts a read as a hit or a miss for `INFO`. */
  onRead({ kind }: Pick<ReadOutcome, 'kind'>): void {
    if (kind === 'found') this.server.stats.hits++;
    else if (kind === 'missing') this.server.stats.misses++;
  }

  /** Advances the `CLIENT REPLY` state at the start of a command, and returns whether that command's reply is suppressed. */
  advanceReplySuppression(): boolean {
    const { replySuppression } = this;
    if (replySuppression === 'skip-next') this.replySuppression = 'skip-current';
    else if (replySuppression === 'skip-current') this.replySuppression = undefined;
    return replySuppression === 'skip-next' || replySuppression === 'off';
  }

  /** Forgets the watched keys. */
  unwatch(): void {
    this.watched = undefined;
    this.missingKeys = undefined;
  }

  /** Restores the defaults, for `RESET`. */
  reset(): void {
    this.protocol = 2;
    this.server = this.server.databases.at(0) ?? this.server;
    this.user = undefined;
    this.name = '';
    this.transaction = undefined;
    this.unwatch();
    this.replySuppression = undefined;
    this.readsFromHome = false;
    this.subscriptions.clear();
    this.server.monitors.delete(this);
    this.server.tracking.disable(this);
  }

  /** Records the number of durable copies of a write, for the next `WAIT`. */
  recordAckCount(ackCount: number): void {
    this.#ackCountMin = Math.min(this.#ackCountMin ?? Infinity, ackCount);
  }
}

function isInGroup(node: FrontendNodeApi, group: Uint8Array | undefined, key: Uint8Array): boolean {
  const keyGroup = node.groupOf(key);
  return group !== undefined && keyGroup !== undefined && equalBytes(group, keyGroup);
}
