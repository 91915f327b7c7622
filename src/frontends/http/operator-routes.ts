/**
 * The router for every path on the client port outside `/kv`: the list of routes, and their shared request handling.
 *
 * Bodies are subject to the node's limits and timeouts, and errors have the same formats as for `/kv`.
 */

import { badRequest, StoreError } from '../../core/errors.ts';
import type { Access } from '../access/access.ts';
import type { Permission } from '../access/permission.ts';
import type { NodeAccess } from '../operations/execute-operation.ts';
import { clientLimits } from '../client-limits.ts';
import type { Observer } from '../../ports/observer.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import { backupRoutes, type CopiesOfStore } from './admin/backup-routes.ts';
import { checkedInput } from './checked-input.ts';
import type { FrontendLoad } from './kv/key-exchange.ts';
import type { ClientReply } from './connection/client-reply.ts';
import { clusterRoutes, type PeerHttpClient } from './monitoring/cluster-routes.ts';
import { consoleRoutes } from './console/console-routes.ts';
import { errorReplyOf, httpStatusOf, refuseUndone, type ErrorReply } from './connection/error-reply.ts';
import { keyAboutRoute } from './keys/key-about-route.ts';
import { keyTreeRoute } from './keys/key-tree-route.ts';
import { commandsRoutes } from './commands/commands-route.ts';
import { recentRoutes } from './monitoring/recent-routes.ts';
import type { RedisGateway } from '../operations/redis-gateway.ts';
import { runMeteredRead, type ReadMeter } from '../memory/metered-read.ts';
import type { ReplyBudget } from '../memory/reply-budget.ts';
import { nextSlice } from '../operations/time-slices.ts';
import type { RequestHistory } from '../recent/request-history.ts';
import { EventStreams } from './connection/event-streams.ts';
import { heapCosts, type HeapBudgets } from './connection/heap-budget.ts';
import { jsonLimits, parseJson, surveyJson } from './json-body.ts';
import { keyStreamRoutes } from './keys/key-streams.ts';
import { inspectionRoutes } from './admin/inspection-routes.ts';
import type { RequestTarget } from './kv/key-path.ts';
import { redisRoutes } from './commands/redis-routes.ts';
import { keysRoute } from './keys/keys-route.ts';
import { maintenanceRoutes } from './admin/maintenance-routes.ts';
import { membersRoutes, type JoinTerms } from './admin/members-routes.ts';
import { regionsRoutes } from './admin/regions-routes.ts';
import { messageRoutes, MessageStreams } from './pubsub-routes.ts';
import type { ProcessStats } from './monitoring/metric-table.ts';
import { openApiRoutes } from './openapi/openapi.ts';
import { RecentLoad } from './monitoring/recent-load.ts';
import { togetherRoute } from './keys/transaction-route.ts';
import type { Answer, Route } from './route.ts';
import {
  statusRoutes,
  type ClientTlsStatus,
  type PeerTlsStatus,
  type PersistencePaths,
} from './monitoring/status-routes.ts';

export interface OperatorOptions {
  readonly node: NodeApi;
  readonly store: NodeAccess;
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
  readonly others: PeerHttpClient;
  readonly copies: CopiesOfStore | undefined;
  readonly joinTerms: JoinTerms;
  readonly memory: RequestHistory;
  /** Runs Redis commands; undefined if the node has no Redis frontend. */
  readonly redis: RedisGateway | undefined;
}

type Release = () => void;

/**
 * The routes that change nothing, and whose reply grows with the data. Their size is known only afterwards, so a reply without memory is
 * discarded and built again. The routes for Redis commands reserve memory themselves, and the routes for monitoring never wait.
 */
const listings: ReadonlySet<Route['name']> = new Set([
  'GET /keys',
  'GET /keys/tree',
  'POST /keys/about',
  'POST /internal/get',
  'POST /internal/keys',
  'GET /debug/requests',
]);

export class OperatorRoutes {
  readonly #options: OperatorOptions;
  readonly #recent: RecentLoad;
  readonly #streams: EventStreams;
  /** The routes, indexed by path and then by method. */
  readonly #routes = new Map<string, Map<string, Route>>();

