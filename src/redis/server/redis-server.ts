/**
 * The Redis frontend of a node: serves RESP2 and RESP3 connections from the same store as HTTP.
 *
 * The frontend shares a listener with HTTP. That listener passes the first bytes of each connection to `matches`. If `matches` returns true,
 * the listener passes the socket to `accept`, with those bytes still unread. The listener must set `allowHalfOpen: true`. Replies are
 * flushed at the end of each event-loop tick, in one write per socket.
 */

import { Access } from '../../serving/access/access.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { limits } from '../../core/limits.ts';
import { murmurHash } from '../../core/ring/token.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { Tracing } from '../../ports/tracing.ts';
import type { StepDownCause } from '../../node/master/master-tracker.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { EventLoop } from '../../serving/operations/event-loop.ts';
import { createNodeAccess, type NodeAccess } from '../../serving/operations/execute-operation.ts';
import { closeLongestIdle } from '../../serving/sockets/idle-connections.ts';
import { getProcessReplyBudget, type ReplyBudget } from '../../serving/memory/reply-budget.ts';
import type { RedisGateway } from '../../serving/operations/redis-gateway.ts';
import { createRequestHistory, type RequestHistory } from '../../serving/recent/request-history.ts';
import { ClusterClients } from './cluster/cluster-clients.ts';
import type { ClusterMember } from './cluster/cluster-slots.ts';
import { DatabaseContexts } from './database-contexts.ts';
import { defaultDatabase } from '../command/database.ts';
import { commands, isCommandName } from './table/command-table.ts';
import { runClientQuery } from './connection/client-commands.ts';
import { PeerClients } from './connection/peer-clients.ts';
import { isWriteCall, runHttpCalls } from './connection/http-calls.ts';
import { HttpSessions } from './connection/http-sessions.ts';
import type { RedisConnectionContext } from './connection/connection-state.ts';
import { RedisConnection } from './connection/redis-connection.ts';
import type { ClientSocket } from './connection/client-socket.ts';
import { FlushScheduler } from './connection/flush-scheduler.ts';
import { StallBacklog } from '../../serving/operations/stall-backlog.ts';
import { serveForwardedCalls } from '../engine/home/serve-forwarded-calls.ts';
import { ScanCursors } from './keyspace/scan-cursor.ts';
import { MicrosecondClock } from '../engine/microsecond-clock.ts';
import { DecodedValueCache } from '../command/decoded-value-cache.ts';
import { getProcessArgumentBudget } from '../memory/argument-memory.ts';
import { computeRedisLimits, type RedisLimits } from '../redis-limits.ts';
import { ReplyEncoder } from '../protocol/reply-encoder.ts';
import { SiblingResolver } from '../engine/sibling-resolver.ts';
import { createKeyNotifiers } from './tracking/key-notifiers.ts';
import { Sentinel } from './sentinel/sentinel.ts';
import { CommandStats } from './admin/command-stats.ts';
import { KeySampler } from './admin/key-sampler.ts';
import { formatCall, Monitors } from './admin/monitors.ts';
import { RecentRates } from './admin/recent-rates.ts';
import { Session, type ServerStats, type DatabaseContext, type SessionOptions } from './session.ts';
import { BlockedClients } from '../engine/blocking/blocked-clients.ts';
import { ReadinessWaits } from '../engine/blocking/readiness-waits.ts';
import { CommitOperations } from '../engine/transactions/commit-operations.ts';
import { serveWorkerUpdates } from '../engine/workers/served-updates.ts';

export interface RedisFrontendConfig {
  readonly valueBytesMax: number;
  /** Version of this package, for `INFO`. */
  readonly version: string;
  /** Decides which clients may connect; all by default. */
  readonly access?: Access;
  /** Whether `FLUSHALL` is allowed; false by default. */
  readonly mayFlush?: boolean;
  /** Which transactions are allowed; `all` by default. */
  readonly transactions?: DatabaseContext['transactions'];
  /** See `ClusterSettings.redisUnordered`. */
  readonly unorderedPrefixes?: readonly string[];
  /** Whether a direct connection that declares no mode is in cluster mode; false by default. */
  readonly isClusterModeDefault?: boolean;
  /** All nodes of the cluster with their client addresses. This property is read on every use, so it may be a getter. */
  readonly members: readonly ClusterMember[];
  readonly machineHost?: string | undefined;
  /** The log of recent requests, shared with other frontends. */
  readonly history?: RequestHistory;
  /** Collects the spans of commands; off by default. */
  readonly tracing?: Tracing | undefined;
  /** The memory budget for replies; by default the budget of the process. */
  readonly replyBudget?: ReplyBudget;
  /** The heap budget for parsed arguments; by default the budget of the process. */
  readonly argumentBudget?: ReplyBudget;
  /** Overrides for the limits in `redis-limits.ts`. */
  readonly limits?: Partial<RedisLimits> & { readonly stopGraceMs?: number };
}

