/**
 * The router for every path on the client port outside `/kv`: the list of routes, and their shared request handling.
 *
 * Bodies are subject to the node's limits and timeouts, and errors have the same formats as for `/kv`.
 *
 * The fixed paths need only a `Map`, and `zod` validates their JSON. Fastify would add 47 packages.
 */

import { isDeepStrictEqual } from 'node:util';

import { badRequest, StoreError } from '../core/errors.ts';
import type { Access } from '../serving/access/access.ts';
import type { Permission } from '../serving/access/permission.ts';
import type { NodeAccess } from '../serving/operations/execute-operation.ts';
import { clientLimits } from '../serving/client-limits.ts';
import type { Observer } from '../ports/observer.ts';
import type { NodeId } from '../core/config.ts';
import type { FrontendNodeApi } from '../node/node-api.ts';
import { backupRoutes, type BackupCopyStore } from './admin/backup-routes.ts';
import { validateInput } from './validate-input.ts';
import type { FrontendLoad } from './kv/key-request-context.ts';
import type { ClientReply } from './connection/client-reply.ts';
import { clusterRoutes, type PeerHttpClient } from './monitoring/cluster-routes.ts';
import { consoleRoutes } from './console/console-routes.ts';
import { toErrorReply, httpStatusOf, refuseNotApplied, type ErrorReply } from './connection/error-reply.ts';
import { batchRoute, type BatchServices } from './keys/batch-route.ts';
import { keyInfoRoute } from './keys/key-info-route.ts';
import { keyTreeRoute } from './keys/key-tree-route.ts';
import { commandWaitRoute } from './commands/command-wait-route.ts';
import { commandsRoutes } from './commands/commands-route.ts';
import { recentRoutes } from './monitoring/recent-routes.ts';
import type { RedisGateway } from '../serving/operations/redis-gateway.ts';
import { runMeteredRead, type ReadMeter } from '../serving/memory/metered-read.ts';
import type { ReplyBudget } from '../serving/memory/reply-budget.ts';
import { nextSlice } from '../serving/operations/time-slices.ts';
import type { RequestHistory } from '../serving/recent/request-history.ts';
import { EventStreams } from './connection/event-streams.ts';
import { heapCosts, type HeapBudgets } from './connection/heap-budget.ts';
import { refuseIgnoredParameters } from './ignored-parameters.ts';
import { jsonLimits, parseJson, scanJson } from './json-body.ts';
import { keyStreamRoutes } from './keys/key-streams.ts';
import { inspectionRoutes } from './admin/inspection-routes.ts';
import type { RequestTarget } from './kv/key-path.ts';
import { redisRoutes } from './commands/redis-routes.ts';
import { keysRoute } from './keys/keys-route.ts';
import { maintenanceRoutes } from './admin/maintenance-routes.ts';
import { membersRoutes, type JoinConfig } from './admin/members-routes.ts';
import { regionsRoutes } from './admin/regions-routes.ts';
import { pubsubRoutes, PubSubStreams } from './pubsub-routes.ts';
import type { ProcessStats } from '../diagnosis/metric-table.ts';
import { openApiRoutes } from './openapi/openapi.ts';
import { routeDescriptions } from './openapi/route-descriptions.ts';
import { createAdviceLogger } from '../diagnosis/group-advice.ts';
import { RecentLoad } from '../diagnosis/recent-load.ts';
import { fetchTraffic, trafficRoutes } from './monitoring/traffic-routes.ts';
import { transactionRoute } from './keys/transaction-route.ts';
import type { RouteResponse, Route } from './route.ts';
import {
  statusRoutes,
  type ClientTlsStatus,
  type PeerTlsStatus,
  type PersistencePaths,
} from './monitoring/status-routes.ts';
import { readPendingInput } from '../serving/operations/stall-backlog.ts';
import type { FileSettings } from '../api/debug-schemas.ts';

export interface RouterOptions {
  readonly node: FrontendNodeApi;
  readonly store: NodeAccess;
  readonly batches: BatchServices;
  readonly load: FrontendLoad;
  readonly observer: Observer;
  readonly access: Access;
  readonly valueBytesMax: number;
  readonly bodyBytesInFlightMax: number;
  readonly heap: HeapBudgets;
  readonly replyBudget: ReplyBudget;
  readonly paths: PersistencePaths;
  readonly peerTls: (() => PeerTlsStatus) | undefined;
  readonly clientTls: ClientTlsStatus | undefined;
  readonly componentCounters: () => Readonly<Record<string, number>>;
  readonly processStats: (() => Promise<ProcessStats>) | undefined;
  readonly listRedisFiles: () => Promise<readonly string[]>;
  readonly fileSettings?: FileSettings | undefined;
  readonly peerClient: PeerHttpClient;
  readonly backupSnapshots: BackupCopyStore | undefined;
  readonly joinConfig: JoinConfig;
  readonly history: RequestHistory;
  /** Runs Redis commands; undefined if the node has no Redis frontend. */
  readonly redis: RedisGateway | undefined;
}

