/**
 * The HTTP frontend of a node: `/kv` and all other routes on one server.
 *
 * The frontend does not listen on a port itself. The caller's listener inspects the first bytes of a connection, puts them back with
 * `unshift`, and passes the socket to `accept`. That listener must set `allowHalfOpen: true`, as `node:http` does. A connection starts on
 * the direct path for ordinary requests (`direct-connection.ts`) and moves to `node:http` at the first request that the direct path cannot parse.
 */

import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { Access } from '../serving/access/access.ts';
import { permissionForKey } from '../serving/access/permission.ts';
import type { User } from '../serving/access/users.ts';
import type { RedisGateway } from '../serving/operations/redis-gateway.ts';
import { createNodeAccess } from '../serving/operations/execute-operation.ts';
import { clientLimits } from '../serving/client-limits.ts';
import { getProcessReplyBudget, type ReplyBudget } from '../serving/memory/reply-budget.ts';
import { computeRequestBudgetBytes } from '../serving/memory/write-budgets.ts';
import { createRequestHistory, type RequestHistory } from '../serving/recent/request-history.ts';
import type { Observer } from '../ports/observer.ts';
import type { Tracing } from '../ports/tracing.ts';
import type { NodeApi } from '../node/node-api.ts';
import { buildCorsHeaders, buildPreflightHeaders } from './access/cors.ts';
import type { BackupCopyStore } from './admin/backup-routes.ts';
import type { PeerHttpClient } from './monitoring/cluster-routes.ts';
import type { PipelineLimits } from './connection/client-connection.ts';
import type { ClientReply } from './connection/client-reply.ts';
import {
  createGuardedServer,
  defaultHttpTimeouts,
  unknownMethodError,
  type HttpTimeouts,
} from './connection/guarded-server.ts';
import { consoleRedirect, isConsolePath } from './console/console-routes.ts';
import { toErrorReply, refuseNotApplied } from './connection/error-reply.ts';
import { createHeapBudgets } from './connection/heap-budget.ts';
import { isKeyPath, parseTarget, type RequestTarget } from './kv/key-path.ts';
import type { KeyRequestContext, FrontendLoad } from './kv/key-request-context.ts';
import { KeyHandler } from './kv/key-handler.ts';
import { parseMethodOverride } from './kv/method-override.ts';
import type { ProcessStats } from '../diagnosis/metric-table.ts';
import { ReplyRecorder } from './kv/reply-recorder.ts';
import { Router, type RouterOptions } from './router.ts';
import type { JoinConfig } from './admin/members-routes.ts';
import { checkCrossOrigin } from './access/cross-origin-guard.ts';
import { admitRequest } from './access/request-admission.ts';
import { serveForwardedRequests } from './kv/home-exchange.ts';
import { checkFraming } from './connection/request-framing.ts';
import type { Route } from './route.ts';
import { serveForwardedTransaction, type TransactionServices } from './keys/transaction-route.ts';
import type { ClientTlsStatus, PeerTlsStatus, PersistencePaths } from './monitoring/status-routes.ts';
import { withPermissionRecheck } from './kv/long-poll-exchange.ts';
import { StallBacklog } from '../serving/operations/stall-backlog.ts';
import type { FileSettings } from '../api/debug-schemas.ts';

export interface HttpFrontendConfig {
  readonly valueBytesMax: number;
  /** The storage paths to report to the operator; empty strings by default. */
  readonly paths?: PersistencePaths;
  /** Returns the status of internode TLS, for the operator; undefined when peers connect without TLS. */
  readonly peerTls?: (() => PeerTlsStatus) | undefined;
  /** The status of the certificate presented to clients; undefined when clients connect without TLS. */
  readonly clientTls?: ClientTlsStatus | undefined;
  /** Returns the counters of components outside the node, such as the network transport; none by default. */
  readonly componentCounters?: () => Readonly<Record<string, number>>;
  /** Returns process statistics for `/metrics` and `/debug/traffic`; none by default. */
  readonly processStats?: () => Promise<ProcessStats>;
  /** Returns the paths of Redis's files in the data directory, if the cluster has no keys; none by default. */
  readonly listRedisFiles?: () => Promise<readonly string[]>;
  /** What the node has read from its settings file, for `/debug/peers`. */
  readonly fileSettings?: FileSettings | undefined;
  /** The public host names under which browsers may reach the node; any name by default. */
  readonly hostNames?: readonly string[] | undefined;
  /** The origins allowed to make cross-origin requests, normalised by `parseOrigin`; none by default. */
  readonly allowedOrigins?: readonly string[];
  /** Authentication and permissions; open to all clients by default. */
  readonly access?: Access;
  /** A client for the HTTP routes of the other cluster members; by default they are unreachable. */
  readonly peerClient?: PeerHttpClient;
  /** Collects trace spans for key requests; tracing is off by default. */
  readonly tracing?: Tracing | undefined;
  /** Manages the node's backup copies. Without this option there are no backup routes. */
  readonly backupSnapshots?: BackupCopyStore;
  /** The history of recent requests, shared with the other frontends. */
  readonly history?: RequestHistory;
  /** Runs Redis commands; without this option there are no Redis routes. */
  readonly redis?: RedisGateway;
  /** The settings and requirements reported to nodes that join the cluster through this node; none by default. */
  readonly joinConfig?: JoinConfig;
  /** The memory budget for replies; by default the budget of the process. */
  readonly replyBudget?: ReplyBudget;
  readonly timeouts?: Partial<HttpTimeouts>;
  /** Overrides for the default limits. */
  readonly limits?: Partial<PipelineLimits> & {
    readonly bodyBytesInFlightMax?: number;
    readonly stopGraceMs?: number;
    /** The heap size from which memory budgets are derived; defaults to the heap limit of the process. */
    readonly heapBytes?: number;
  };
}