export interface RedisFrontend {
  /** Whether a connection that begins with these bytes uses the Redis protocol; undefined if more bytes are needed. */
  readonly matches: (firstBytes: Uint8Array) => boolean | undefined;
  /** Serves a connection, and returns its session. If the frontend is stopping, closes the socket instead. */
  readonly accept: (socket: ClientSocket, origin?: Pick<SessionOptions, 'isProxied'>) => Session | undefined;
  /** Runs commands that arrive over HTTP. */
  readonly gateway: RedisGateway;
  /** Closes some of the connections that have been idle longest. Returns false if no connection is idle. */
  readonly closeIdle: () => boolean;
  /** Load statistics, for operators and tests. */
  readonly stats: Readonly<ServerStats>;
  /** Gives the received requests a limited time to finish, and closes every connection. */
  stop(cause?: StepDownCause): Promise<void>;
}

/** Creates the Redis frontend of a node. */
export function createRedisFrontend(options: {
  readonly node: NodeApi;
  readonly config: RedisFrontendConfig;
  readonly observer: Observer;
  readonly random: Random;
  /** The real event loop by default. */
  readonly eventLoop?: EventLoop;
}): RedisFrontend {
  const { node, config, observer, random } = options;
  const wallNow = (): number => node.wallNow();
  const history = config.history ?? createRequestHistory(node, wallNow);
  const stats = createServerStats(history);
  /** It starts at an offset per node, so that client ids differ between nodes. */
  let lastClientId = (murmurHash(Buffer.from(node.id)).low % 2 ** 20) * 2 ** 32;
  const httpSessions = new HttpSessions(() => ++lastClientId);
  const sessions = new Set<Session>();
  const connections = new Set<RedisConnection>();
  let onAllClosed: (() => void) | undefined;
  let isStopping = false;
  const nodeAccess = createNodeAccess(node, wallNow, new SiblingResolver(node), options.eventLoop);
  const shared = { observer, random, stats, history, sessions, httpSessions };
  const server = createDatabaseContext(nodeAccess, config, shared);
  void server.keyspaceEvents.watchSetting();
  serveForwardedCalls(server);
  serveWorkerUpdates(server);
  const context: RedisConnectionContext = {
    limits: { ...computeRedisLimits(config.valueBytesMax), ...config.limits },
    stats,
    observer,
    tracing: config.tracing,
    encoder: new ReplyEncoder(),
    flushScheduler: new FlushScheduler(nodeAccess),
    stalls: new StallBacklog(node, nodeAccess),
    argumentBudget: config.argumentBudget ?? getProcessArgumentBudget(),
  };

  function accept(socket: ClientSocket, origin: Pick<SessionOptions, 'isProxied'> = {}): Session | undefined {
    if (isStopping) {
      socket.destroy();
      return undefined;
    }
    socket.setNoDelay?.(true);
    const session = new Session({
      id: ++lastClientId,
      server,
      address: `${socket.remoteAddress ?? '?'}:${socket.remotePort ?? 0}`,
      localAddress: `${socket.localAddress ?? '?'}:${socket.localPort ?? 0}`,
      isProxied: origin.isProxied,
      defaultMode:
        config.isClusterModeDefault === true && origin.isProxied !== true ? 'cluster' : 'standalone',
    });
    const connection = new RedisConnection(socket, session, context, () => {
      sessions.delete(session);
      session.subscriptions.clear();
      server.monitors.delete(session);
      server.tracking.disable(session);
      connections.delete(connection);
      if (connections.size === 0) onAllClosed?.();
    });
    sessions.add(session);
    connections.add(connection);
    return session;
  }

  async function stop(cause: StepDownCause = 'planned'): Promise<void> {
    isStopping = true;
    if (cause === 'unhealthy') for (const session of sessions) session.drain(cause);
    server.keyspaceEvents.stop();
    server.expiryTracker.updateTracking(false);
    const graceMs = config.limits?.stopGraceMs ?? clientLimits.httpStopGraceMs;
    for (const connection of connections) connection.handOver(graceMs);
    const cancelGraceTimer = server.after(graceMs, () => {
      for (const connection of connections) {
        connection.stopNow();
        connection.destroy();
      }
    });
    if (connections.size > 0) await new Promise<void>((resolve) => (onAllClosed = resolve));
    cancelGraceTimer();
  }

  const closeIdle = (): boolean => closeLongestIdle(connections, wallNow());

  return { matches: isRedisPreamble, accept, gateway: createGateway(server), closeIdle, stats, stop };
}