type Release = () => void;

/**
 * The routes that change nothing, and whose reply grows with the data. Their size is known only afterwards, so a reply without memory is
 * discarded and built again. The routes for Redis commands reserve memory themselves, and the routes for monitoring never wait.
 */
const listingRoutes: ReadonlySet<Route['name']> = new Set([
  'GET /keys',
  'GET /keys/tree',
  'POST /keys/about',
  'POST /internal/get',
  'POST /internal/keys',
  'GET /debug/requests',
]);

/** A body with more JSON values can keep the event loop busy for milliseconds. */
const quickBodyValuesMax = 100;
/** The wait for the EOF behind such a body takes a few ticks, unless connections keep arriving. */
const eofWaitMsMax = 50;

export class Router {
  readonly #options: RouterOptions;
  readonly #recentLoad: RecentLoad;
  readonly #streams: EventStreams;
  /** The routes, indexed by path and then by method. */
  readonly #routes = new Map<string, Map<string, Route>>();

  constructor(options: RouterOptions) {
    this.#options = options;
    const { node, observer, backupSnapshots, valueBytesMax, redis } = options;
    const { traffic } = options.history;
    const logAdvice = createAdviceLogger(node, traffic.prefixes, observer);
    const recentLoad = (this.#recentLoad = new RecentLoad(traffic, options.store, logAdvice));
    const streams = (this.#streams = new EventStreams(
      observer,
      options.heap.streams,
      options.replyBudget,
      node.master,
    ));
    const pubsubOptions = { ...options, streams, messages: node.messages, health: node.master };
    const pubsubStreams = new PubSubStreams(pubsubOptions);
    // `getMaster` would tell the node that it has Sentinel clients.
    let masterId: NodeId | undefined;
    node.master.follow({ onMasterChange: (master) => (masterId = master) });
    const monitoringOptions = { ...options, recentLoad, masterId: () => masterId };
    const routes = [
      ...statusRoutes(
        options,
        async (user, authorization) =>
          (await fetchTraffic(monitoringOptions, { user, authorization, hasSamples: false })).findings,
      ),
      ...clusterRoutes({ ...options, recentLoad }),
      ...trafficRoutes(monitoringOptions),
      ...membersRoutes(options),
      ...regionsRoutes(node),
      ...consoleRoutes(),
      keysRoute(node),
      keyTreeRoute(node),
      keyInfoRoute(node),
      batchRoute(options.batches, node, valueBytesMax),
      ...recentRoutes(options),
      ...(redis === undefined
        ? []
        : [
            ...commandsRoutes(redis, node, valueBytesMax),
            commandWaitRoute({ ...options, redis, streams }),
            ...redisRoutes(redis, node, pubsubStreams),
          ]),
      transactionRoute(options),
      ...pubsubRoutes(pubsubStreams, pubsubOptions),
      ...keyStreamRoutes({ ...options, streams }),
      ...inspectionRoutes({ local: node.local, valueBytesMax }),
      ...maintenanceRoutes(node),
      ...(backupSnapshots === undefined ? [] : backupRoutes(node, backupSnapshots)),
      ...openApiRoutes(() => this.routes, options.processStats),
    ];
    for (const route of routes) {
      const [method = '', path = ''] = route.name.split(' ');
      const methods = this.#routes.get(path) ?? new Map<string, Route>();
      this.#routes.set(path, methods.set(method, route));
      if (method === 'GET') methods.set('HEAD', route);
    }
  }

  stop(): void {
    this.#recentLoad.stop();
    this.#streams.closeAll();
  }

  get routes(): readonly Route[] {
    return [...this.#routes.values()].flatMap((methods) => [...new Set(methods.values())]);
  }

  /** The permission that a route needs; undefined if there is no such route. */
  requiredPermission(method: string, path: string): Permission | undefined {
    return this.#findRoutes(path)?.get(method)?.permission;
  }

  /** The routes of a path, by method. A route that ends with `*` serves all paths below it that have no route of their own. */
  #findRoutes(path: string): ReadonlyMap<string, Route> | undefined {
    let methods = this.#routes.get(path);
    for (
      let end = path.lastIndexOf('/');
      methods === undefined && end > 0;
      end = path.lastIndexOf('/', end - 1)
    )
      methods = this.#routes.get(`${path.slice(0, end)}/*`);
    return methods;
  }

