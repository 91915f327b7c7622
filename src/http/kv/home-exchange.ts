/**
 * Forwards HTTP requests to the key's home region, and relays the reply unchanged. The home
 * region serves a forwarded request like one from its own clients.
 */

import type { IncomingHttpHeaders, OutgoingHttpHeader } from 'node:http';
import { RequestTimeline, type TimelineTotals } from '../../core/latency/request-timeline.ts';
import { assert, isErrorCode } from '../../core/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { RemoteClient, ForwardOutcome, ForwardHandler } from '../../node/requests/forwarded-requests.ts';
import type { Mutation } from '../../node/requests/api/update-request.ts';
import type { NodeAccess } from '../../serving/operations/execute-operation.ts';
import {
  findRemoteHome,
  encodeForwarded,
  decodeForwarded,
} from '../../serving/forwarding/forwarded-message.ts';
import type { ReplyBudget } from '../../serving/memory/reply-budget.ts';
import { alwaysNext, ReplyAccount, Reservation } from '../../serving/memory/reservation.ts';
import { waitUntilVisible, type WrittenKey } from '../../serving/forwarding/read-your-writes.ts';
import { parseLatestEntityTag } from '../../api/entity-tag.ts';
import { refuseNotApplied, renderError, type ErrorReply } from '../connection/error-reply.ts';
import type { BodyBudget, IncomingBody, KeyRequestContext } from './key-request-context.ts';
import { hasBody, parseDeadlineMs } from './key-headers.ts';
import { receiveAndWrite } from './key-replies.ts';
import { tryParseKeyPath, parseKeyPath, type RequestTarget } from './key-path.ts';

export const httpService = 'http';
const noBody = new Uint8Array(0);

/** Headers that are not forwarded. They describe the client's connection, or carry credentials that this region has already checked. */
const unforwardedHeaders = new Set(
  'authorization connection content-length cookie expect host keep-alive te transfer-encoding'.split(' '),
);

interface RequestHead {
  readonly method: string;
  readonly target: RequestTarget;
  readonly headers: IncomingHttpHeaders;
}

interface ReplyHead {
  readonly status: number;
  readonly headers: OutgoingHttpHeader[];
  /** An error reply in structured form, with its extra headers. */
  readonly failure?: Failure | undefined;
  /** See `ForwardedContext`. */
  readonly effects?: ForwardedContext['effects'];
  /** Where the time went on another worker. Regions omit this field. */
  readonly timeline?: TimelineTotals | undefined;
  /** Set if a write was dropped because the client had given up. */
  readonly hasDroppedWrite?: true | undefined;
}

export interface ForwardedContext extends KeyRequestContext {
  /** What a transaction did to each of its keys. The handler sets it before it replies, so that the sender waits for exactly these writes. */
  effects?: readonly Mutation['kind'][] | undefined;
}

type Sender = 'region' | 'worker';

interface Failure {
  readonly error: ErrorReply;
  readonly further: readonly OutgoingHttpHeader[];
}

export type ForwardableRequest = Pick<
  KeyRequestContext,
  'method' | 'requestHeaders' | 'timeline' | 'isDisconnected' | 'presence' | 'send' | 'refuse'
>;

/** The region to forward a request to; undefined if the request is served locally. */
export function findForwardRegion(
  node: NodeApi,
  { method }: Pick<KeyRequestContext, 'method'>,
  { path, query }: RequestTarget,
): string | undefined {
  if (!node.members.regions.home.hasRemoteHomes) return undefined;
  const isRead = method === 'GET' || method === 'HEAD';
  const needsHomeRegion = isRead
    ? query !== '' && new URLSearchParams(query).has('read', 'home')
    : method !== 'OPTIONS';
  const key = needsHomeRegion ? tryParseKeyPath(path) : undefined;
  return key && findRemoteHome(node, [key]);
}

/** Forwards a `/kv` request to the home region. Never rejects. */
export function forwardKeyRequest(
  store: NodeAccess & BodyBudget,
  exchange: KeyRequestContext,
  home: HomeTarget,
): Promise<void> {
  return receiveAndWrite(exchange, hasBody(exchange.requestHeaders) ? store : undefined, (body) => {
    const write = { key: parseKeyPath(home.target.path), isDeleted: exchange.method === 'DELETE' };
    return forwardToHome(store, exchange, { ...home, changes: [write], body });
  });
}

interface HomeTarget {
  readonly region: string;
  readonly target: RequestTarget;
}

interface HomeRequest extends HomeTarget {
  readonly changes: readonly Omit<WrittenKey, 'dot'>[];
  readonly body: Uint8Array;
}

/** Forwards a request to the home region and relays the reply. Rejects if the reply is malformed. */
export async function forwardToHome(
  { node, after }: NodeAccess,
  exchange: ForwardableRequest,
  { region, target, changes: writes, body }: HomeRequest,
): Promise<void> {
  const { key } = writes[0] ?? { key: noBody };
  const isWrite = exchange.method !== 'GET' && exchange.method !== 'HEAD';
  exchange.timeline.enter('forwarding');
  const result = await node.members.regions.home.send(region, {
    service: httpService,
    key: node.groupOf(key) ?? key,
    content: encodeRequest(exchange, target, body),
    writer: isWrite ? exchange : undefined,
  });
  if (result.kind === 'answered' && isWrite) {
    const { headers, effects = [] } = decodeForwarded<ReplyHead>(result.content).header;
    const dot = parseLatestEntityTag(String(headers[headers.indexOf('ETag') + 1]));
    const writtenKeys = writes
      .map((write, index) => ({
        key: write.key,
        dot,
        isDeleted: write.isDeleted || effects[index] === 'delete',
      }))
      .filter((_, index) => dot !== undefined && effects[index] !== 'keep');
    await waitUntilVisible({ node, after }, writtenKeys);
  }
  relayReply(exchange, result);
}