  constructor(options: OperatorOptions) {
    this.#options = options;
    const { node, observer, copies, valueBytesMax, redis } = options;
    const recent = (this.#recent = new RecentLoad(node));
    const streams = (this.#streams = new EventStreams(observer, options.heap.streams, options.replyBudget));
    const withMessages = { ...options, streams, messages: node.messages };
    const messageStreams = new MessageStreams(withMessages);
    const routes = [
      ...statusRoutes(options),
      ...clusterRoutes({ ...options, recent }),
      ...membersRoutes(options),
      ...regionsRoutes(node),
      ...consoleRoutes(),
      keysRoute(node),
      keyTreeRoute(node),
      keyAboutRoute(node),
      ...recentRoutes(options),
      ...(redis === undefined
        ? []
        : [
            ...commandsRoutes(redis, valueBytesMax, () => node.wallNow()),
            ...redisRoutes(redis, messageStreams),
          ]),
      togetherRoute(options.store, valueBytesMax),
      ...messageRoutes(messageStreams, withMessages),
      ...keyStreamRoutes({ ...options, streams }),
      ...inspectionRoutes({ local: node.local, valueBytesMax }),
      ...maintenanceRoutes(node),
      ...(copies === undefined ? [] : backupRoutes(node, copies)),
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
    this.#recent.stop();
    this.#streams.end();
  }

  get routes(): readonly Route[] {
    return [...this.#routes.values()].flatMap((methods) => [...new Set(methods.values())]);
  }

  /** The permission that a route needs; undefined if there is no such route. */
  permissionOf(method: string, path: string): Permission | undefined {
    return this.#methodsOf(path)?.get(method)?.permission;
  }

  /** The routes of a path, by method. A route that ends with `*` serves all paths below it that have no route of their own. */
  #methodsOf(path: string): ReadonlyMap<string, Route> | undefined {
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
  handle(reply: ClientReply, { path, query }: RequestTarget): void {
    const methods = this.#methodsOf(path);
    if (methods === undefined) {
      return reply.refuse({ code: 'NOT_FOUND', message: 'not found; keys are under /kv/' });
    }
    const method = reply.req.method ?? '';
    const route = methods.get(method);
    if (route === undefined) {
      const allowed = [...methods.keys(), 'OPTIONS'].join(', ');
      if (method === 'OPTIONS') return reply.send(204, ['Allow', allowed]);
      return reply.refuse(
        { code: 'METHOD_NOT_ALLOWED', message: `method not allowed; use one of ${allowed}` },
        ['Allow', allowed],
      );
    }
    const held: Release[] = [];
    this.#answer(route, reply, { path, query }, held)
      .catch((error: unknown) => reply.refuse(this.#describe(error)))
      .finally(() => {
        for (const release of held) release();
      });
  }

  /**
   * Reads the body and runs the handler. Each memory reservation adds its release function to `held`. The caller runs those functions when
   * the request ends.
   */
  async #answer(route: Route, reply: ClientReply, target: RequestTarget, held: Release[]): Promise<void> {
    let body: unknown;
    try {
      body = await this.#bodyOf(route, reply, held);
    } catch (error) {
      const refusal = this.#describe(error);
      // A 4xx status already implies that the request had no effect. A 5xx reply must state that explicitly.
      return httpStatusOf(refusal.code).status < 500 ? reply.refuse(refusal) : refuseUndone(reply, refusal);
    }
    if (isAct(route)) {
      // Member ids and addresses are safe to log; other bodies may contain keys.
      const what = route.name.includes(' /cluster/') && body !== null ? ` ${JSON.stringify(body)}` : '';
      const [user, address] = [reply.user?.name, reply.remoteAddress];
      this.#options.access.audit({ user, address, action: `${route.name}${what.slice(0, 500)}` });
    }
    const handle = async (meter?: ReadMeter): Promise<Answer | undefined> => {
      if (meter !== undefined) await nextSlice();
      const answer = await route.handle({ ...target, body, reply });
      meter?.require(answer?.body?.length ?? 0);
      return answer;
    };
    const answer = await (listings.has(route.name) ? runMeteredRead(reply.reservation, handle) : handle());
    if (answer !== undefined) send(reply, answer);
  }

  async #bodyOf(route: Route, reply: ClientReply, held: Release[]): Promise<unknown> {
    if (route.body === undefined) return undefined;
    const bytes = await this.#readBody(reply, route, held);
    if (route.body === 'bytes') return bytes;
    const { hasCommands = false } = route;
    const valuesMax = hasCommands ? jsonLimits.commandValuesMax : jsonLimits.valuesMax;
    const { values, inexact } = await surveyJson(bytes, valuesMax);
    held.push(
      this.#options.heap.json.charge(bytes.length * heapCosts.jsonByte + values * heapCosts.jsonValue),
    );
    return hasCommands ? parseJson(bytes, inexact) : checkedInput(route.body, parseJson(bytes));
  }

  async #readBody(reply: ClientReply, route: Route, held: Release[]): Promise<Uint8Array> {
    const { load, bodyBytesInFlightMax } = this.#options;
    const { bodyBytesMax = clientLimits.inspectionBodyBytesMax } = route;
    const reader = reply.receiveBody(load, { bodyBytesMax, bodyBytesInFlightMax });
    held.push(() => reader.release());
    const body = await reader.read();
    if (body === undefined) throw badRequest('the client disconnected');
    return body;
  }

  #describe(error: unknown): ErrorReply {
    if (error instanceof StoreError) return errorReplyOf(error);
    this.#options.observer.log('error', 'http.handler_failed', `a request failed: ${String(error)}`);
    return { code: 'INTERNAL', message: 'internal error; the node has logged it' };
  }
}

/** Whether a route is an administrative action on the store or the cluster. Such requests are logged with their user and address. */
function isAct({ name }: Route): boolean {
  return /^(POST|DELETE) \/(debug|cluster)\//.test(name);
}

function send(reply: ClientReply, answer: Answer): void {
  const { status = 200, type = 'text/plain; charset=utf-8', body = '', headers = [] } = answer;
  const bytes = typeof body === 'string' ? Buffer.from(body) : body;
  const described = status === 204 ? [] : ['Content-Type', type, 'Content-Length', bytes.length];
  reply.send(
    status,
    [...described, 'Cache-Control', 'no-store', ...headers],
    reply.req.method === 'HEAD' || status === 204 ? undefined : bytes,
  );
}
