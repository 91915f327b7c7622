/**
 * The HTTP frontend of a node: `/kv` and all other routes on one server.
 *
 * It does not listen. The owner of the port inspects the first bytes of a connection, puts them back by
 * `unshift`, and passes the socket to `accept`. The listener must have `allowHalfOpen: true`, as that
 * of `node:http` does. A connection starts on the fast path for ordinary requests (`fast-path.ts`) and
 * moves to `node:http` at the first request that the fast path cannot parse.
 */

import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { Access } from '../access/access.ts';
import { permissionForKey } from '../access/permission.ts';
import type { User } from '../access/users.ts';
import type { CommandsByHttp } from '../calls-by-http.ts';
import { storeOf, type Store } from '../execute-operation.ts';
import { clientLimits } from '../client-limits.ts';
import { requestMemoryOf, type RequestMemory } from '../recent/request-memory.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Tracing } from '../../ports/tracing.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import { corsHeadersFor, preflightHeadersFor } from './access/cors.ts';
import type { CopiesOfStore } from './admin/backup-routes.ts';
import type { OtherMembers } from './monitoring/cluster-routes.ts';
import type { PipelineLimits } from './connection/client-connection.ts';
import type { ClientReply } from './connection/client-reply.ts';
import {
  createGuardedServer,
  defaultHttpTimeouts,
  unknownMethod,
  type HttpTimeouts,
} from './connection/guarded-server.ts';
import { consoleRedirect, isConsolePath } from './console/console-routes.ts';
import { errorReplyOf, refuseUndone } from './connection/error-reply.ts';
import { heapBudgetsFor } from './connection/heap-budget.ts';
import { isKeyPath, parseTarget, type RequestTarget } from './kv/key-path.ts';
import type { KeyExchange, FrontendLoad } from './kv/key-exchange.ts';
import { KeyHandler } from './kv/kv-handler.ts';
import type { ProcessFigures } from './monitoring/metric-table.ts';
import { NotedReplies } from './kv/recorded-replies.ts';
import { OperatorRoutes, type OperatorOptions } from './operator-routes.ts';
import type { JoinTerms } from './admin/members-routes.ts';
import { foreignPageFault } from './access/cross-origin-guard.ts';
import { admitRequest } from './access/request-admission.ts';
import { serveOtherRegions } from './kv/home-exchange.ts';
import { framingFault } from './connection/request-framing.ts';
import type { Route } from './route.ts';
import { answerTogether } from './keys/transaction-route.ts';
import type { ClientTlsStatus, PeerTlsStatus, PersistencePaths } from './monitoring/status-routes.ts';
import { judgedWhenAnswered } from './kv/long-poll-exchange.ts';

export interface HttpFrontendConfig {
  readonly valueBytesMax: number;
  /** Shown to the operator; empty when unknown. */
  readonly paths?: PersistencePaths;
  /** Shown to the operator; undefined when peers connect without TLS. */
  readonly peerTls?: (() => PeerTlsStatus) | undefined;
  /** The certificate that clients are shown; undefined when they connect without TLS. */
  readonly clientTls?: ClientTlsStatus | undefined;
  /** Counters of the parts outside the node, such as its transport; none by default. */
  readonly partsCounters?: () => Readonly<Record<string, number>>;
  /** For `/metrics`; the process is not measured by default. */
  readonly processFigures?: () => Promise<ProcessFigures>;
  /** The configured names of a node that listens on loopback only; undefined for any other node. */
  readonly loopbackNames?: readonly string[] | undefined;
  /** Other origins whose pages may use the node, as `parseOrigin` returns them; none by default. */
  readonly allowedOrigins?: readonly string[];
  /** Authentication and permissions; open to all clients by default. */
  readonly access?: Access;
  /** Access to the other members' routes; none by default. */
  readonly others?: OtherMembers;
  /** Collects spans of requests for keys; none by default. */
  readonly tracing?: Tracing | undefined;
  /** Copies of the store for backups; without this option there are no backup routes. */
  readonly copies?: CopiesOfStore;
  /** The recent requests, shared with the other frontends. */
  readonly memory?: RequestMemory;
  /** Runs Redis commands; without this option there are no Redis routes. */
  readonly redis?: CommandsByHttp;
  /** For nodes that join through this one; no settings by default. */
  readonly joinTerms?: JoinTerms;
  readonly timeouts?: Partial<HttpTimeouts>;
  /** Overrides for the default limits. */
  readonly limits?: Partial<PipelineLimits> & {
    readonly bodyBytesInFlightMax?: number;
    readonly stopGraceMs?: number;
    /** The heap limit of the process by default. */
    readonly heapBytes?: number;
  };
}

