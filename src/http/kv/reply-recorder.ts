/** Records each HTTP request of an application when its reply is sent: in `MONITOR`, in the statistics, and in the request history. */

import type { IncomingHttpHeaders } from 'node:http';
import type { RequestTimeline } from '../../core/latency/request-timeline.ts';
import type { Token } from '../../core/ring/token.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { AuditLog } from '../../serving/access/audit-log.ts';
import type { User } from '../../serving/access/users.ts';
import type { RedisGateway } from '../../serving/operations/redis-gateway.ts';
import {
  isStoreFault,
  redactSecrets,
  type FinishedRequest,
  type Failure,
} from '../../serving/recent/recent-requests.ts';
import type { RequestHistory } from '../../serving/recent/request-history.ts';
import { accountedKeysMax, type KeyUse, type RequestOutcome } from '../../serving/recent/traffic.ts';
import { parseKeyFields } from '../../values/json-key.ts';
import { redactPath } from '../access/request-admission.ts';
import { findProgramName, isFromConsole } from '../client-name.ts';
import { isRedisPath, type ErrorReply } from '../connection/error-reply.ts';
import { isKeyPath, tryParseKeyPath } from './key-path.ts';

/** A request that is about to be answered. */
export interface RecordableRequest {
  readonly method: string | undefined;
  readonly url: string;
  readonly requestHeaders: IncomingHttpHeaders;
  readonly remoteAddress: string;
  readonly timeline: RequestTimeline;
  readonly user?: User | undefined;
  readonly token?: Token | undefined;
  /** The keys and the Redis commands in the body of a transaction. */
  readonly commands?: readonly (readonly Buffer[])[] | undefined;
  readonly keys?: readonly Uint8Array[] | undefined;
}

export interface RecordedReply {
  readonly tookMs: number;
  readonly bodyBytes: number;
  /** The error sent to the client, if any. */
  readonly failure: ErrorReply | undefined;
}

/** The operation of each method on `/kv`, and of each other route for applications. These names are metric labels. */
const operations: ReadonlyMap<string, string> = new Map([
  ['GET', 'get'],
  ['HEAD', 'get'],
  ['PUT', 'put'],
  ['DELETE', 'delete'],
  ['POST', 'add'],
  ['GET /keys', 'list'],
  ['POST /keys', 'commit'],
  ['POST /keys/watch', 'watch'],
  ['POST /keys/turn', 'lease'],
  ['POST /commands/wait', 'wait'],
  ['POST /messages', 'publish'],
  ['GET /messages', 'subscribe'],
]);
const accessErrorCodes: ReadonlySet<string> = new Set([
  'LOGIN_REQUIRED',
  'LOGIN_BLOCKED',
  'PERMISSION_DENIED',
  'FOREIGN_PAGE',
]);

const argBytesMax = 200;
const shownKeysMax = 30;
/** The query parameters that are safe to record. Others may contain a key, a key prefix, or a misplaced access token. */
const recordablePattern =
  /^(?:r|w|mode|timeout|ttl|expires_at|add|least|most|read|regions|limit)=[\w-]{1,20}$/;

export class ReplyRecorder {
  readonly #history: RequestHistory;
  readonly #partitioner: Partitioner;
  readonly #redis: RedisGateway | undefined;
  readonly #audit: AuditLog;

  constructor(
    history: RequestHistory,
    partitioner: Partitioner,
    redis: RedisGateway | undefined,
    audit: AuditLog,
  ) {
    this.#history = history;
    this.#partitioner = partitioner;
    this.#redis = redis;
    this.#audit = audit;
  }

  record(request: RecordableRequest, reply: RecordedReply): void {
    const { failure } = reply;
    const operation = findOperation(request, failure);
    if (operation === undefined) return;
    const { traffic, recent } = this.#history;
    const { requestHeaders: headers } = request;
    const outcome = classifyOutcome(request, failure);
    const tookMs = outcome === 'rejected' || isLongPoll(request) ? undefined : reply.tookMs;
    if (!isFromConsole(headers)) {
      // A failed `If-None-Match` is no contention: clients poll for locks with it.
      const isContended =
        outcome === 'conflict'
          ? operation === 'commit' || headers['if-match'] !== undefined
          : headers['x-queued-updates'] !== undefined;
      const bytes = measureBytes(request, reply);
      const listKeys = (): readonly KeyUse[] => listKeyUses(request, failure, { bytes, isContended });
      traffic.record({ api: 'http', operation, outcome, tookMs, bytes, isContended, listKeys });
    }
    if (outcome !== 'rejected' && this.#redis?.isMonitored() === true) {
      for (const args of [describe(request, reply).args.map(redactSecrets), ...(request.commands ?? [])])
        this.#redis.showInMonitor(`${request.remoteAddress}:0`, args);
    }
    const isStored = failure === undefined || (failure.details?.acknowledged ?? 0) > 0;
    if (!isRead(request) && isStored) this.#recordWrite(request);
    if (operation === 'delete' && isStored) {
      const client = { user: request.user, host: request.remoteAddress };
      this.#audit.countDeletes(client, listRequestKeys(request), reply.tookMs);
    }
    if (isFromConsole(headers)) return;
    if (failure !== undefined && outcome === 'store-error')
      recent.recordFailure(toFailure(request, failure), () => describe(request, reply));
    else if (tookMs !== undefined && tookMs > recent.slowerThanMs)
      recent.recordSlow(
        describe(request, reply),
        outcome === 'ok' ? undefined : failure && toFailure(request, failure),
      );
  }