  /** Handles any request outside `/kv`. */
  handle(exchange: ClientReply, { path, query }: RequestTarget): void {
    const methods = this.#findRoutes(path);
    if (methods === undefined) {
      return exchange.refuse({ code: 'NOT_FOUND', message: 'not found; keys are under /kv/' });
    }
    const method = exchange.req.method ?? '';
    const route = methods.get(method);
    if (route === undefined) {
      const allowHeader = [...methods.keys(), 'OPTIONS'].join(', ');
      if (method === 'OPTIONS') return exchange.send(204, ['Allow', allowHeader]);
      return exchange.refuse(
        { code: 'METHOD_NOT_ALLOWED', message: `method not allowed; use one of ${allowHeader}` },
        ['Allow', allowHeader],
      );
    }
    const releases: Release[] = [];
    this.#serve(route, exchange, { path, query }, releases)
      .catch((error: unknown) => exchange.refuse(this.#toErrorReply(error)))
      .finally(() => {
        for (const release of releases) release();
      });
  }

  /**
   * Reads the body and runs the handler. Each memory reservation adds its release function to `releases`. The caller runs those functions when
   * the request ends.
   */
  async #serve(
    route: Route,
    exchange: ClientReply,
    target: RequestTarget,
    releases: Release[],
  ): Promise<void> {
    if (target.query !== '' && routeDescriptions[route.name]?.queryCheck === undefined)
      refuseIgnoredParameters(route.name, target.query);
    let body: unknown;
    try {
      body = await this.#parseBody(route, exchange, releases);
    } catch (error) {
      const errorReply = this.#toErrorReply(error);
      // A 4xx status already implies that the request had no effect. A 5xx reply must state that explicitly.
      return httpStatusOf(errorReply.code).status < 500
        ? exchange.refuse(errorReply)
        : refuseNotApplied(exchange, errorReply);
    }
    if (isAudited(route, body)) {
      // Member ids and addresses are safe to log; other bodies may contain keys.
      const bodyText = route.name.includes(' /cluster/') && body !== null ? ` ${JSON.stringify(body)}` : '';
      const [user, address] = [exchange.user?.name, exchange.remoteAddress];
      this.#options.access.audit.record({ user, address, action: `${route.name}${bodyText.slice(0, 500)}` });
    }
    const runHandler = async (meter?: ReadMeter): Promise<RouteResponse | undefined> => {
      if (meter !== undefined) await nextSlice();
      const response = await route.handle({ ...target, body, exchange });
      meter?.reserveOrThrow(response?.body?.length ?? 0);
      return response;
    };
    const response = await (listingRoutes.has(route.name)
      ? runMeteredRead(exchange.reservation, runHandler)
      : runHandler());
    if (response !== undefined) sendResponse(exchange, response);
  }

  async #parseBody(route: Route, exchange: ClientReply, releases: Release[]): Promise<unknown> {
    if (route.body === undefined) return undefined;
    const bytes = await this.#readBody(exchange, route, releases);
    if (route.body === 'bytes') return bytes;
    const { hasCommands = false } = route;
    const valuesMax = hasCommands ? jsonLimits.commandValuesMax : jsonLimits.valuesMax;
    const { valueCount, inexactOffsets } = await scanJson(bytes, valuesMax);
    // A client that closes at once sends only this request. Read its EOF first, or the work on a long pipeline would count as its wait.
    if (valueCount > quickBodyValuesMax && exchange.req.socket.bytesWritten === 0)
      await readPendingInput(this.#options.store, eofWaitMsMax);
    releases.push(
      this.#options.heap.json.charge(bytes.length * heapCosts.jsonByte + valueCount * heapCosts.jsonValue),
    );
    return hasCommands ? parseJson(bytes, inexactOffsets) : validateInput(route.body, parseJson(bytes));
  }

  async #readBody(exchange: ClientReply, route: Route, releases: Release[]): Promise<Uint8Array> {
    const { load, bodyBytesInFlightMax } = this.#options;
    const { bodyBytesMax = clientLimits.inspectionBodyBytesMax } = route;
    const reader = exchange.receiveBody(load, { bodyBytesMax, bodyBytesInFlightMax });
    releases.push(() => reader.release());
    const body = await reader.read();
    if (body === undefined) throw badRequest('the client disconnected');
    return body;
  }

  #toErrorReply(error: unknown): ErrorReply {
    if (error instanceof StoreError) return toErrorReply(error);
    this.#options.observer.log('error', 'http.handler_failed', `a request failed: ${String(error)}`);
    return { code: 'INTERNAL', message: 'internal error; the node has logged it' };
  }
}

/** Whether a route is an administrative action on the store or the cluster. Such requests are logged with their user and address. */
function isAudited({ name }: Route, body: unknown): boolean {
  // A backup polls with this request, which pauses and copies nothing. It would use up its user's entries within seconds.
  if (name === 'POST /debug/backup/moment' && isDeepStrictEqual(body, { to: 'meet' })) return false;
  return /^(POST|DELETE) \/(debug|cluster)\//.test(name);
}

function sendResponse(exchange: ClientReply, response: RouteResponse): void {
  const { status = 200, type = 'text/plain; charset=utf-8', body = '', headers = [] } = response;
  const bytes = typeof body === 'string' ? Buffer.from(body) : body;
  const contentHeaders = status === 204 ? [] : ['Content-Type', type, 'Content-Length', bytes.length];
  exchange.send(
    status,
    [...contentHeaders, 'Cache-Control', 'no-store', ...headers],
    exchange.req.method === 'HEAD' || status === 204 ? undefined : bytes,
  );
}