export interface HttpFrontend {
  readonly server: Server;
  /** Takes over a connection from which nothing has been read. */
  readonly accept: (socket: Socket) => void;
  /** Closes connections that have been idle longest; false when none is idle. */
  readonly closeIdle: () => boolean;
  /** The current load, for the operator and tests. */
  readonly load: Readonly<FrontendLoad>;
  /** All routes outside `/kv`. */
  readonly routes: readonly Route[];
  /**
   * Refuses new requests, lets the running ones finish within a time limit, and closes every
   * connection. The owner of the port must have stopped accepting before.
   */
  stop(): Promise<void>;
}

/** Creates the HTTP frontend of a node. */
export function createHttpFrontend(options: {
  readonly node: NodeApi;
  readonly config: HttpFrontendConfig;
  readonly observer: Observer;
  /** Wall milliseconds; the node's clock by default. */
  readonly wallNow?: () => number;
}): HttpFrontend {
  const { node, config, observer, wallNow = () => node.wallNow() } = options;
  const settings = withDefaults(options, wallNow);
  const { valueBytesMax, access, memory } = settings;
  const bodyBytesInFlightMax = config.limits?.bodyBytesInFlightMax ?? clientLimits.bodyBytesInFlightMax;
  const load: FrontendLoad = { requests: 0, outputBytes: 0, bodyBytes: 0, stopping: false };
  const bodyLimits = { bodyBytesMax: valueBytesMax, bodyBytesInFlightMax };
  const store = storeOf(node, wallNow);
  const keys = new KeyHandler({ ...store, load, bodyLimits, tracing: config.tracing });
  answerOtherRegions(store, keys);
  const operator = new OperatorRoutes({ ...settings, node, store, load, observer, bodyBytesInFlightMax });

  function serve(reply: ClientReply): void {
    const broken = framingFault(reply.req);
    if (broken !== undefined) return reply.refuseAndClose(broken);
    if (reply.expectsUnknown) {
      return reply.refuse({
        code: 'EXPECTATION_FAILED',
        message: 'the only expectation that can be met is 100-continue',
      });
    }
    const { method = '' } = reply.req;
    if (!knownMethods.has(method)) return reply.refuse(unknownMethod(method));
    // `OPTIONS *` asks for the capabilities of the server as a whole (RFC 9110, §9.3.7).
    if (method === 'OPTIONS' && reply.req.url === '*')
      return reply.send(204, ['Allow', serverMethods.join(', ')]);
    const target = targetOf(reply, reply.req.url ?? '');
    if (target === undefined) return;
    if (!admitBrowser(reply, target, config)) return;
    const isForKey = isKeyPath(target.path);
    const serveAs = (user?: User): void => {
      reply.user = user;
      if (isForKey) keys.handle(judgedWhenAnswered(reply, target, access), target);
      else operator.handle(reply, target);
    };
    const { users } = access;
    if (users === undefined) return serveAs();
    const permission = isForKey ? permissionForKey(method) : operator.permissionOf(method, target.path);
    admitRequest(access, users, { exchange: reply, target, permission, serve: serveAs });
  }

  function servePlain(exchange: KeyExchange, url: string): void {
    const target = targetOf(exchange, url);
    if (target === undefined) return;
    const { users } = access;
    if (users === undefined) return keys.handle(exchange, target);
    const permission = permissionForKey(exchange.method);
    const serveKey = (user?: User): void => {
      exchange.user = user;
      keys.handle(judgedWhenAnswered(exchange, target, access), target);
    };
    admitRequest(access, users, { exchange, target, permission, serve: serveKey });
  }

  const pipeline: PipelineLimits = {
    ...defaultPipelineLimits,
    replyBytesMax: valueBytesMax,
    ...config.limits,
  };
  const timeouts = { ...defaultHttpTimeouts, ...config.timeouts };
  const { server, accept, closeIdle, close } = createGuardedServer(
    {
      limits: pipeline,
      load,
      observer,
      notes: new NotedReplies(memory),
      isCrowded: () => node.isCrowded,
      serve,
    },
    timeouts,
    { serve: servePlain, ...bodyLimits },
  );

  async function stop(): Promise<void> {
    load.stopping = true;
    operator.stop();
    await close(config.limits?.stopGraceMs ?? clientLimits.httpStopGraceMs);
  }

  return { server, accept, closeIdle, load, routes: operator.routes, stop };
}