  #recordWrite(request: RecordableRequest): void {
    const { token, url, method = '' } = request;
    const { activity } = this.#history;
    const { isWatching } = activity;
    const key = token === undefined || isWatching ? parseKeyFromUrl(url) : undefined;
    const keyToken = token ?? (key && this.#partitioner.tokenOf(key));
    if (keyToken === undefined) return;
    const client = findClientName(request);
    activity.recordWriter(keyToken, client);
    if (isWatching && key !== undefined) activity.recordChange(key, client, () => [method]);
  }
}

/** Undefined for the routes of operators, and for Redis commands that reached the Redis frontend, which records each of them. */
function findOperation(
  { method = '', url }: RecordableRequest,
  failure: ErrorReply | undefined,
): string | undefined {
  if (url.startsWith('/kv/')) return operations.get(method);
  const path = parsePath(url);
  if (/^\/redis\/p?subscribe\//.test(path)) return 'subscribe';
  if (isRedisPath(path) || path === '/commands') return failure && 'commands';
  return operations.get(isKeyPath(path) ? method : `${method} ${path}`);
}

function classifyOutcome(request: RecordableRequest, failure: ErrorReply | undefined): RequestOutcome {
  // A missing key and a key with siblings are normal results of a read.
  if (failure === undefined || failure.code === 'NOT_FOUND' || failure.code === 'SIBLINGS') return 'ok';
  if (failure.code === 'CONDITION_FAILED' && !isRead(request)) return 'conflict';
  if (accessErrorCodes.has(failure.code)) return 'rejected';
  return isStoreFault(failure.code) ? 'store-error' : 'client-error';
}

function measureBytes({ requestHeaders }: RecordableRequest, { bodyBytes, failure }: RecordedReply): number {
  // The body of a refused request may never have been sent.
  return failure === undefined ? Math.max(bodyBytes, Number(requestHeaders['content-length'] ?? 0)) : 0;
}

function listKeyUses(
  request: RecordableRequest,
  failure: ErrorReply | undefined,
  { bytes, isContended }: Pick<KeyUse, 'bytes' | 'isContended'>,
): readonly KeyUse[] {
  const details = failure?.details ?? {};
  const hasUnmetKey = isContended && (details.key ?? details.key_base64) !== undefined;
  const keys = hasUnmetKey ? [parseKeyFields(details)] : listRequestKeys(request);
  const { method, requestHeaders: headers } = request;
  const isPlain =
    isRead(request) || (method !== 'POST' && (headers['if-match'] ?? headers['if-none-match']) === undefined);
  return keys
    .slice(0, accountedKeysMax)
    .map((key) => ({ key, bytes: keys.length === 1 ? bytes : 0, isContended, isPlain }));
}

function listRequestKeys({ url, keys = [] }: RecordableRequest): readonly Uint8Array[] {
  const key = parseKeyFromUrl(url);
  return key === undefined ? keys : [key];
}

function describe(request: RecordableRequest, reply: RecordedReply): FinishedRequest {
  const { method = '', url, remoteAddress, keys = [] } = request;
  const path = parsePath(url);
  const [, query = ''] = url.split('?', 2);
  const options = query.split('&').filter((part) => recordablePattern.test(part));
  const subject = parseKeyFromUrl(url) ?? Buffer.from(redactPath(path));
  const target = Buffer.concat([subject, Buffer.from(options.length === 0 ? '' : `?${options.join('&')}`)]);
  return {
    tookMs: reply.tookMs,
    explanation: isLongPoll(request) ? undefined : request.timeline.explain(),
    address: remoteAddress,
    client: findClientName(request),
    name: '',
    args: [Buffer.from(method), target, ...keys.slice(0, shownKeysMax)].map((arg) =>
      Buffer.from(arg.subarray(0, argBytesMax)),
    ),
    keys: listRequestKeys(request),
    bytes: measureBytes(request, reply),
  };
}

/** The client's name: the user name if there is one, otherwise its program, otherwise the address. */
function findClientName({ user, requestHeaders, remoteAddress }: RecordableRequest): string {
  return user?.isAnonymous === false ? user.name : findProgramName(requestHeaders) || remoteAddress;
}

function isRead({ method }: RecordableRequest): boolean {
  return method === 'GET' || method === 'HEAD';
}

function toFailure(request: RecordableRequest, { code, message, details = {} }: ErrorReply): Failure {
  if (isRead(request) || /^\/keys\/(?:watch|turn)\b/.test(request.url))
    return { code, message, outcome: 'not-read' };
  const { outcome = isStoreFault(code) ? 'unknown' : 'not-applied', acknowledged, required } = details;
  return { code, message, outcome, acknowledged, required };
}

function isLongPoll({ requestHeaders }: RecordableRequest): boolean {
  return requestHeaders['prefer'] !== undefined;
}

/** A proxy may send an absolute URL (RFC 9112, §3.2.2). */
function parsePath(url: string): string {
  return /^(?:https?:\/\/[^/?]*)?([^?]*)/i.exec(url)?.[1] ?? '';
}

function parseKeyFromUrl(url: string): Uint8Array | undefined {
  const path = parsePath(url);
  return isKeyPath(path) ? tryParseKeyPath(path) : undefined;
}