function createGateway(server: DatabaseContext): RedisGateway {
  const waits = new ReadinessWaits(server);
  return {
    commands: commands.map(({ name, syntax, summary }) => ({ name, syntax, summary })),
    isWrite: isWriteCall,
    isMonitored: () => server.monitors.size > 0,
    showInMonitor: (address, args) =>
      server.monitors.broadcast({ server, address }, formatCall({ command: { extraFlags: [] }, args })),
    run: (request) => runHttpCalls(server, request),
    prepareOperations: (operations, reservation) => new CommitOperations(server, operations, reservation),
    prepareWait: (request) => waits.prepare(request),
  };
}

type SharedDependencies = Pick<
  DatabaseContext,
  'random' | 'stats' | 'history' | 'sessions' | 'httpSessions'
> & {
  readonly observer: Observer;
};

/** Builds the state that the commands of all connections share. */
function createDatabaseContext(
  nodeAccess: NodeAccess,
  config: RedisFrontendConfig,
  { observer, ...shared }: SharedDependencies,
): DatabaseContext {
  const { wallNow } = nodeAccess;
  const access = config.access ?? new Access({ observer, now: nodeAccess.monotonicNow, wallNow });
  const server: DatabaseContext = {
    ...nodeAccess,
    ...shared,
    observer,
    replyBudget: config.replyBudget ?? getProcessReplyBudget(),
    version: config.version,
    valueBytesMax: config.valueBytesMax,
    access,
    mayFlush: config.mayFlush ?? false,
    transactions: config.transactions ?? 'all',
    unorderedPrefixes: (config.unorderedPrefixes ?? []).map((prefix) => Buffer.from(prefix)),
    get members() {
      return config.members;
    },
    get clusterClients() {
      return clusterClients;
    },
    get sentinel() {
      return sentinel;
    },
    machineHost: config.machineHost,
    isTraced: config.tracing !== undefined,
    startedAtMs: wallNow(),
    microsecondClock: new MicrosecondClock(shared.random),
    valueCache: new DecodedValueCache(),
    scanCursors: new ScanCursors(),
    keySampler: new KeySampler(nodeAccess),
    blockedClients: new BlockedClients(),
    database: defaultDatabase,
    get databases() {
      return databases;
    },
    monitors: new Monitors(),
    ...createKeyNotifiers({ ...nodeAccess, sessions: shared.sessions, access }),
    get peerClients() {
      return peerClients;
    },
  };
  const databases = new DatabaseContexts(server);
  const clusterClients = new ClusterClients(server);
  const sentinel = new Sentinel(server);
  const peerClients = new PeerClients(server, (args) => runClientQuery(server, args));
  return server;
}

const asterisk = 0x2a;
const { sniffBytesMax } = limits;
/** Command names that are also HTTP methods. */
const httpMethodNames = /^(?:GET|COPY|MOVE|SUBSCRIBE|UNSUBSCRIBE)$/;

/**
 * Distinguishes the Redis protocol from HTTP by the first bytes of a connection. Returns undefined while more bytes are needed.
 *
 * A RESP request starts with `*`. An HTTP request starts with a method, followed by a path, `*` or a URL. Any other text is an inline
 * command, possibly an unknown one. An inline `GET /a` is treated as HTTP, so a key that starts with `/` must be sent in a multibulk
 * request, as client libraries do. Leading blank lines are ignored.
 */
export function isRedisPreamble(firstBytes: Uint8Array): boolean | undefined {
  if (firstBytes[0] === asterisk) return true;
  const bytes = Buffer.from(
    firstBytes.buffer,
    firstBytes.byteOffset,
    Math.min(firstBytes.length, sniffBytesMax),
  );
  const text = bytes.toString('latin1').replace(/^[ \t\r\n]+/, '');
  if (text === '') return bytes.length < sniffBytesMax ? undefined : false;
  // A control character indicates a binary protocol. Such a client has connected to the wrong port, and would not understand an error
  // reply.
  if (text < ' ') return false;
  const [match = '', name, separator, argument = ''] = /^([A-Za-z][\w-]*)(?:([ \t]+)(\S*))?/.exec(text) ?? [];
  if (name === undefined) return true;
  const isComplete = match.length < text.length || bytes.length >= sniffBytesMax;
  if (separator === undefined) return isComplete ? true : undefined;
  if (isCommandName(name) && !httpMethodNames.test(name)) return true;
  if (/^(?:\/|https?:\/\/)/i.test(argument)) return false;
  if (!isCommandName(name) && (argument.startsWith('*') || name === 'CONNECT')) return false;
  const mayBecomeUrl = ['http://', 'https://'].some((scheme) => scheme.startsWith(argument.toLowerCase()));
  return isComplete || !mayBecomeUrl ? true : undefined;
}

function createServerStats({ traffic }: RequestHistory): ServerStats {
  return {
    connectionsReceived: 0,
    commandsProcessed: 0,
    inputBytes: 0,
    outputBytes: 0,
    hits: 0,
    misses: 0,
    requestBytes: 0,
    replyBytes: 0,
    heldInputBytes: 0,
    commands: new CommandStats(traffic.operations.redis),
    rates: new RecentRates(),
  };
}
