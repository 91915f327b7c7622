/** Records failed and slow key requests when their replies are sent. Also records which client wrote each key. */

import type { IncomingHttpHeaders } from 'node:http';
import type { Token } from '../../../core/ring/token.ts';
import type { Partitioner } from '../../../core/ring/partitioner.ts';
import type { User } from '../../access/users.ts';
import type { KeyActivity } from '../../recent/key-activity.ts';
import {
  isStoreFault,
  type FinishedRequest,
  type Failure,
  type RecentRequests,
} from '../../recent/recent-requests.ts';
import type { ErrorReply } from '../connection/error-reply.ts';
import { isKeyPath, tryParseKeyPath } from './key-path.ts';

/** A request that is about to be answered. */
export interface RecordableRequest {
  readonly method: string | undefined;
  readonly url: string;
  readonly requestHeaders: IncomingHttpHeaders;
  readonly remoteAddress: string;
  readonly user?: User | undefined;
  readonly token?: Token | undefined;
}

const argBytesMax = 200;
/** The query parameters that are safe to record. Others may contain a key, a key prefix, or a misplaced access token. */
const recordablePattern = /^(?:r|w|mode|timeout|ttl|expires_at|add|least|read|regions|limit)=[\w-]{1,20}$/;

export class ReplyRecorder {
  readonly #recentRequests: RecentRequests;
  readonly #activity: KeyActivity;
  readonly #partitioner: Partitioner;
  /** Client names, keyed by the request's headers object. A connection reuses that object between requests. */
  readonly #clientNames = new WeakMap<IncomingHttpHeaders, string>();

  constructor(
    { recent, activity }: { readonly recent: RecentRequests; readonly activity: KeyActivity },
    partitioner: Partitioner,
  ) {
    this.#partitioner = partitioner;
    this.#recentRequests = recent;
    this.#activity = activity;
  }

  /** Records a finished request. `failure` is the error sent to the client, if any. */
  record(request: RecordableRequest, durationMs: number, failure: ErrorReply | undefined): void {
    const isStored = failure === undefined || (failure.details?.acknowledged ?? 0) > 0;
    if (!isRead(request) && isStored) this.#recordWrite(request);
    if (failure !== undefined && isStoreFault(failure.code) && isApplicationRequest(request.url)) {
      this.#recentRequests.recordFailure(toFailure(request, failure), () =>
        this.#describe(request, durationMs),
      );
    } else if (durationMs > this.#recentRequests.slowerThanMs && !isLongPoll(request)) {
      const slowRequest = this.#describe(request, durationMs);
      // `NOT_FOUND` is a normal read result, so it is not recorded as a failure.
      const isSuccess = failure === undefined || failure.code === 'NOT_FOUND';
      if (slowRequest.keys.length > 0)
        this.#recentRequests.recordSlow(slowRequest, isSuccess ? undefined : toFailure(request, failure));
    }
  }

  #recordWrite(request: RecordableRequest): void {
    const { token, url, method = '' } = request;
    const { isWatching } = this.#activity;
    const key = token === undefined || isWatching ? parseKeyFromUrl(url) : undefined;
    const keyToken = token ?? (key && this.#partitioner.tokenOf(key));
    if (keyToken === undefined) return;
    const client = this.#clientName(request);
    this.#activity.recordWriter(keyToken, client);
    if (isWatching && key !== undefined) this.#activity.recordChange(key, client, () => [method]);
  }

  #describe(request: RecordableRequest, durationMs: number): FinishedRequest {
    const { method = '', url, remoteAddress } = request;
    const key = parseKeyFromUrl(url);
    const [path = '', ...queries] = url.split('?');
    const options = queries
      .join('?')
      .split('&')
      .filter((part) => recordablePattern.test(part));
    const target =
      (key === undefined ? path : Buffer.from(key).toString()) +
      (options.length === 0 ? '' : `?${options.join('&')}`);
    return {
      tookMs: durationMs,
      address: remoteAddress,
      client: this.#clientName(request),
      name: '',
      args: [method, target].map((arg) => Buffer.from(arg.slice(0, argBytesMax))),
      keys: key === undefined ? [] : [key],
    };
  }

  /** The client's name: the user name if there is one, otherwise the program in `User-Agent`, otherwise the address. */
  #clientName({ user, requestHeaders, remoteAddress }: RecordableRequest): string {
    if (user?.isAnonymous === false) return user.name;
    let name = this.#clientNames.get(requestHeaders);
    if (name === undefined) {
      const { 'user-agent': userAgent = '' } = requestHeaders;
      name = userAgent.startsWith('Mozilla/') ? 'a browser' : (userAgent.split(/[ /]/, 1)[0] ?? '');
      // Node.js's default user agents are too common to identify a client.
      if (/^(?:|node|undici)$/.test(name)) name = remoteAddress;
      this.#clientNames.set(requestHeaders, name);
    }
    return name;
  }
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

/**
 * Whether the URL is a key request from an application. The web console's polling is excluded, so that its failures do not fill the list of
 * recent failures.
 */
function isApplicationRequest(url: string): boolean {
  return url.startsWith('/k') && !/^\/keys\/(?:tree|about|activity)\b/.test(url);
}

function isLongPoll({ requestHeaders }: RecordableRequest): boolean {
  return requestHeaders['prefer'] !== undefined;
}

function parseKeyFromUrl(url: string): Uint8Array | undefined {
  const queryStart = url.indexOf('?');
  const path = queryStart < 0 ? url : url.slice(0, queryStart);
  return isKeyPath(path) ? tryParseKeyPath(path) : undefined;
}