/** Applies the rules for browsers. Returns false if the request has been answered: by a redirect, a refusal or as a preflight. */
function admitBrowser(reply: ClientReply, { path }: RequestTarget, config: HttpFrontendConfig): boolean {
  const { method = '', headers } = reply.req;
  if (isConsolePath(path)) {
    const redirect = method === 'GET' ? consoleRedirect(path, headers.accept) : undefined;
    if (redirect !== undefined) reply.send(302, redirect);
    return redirect === undefined;
  }
  reply.corsHeaders = corsHeadersFor(headers, config.allowedOrigins);
  if (reply.corsHeaders !== undefined) {
    // A preflight has no credentials.
    const preflight = preflightHeadersFor(method, headers);
    if (preflight !== undefined) reply.send(204, preflight);
    return preflight === undefined;
  }
  const fault = foreignPageFault(headers, config.loopbackNames);
  if (fault !== undefined) refuseUndone(reply, fault);
  return fault === undefined;
}

/** Fills in the defaults of the configuration. */
function withDefaults(
  { node, config, observer }: Pick<Parameters<typeof createHttpFrontend>[0], 'node' | 'config' | 'observer'>,
  wallNow: () => number,
): Omit<OperatorOptions, 'node' | 'store' | 'load' | 'observer' | 'bodyBytesInFlightMax'> {
  return {
    peerTls: undefined,
    clientTls: undefined,
    processFigures: undefined,
    copies: undefined,
    redis: undefined,
    heap: heapBudgetsFor(config.limits?.heapBytes),
    partsCounters: () => ({}),
    paths: { log: '', snapshot: '', hints: '' },
    others: unreachable,
    access: new Access({ observer }),
    memory: requestMemoryOf(node, wallNow),
    joinTerms: { settings: {}, needsCertificate: false, needsNodesFile: false },
    ...config,
  };
}

function answerOtherRegions(store: Store, keys: KeyHandler): void {
  serveOtherRegions(store.node, (exchange, target) => {
    if (isKeyPath(target.path)) keys.handleHere(exchange, target);
    else void answerTogether(store, exchange);
  });
}

/** The target of a request; undefined if it was refused. */
function targetOf(exchange: Pick<KeyExchange, 'refuse'>, url: string): RequestTarget | undefined {
  try {
    return parseTarget(url);
  } catch (error) {
    exchange.refuse(errorReplyOf(error));
    return undefined;
  }
}

const unreachable: OtherMembers = {
  urlOf: () => undefined,
  figuresOf: () => Promise.resolve(undefined),
  pageOf: () => Promise.resolve(undefined),
};
const serverMethods = ['GET', 'HEAD', 'PUT', 'DELETE', 'POST', 'OPTIONS'];
/** A known method that a path does not allow is answered with 405, an unknown one with 501. */
const knownMethods: ReadonlySet<string> = new Set([...serverMethods, 'PATCH', 'TRACE']);

const defaultPipelineLimits: Omit<PipelineLimits, 'replyBytesMax'> = {
  pipelineMax: clientLimits.clientPipelineMax,
  heldMax: clientLimits.clientHeldRequestsMax,
  outputBytesMax: clientLimits.clientOutputBytesMax,
  outputBytesTotalMax: clientLimits.clientOutputBytesTotalMax,
  requestsMax: clientLimits.requestsInFlightMax,
  stallMs: clientLimits.clientStallMs,
  readStallMs: clientLimits.clientReadStallMs,
  lingerMs: clientLimits.httpLingerMs,
};