export function encodeRequest(
  { method = '', requestHeaders }: ForwardableRequest,
  target: RequestTarget,
  body: Uint8Array,
): Uint8Array {
  const headers = Object.fromEntries(
    Object.entries(requestHeaders).filter(([name]) => !unforwardedHeaders.has(name)),
  );
  if (body.length > 0) headers['content-length'] = String(body.length);
  return encodeForwarded<RequestHead>({ header: { method, target, headers }, parts: [body] });
}

/** Sends the client the reply to its forwarded request. Throws if the reply is malformed. */
export function relayReply(exchange: ForwardableRequest, result: ForwardOutcome): void {
  switch (result.kind) {
    case 'answered': {
      const { header: replyHead, parts } = decodeForwarded<ReplyHead>(result.content);
      const { failure, timeline, hasDroppedWrite } = replyHead;
      if (hasDroppedWrite === true && exchange.isDisconnected) exchange.presence.onDrop();
      if (timeline !== undefined) exchange.timeline.include(timeline);
      if (failure !== undefined && isErrorCode(failure.error.code))
        return exchange.refuse(failure.error, failure.further);
      return exchange.send(replyHead.status, replyHead.headers, parts[0]);
    }
    case 'refused':
      return refuseNotApplied(exchange, result);
    case 'unknown':
      // The id of this attempt was lost with its reply. With the `X-Retry-Of` of earlier attempts alone, a retry could apply it twice.
      return exchange.refuse({
        code: 'QUORUM_NOT_MET',
        message: result.message,
        details: { outcome: 'unknown' },
      });
  }
}

/** Serves the requests forwarded by other regions and other workers. */
export function serveForwardedRequests(
  node: NodeApi,
  budget: ReplyBudget,
  handler: (exchange: ForwardedContext, target: RequestTarget) => void,
): void {
  const serve =
    (sender: Sender): ForwardHandler =>
    (content, client) => {
      const { header, parts } = decodeForwarded<RequestHead>(content);
      return new Promise((resolve) => {
        handler(
          new ForwardedExchange({ ...header, body: parts[0] ?? noBody, client, sender, budget, resolve }),
          header.target,
        );
      });
    };
  node.members.regions.home.serve(httpService, serve('region'));
  node.workers?.serve(httpService, serve('worker'));
}

/** A request forwarded from another region or worker. Neither its body nor its reply is streamed. */
class ForwardedExchange implements ForwardedContext {
  effects: ForwardedContext['effects'];
  readonly method: string;
  readonly requestHeaders: IncomingHttpHeaders;
  readonly bufferedBody: Uint8Array;
  readonly remoteAddress = '';
  readonly timeline: RequestTimeline;
  readonly reservation: Reservation;
  readonly #sender: Sender;
  readonly #client: RemoteClient;
  readonly #resolve: (content: Uint8Array) => void;
  #failure: Failure | undefined;

  constructor(request: {
    readonly method: string;
    readonly headers: IncomingHttpHeaders;
    readonly body: Uint8Array;
    readonly client: RemoteClient;
    readonly sender: Sender;
    readonly budget: ReplyBudget;
    readonly resolve: (content: Uint8Array) => void;
  }) {
    this.method = request.method;
    this.requestHeaders = request.headers;
    this.bufferedBody = request.body;
    this.#client = request.client;
    this.#sender = request.sender;
    this.timeline = new RequestTimeline(request.budget.eventLoop.monotonicNow, 'replicas');
    this.reservation = new Reservation(new ReplyAccount(request.budget), alwaysNext, this);
    this.#resolve = request.resolve;
  }

  get isDisconnected(): boolean {
    return this.#client.isDisconnected;
  }

  get presence(): RemoteClient['presence'] {
    return this.#client.presence;
  }

  get clientDeadlineMs(): number | undefined {
    return parseDeadlineMs(this.requestHeaders);
  }

  receiveBody(): IncomingBody {
    assert(false, 'a forwarded request must already contain its whole body');
  }

  send(status: number, headers: OutgoingHttpHeader[], body: Uint8Array | string = noBody): void {
    const bytes = typeof body === 'string' ? Buffer.from(body) : body;
    const timeline = this.#sender === 'worker' ? this.timeline.toTotals() : undefined;
    const header: ReplyHead = {
      status,
      headers,
      failure: this.#failure,
      effects: this.effects,
      timeline,
      hasDroppedWrite: this.presence.hasDroppedWrite || undefined,
    };
    this.reservation.account.close();
    this.#resolve(encodeForwarded({ header, parts: [bytes] }));
  }

  sendError(error: ErrorReply, extraHeaders: readonly OutgoingHttpHeader[] = []): void {
    const { status, headers, body } = renderError(error, this.requestHeaders.accept);
    this.#failure = { error, further: extraHeaders };
    this.send(status, [...headers, ...extraHeaders], body);
  }

  refuse(error: ErrorReply, extraHeaders?: readonly OutgoingHttpHeader[]): void {
    this.sendError(error, extraHeaders);
  }
}