export interface HttpFrontend {
  readonly server: Server;
  /** Takes over a connection from which nothing has been read. */
  readonly accept: (socket: Socket) => void;
  /** Closes the connections that have been idle longest. Returns false if no connection is idle. */
  readonly closeIdle: () => boolean;
  /** The current load, for the operator and tests. */
  readonly load: Readonly<FrontendLoad>;
  /** All routes outside `/kv`. */
  readonly routes: readonly Route[];
  /**
   * Refuses new requests, lets running requests finish within a time limit, and closes every connection. The caller must stop accepting
   * connections first.
   */
  stop(): Promise<void>;
}

/** Creates the HTTP frontend of a node. */
export function createHttpFrontend(options: {
  readonly node: NodeApi;
  readonly config: HttpFrontendConfig;
  readonly observer: Observer;
}): HttpFrontend {
  const { node, config, observer } = options;
  const wallNow = (): number => node.wallNow();
  const settings = withDefaults(options, wallNow);
  const { valueBytesMax, access, history, replyBudget } = settings;
  const bodyBytesInFlightMax =
    config.limits?.bodyBytesInFlightMax ?? computeRequestBudgetBytes(valueBytesMax);
  const load: FrontendLoad = { requests: 0, outputBytes: 0, bodyBytes: 0, stopping: false };
  const bodyLimits = { bodyBytesMax: valueBytesMax, bodyBytesInFlightMax };
  const store = createNodeAccess(node, wallNow);
  const keyHandler = new KeyHandler({ ...store, load, bodyLimits, tracing: config.tracing });
  routeForwardedRequests({ store, history, redis: config.redis }, keyHandler, replyBudget);
  const replyRecorder = new ReplyRecorder(history, node.partitioner, config.redis, access.audit);
  const batches = { serve: serveDirectly, replyRecorder };
  const router = new Router({ ...settings, node, store, batches, load, observer, bodyBytesInFlightMax });

  function serve(exchange: ClientReply): void {
    const framingError = checkFraming(exchange.req);
    if (framingError !== undefined) return exchange.refuseAndClose(framingError);
    if (exchange.hasUnsupportedExpect) {
      return exchange.refuse({
        code: 'EXPECTATION_FAILED',
        message: 'unsupported Expect header: only 100-continue is supported',
      });
    }
    const { method = '' } = exchange.req;
    if (!knownMethods.has(method)) return exchange.refuse(unknownMethodError(method));
    // `OPTIONS *` asks for the capabilities of the server as a whole (RFC 9110, §9.3.7).
    if (method === 'OPTIONS' && exchange.req.url === '*')
      return exchange.send(204, ['Allow', serverMethods.join(', ')]);
    const target = resolveTarget(exchange);
    if (target === undefined) return;
    if (!admitBrowser(exchange, target, config)) return;
    const isKeyRequest = isKeyPath(target.path);
    const serveAs = (user?: User): void => {
      exchange.user = user;
      if (isKeyRequest) keyHandler.handle(withPermissionRecheck(exchange, target, access), target);
      else router.handle(exchange, target);
    };
    const { users } = access;
    if (users === undefined) return serveAs();
    const permission = isKeyRequest
      ? permissionForKey(method)
      : router.requiredPermission(method, target.path);
    admitRequest(access, users, { exchange, target, permission, serve: serveAs });
  }

  function serveDirectly(exchange: KeyRequestContext, url: string): void {
    const target = parseTargetOrRefuse(exchange, url);
    if (target === undefined) return;
    const { users } = access;
    if (users === undefined) return keyHandler.handle(exchange, target);
    const permission = permissionForKey(exchange.method);
    const serveKey = (user?: User): void => {
      exchange.user = user;
      keyHandler.handle(withPermissionRecheck(exchange, target, access), target);
    };
    admitRequest(access, users, { exchange, target, permission, serve: serveKey });
  }

  const pipelineLimits: PipelineLimits = {
    ...defaultPipelineLimits,
    replyBytesMax: valueBytesMax,
    ...config.limits,
  };
  const timeouts = { ...defaultHttpTimeouts, ...config.timeouts };
  const { server, accept, closeIdle, close } = createGuardedServer(
    {
      limits: pipelineLimits,
      load,
      replyBudget,
      observer,
      replyRecorder,
      stalls: new StallBacklog(node, store),
      recordDrop: (cause) => node.recordDrop(cause),
      isSaturated: () => node.isSaturated,
      serve,
    },
    timeouts,
    { serve: serveDirectly, ...bodyLimits },
  );

  async function stop(): Promise<void> {
    load.stopping = true;
    router.stop();
    await close(config.limits?.stopGraceMs ?? clientLimits.httpStopGraceMs);
  }

  return { server, accept, closeIdle, load, routes: router.routes, stop };
}

/**
 * Handles console redirects, CORS and the cross-origin guard. Returns false if it has already replied, with a redirect, a preflight
 * response or an error.
 */
function admitBrowser(exchange: ClientReply, { path }: RequestTarget, config: HttpFrontendConfig): boolean {
  const { method = '', headers } = exchange.req;
  if (isConsolePath(path)) {
    const redirectHeaders = method === 'GET' ? consoleRedirect(path, headers.accept) : undefined;
    if (redirectHeaders !== undefined) exchange.send(302, redirectHeaders);
    return redirectHeaders === undefined;
  }
  exchange.corsHeaders = buildCorsHeaders(headers, config.allowedOrigins);
  if (exchange.corsHeaders !== undefined) {
    // Reply before authentication, because a preflight request carries no credentials.
    const preflightHeaders = buildPreflightHeaders(method, headers);
    if (preflightHeaders !== undefined) exchange.send(204, preflightHeaders);
    return preflightHeaders === undefined;
  }
  const error = checkCrossOrigin(headers, config.hostNames);
  if (error !== undefined) refuseNotApplied(exchange, error);
  return error === undefined;
}

function withDefaults(
  { node, config, observer }: Pick<Parameters<typeof createHttpFrontend>[0], 'node' | 'config' | 'observer'>,
  wallNow: () => number,
): Omit<RouterOptions, 'node' | 'store' | 'batches' | 'load' | 'observer' | 'bodyBytesInFlightMax'> {
  return {
    peerTls: undefined,
    clientTls: undefined,
    processStats: undefined,
    backupSnapshots: undefined,
    redis: undefined,
    heap: createHeapBudgets(config.limits?.heapBytes),
    replyBudget: getProcessReplyBudget(),
    componentCounters: () => ({}),
    paths: { log: '', snapshot: '', hints: '' },
    listRedisFiles: () => Promise.resolve([]),
    peerClient: unreachablePeers,
    access: new Access({ observer }),
    history: createRequestHistory(node, wallNow),
    joinConfig: { settings: {}, needsCertificate: false, needsNodesFile: false },
    ...config,
  };
}

function routeForwardedRequests(
  services: TransactionServices,
  keyHandler: KeyHandler,
  budget: ReplyBudget,
): void {
  serveForwardedRequests(services.store.node, budget, (exchange, target) => {
    if (isKeyPath(target.path)) keyHandler.handleLocally(exchange, target);
    else void serveForwardedTransaction(services, exchange);
  });
}

/** Like `parseTargetOrRefuse`, but also rewrites a `POST` to a key that stands for another method. */
function resolveTarget(exchange: ClientReply): RequestTarget | undefined {
  const target = parseTargetOrRefuse(exchange, exchange.url);
  if (target === undefined || exchange.method !== 'POST' || !isKeyPath(target.path)) return target;
  const override = parseMethodOverride(exchange.url);
  if (override === undefined) return target;
  exchange.req.method = override.method;
  exchange.req.url = override.target;
  return parseTarget(override.target);
}

/** Parses a request's path and query. If they are invalid, sends an error reply and returns undefined. */
function parseTargetOrRefuse(
  exchange: Pick<KeyRequestContext, 'refuse'>,
  url: string,
): RequestTarget | undefined {
  try {
    return parseTarget(url);
  } catch (error) {
    exchange.refuse(toErrorReply(error));
    return undefined;
  }
}

const unreachablePeers: PeerHttpClient = {
  urlOf: () => undefined,
  getStats: () => Promise.resolve(undefined),
  fetchJson: () => Promise.resolve(undefined),
};
const serverMethods = ['GET', 'HEAD', 'PUT', 'DELETE', 'POST', 'OPTIONS'];
/** The methods that the server recognises. Any other method gets 501; a recognised method that the path does not allow gets 405. */
const knownMethods: ReadonlySet<string> = new Set([...serverMethods, 'PATCH', 'TRACE']);

const defaultPipelineLimits: Omit<PipelineLimits, 'replyBytesMax'> = {
  pipelineMax: clientLimits.clientPipelineMax,
  queuedMax: clientLimits.clientQueuedRequestsMax,
  outputBytesMax: clientLimits.clientOutputBytesMax,
  requestsMax: clientLimits.requestsInFlightMax,
  stallMs: clientLimits.clientStallMs,
  unreadReplyTimeoutMs: clientLimits.clientReadStallMs,
  lingerMs: clientLimits.httpLingerMs,
};
