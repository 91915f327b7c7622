/**
 * `/kv/<key>` for keys with siblings.
 *
 *   GET     200 if there is one value; otherwise 300 with all values, as JSON or `multipart/mixed`
 *   PUT     204; replaces the siblings that `X-Causal-Context` covers, and keeps the rest
 *   DELETE  204; deletes the siblings that `X-Causal-Context` covers, or all current siblings if the header is absent
 *
 * Each reply carries an `X-Causal-Context` for the client to send with its next write. Conditional writes and `?add=` need a single value,
 * so they are refused.
 */

import type { IncomingHttpHeaders, OutgoingHttpHeader } from 'node:http';
import { badRequest, type StoreError } from '../../core/errors.ts';
import { formatDot } from '../../core/record/dot.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { Sibling } from '../../core/siblings/sibling-state.ts';
import type { KeyRequest } from '../../node/requests/api/client-request.ts';
import type { SiblingsOutcome } from '../../node/requests/api/siblings-api.ts';
import type { NodeAccess } from '../../serving/operations/execute-operation.ts';
import { runMeteredRead, type ReadMeter } from '../../serving/memory/metered-read.ts';
import { withoutExpiredFields } from '../../values/field-expiry.ts';
import { toResponseValue } from '../../values/json-value.ts';
import { formatEntityTag, matchesVersion } from '../../api/entity-tag.ts';
import { toErrorReply, acceptQuality } from '../connection/error-reply.ts';
import { encodeBase64, tryDecodeUtf8 } from '../../values/json-key.ts';
import type { BodyBudget, KeyRequestContext } from './key-request-context.ts';
import { checkWriteHeaders, parseContentType, replicaHeaders } from './key-headers.ts';
import { tryParseKeyPath, type RequestTarget } from './key-path.ts';
import {
  receiveAndWrite,
  noCacheHeaders,
  defaultContentType,
  refuseWrite,
  sendNoValue,
  sendValue,
  sendWriteOutcome,
  storedTypeHeader,
} from './key-replies.ts';
import { keepIfSmall, longPoll, parseWaitMs, type PollResult } from './long-poll.ts';
import { isRawValueRequest } from './stored-siblings.ts';
import { parseRequestOptions, type KeyRequestOptions } from './request-options.ts';

export interface SiblingHandlerOptions extends NodeAccess, BodyBudget {
  /** Serves a read through the normal path for keys without siblings. */
  readonly readSingleValue: (exchange: KeyRequestContext, target: RequestTarget) => void;
  /** The replication factor N. */
  readonly replicaCount: number;
}

type FoundSiblings = Extract<SiblingsOutcome, { readonly kind: 'found' }>;

/** Headers that work only on a key with a single value. Each is mapped to its spelling in error messages. */
const conditionalHeaders = {
  'if-match': 'If-Match',
  'if-none-match': 'If-None-Match',
  'x-retry-of': 'X-Retry-Of',
} as const;

export class SiblingHandler {
  readonly #options: SiblingHandlerOptions;

  constructor(options: SiblingHandlerOptions) {
    this.#options = options;
  }

  /** Handles the request and returns true if siblings are enabled for its key. Otherwise returns false. */
  tryHandle(exchange: KeyRequestContext, target: RequestTarget): boolean {
    const { path, query } = target;
    if (this.#options.node.siblings.keys.prefixes.length === 0) return false;
    const key = tryParseKeyPath(path);
    if (key === undefined || !this.#options.node.siblings.keys.has(keyBytes(key))) return false;
    if (isRawValueRequest(exchange)) return false;
    switch (exchange.method) {
      case 'GET':
      case 'HEAD':
        void this.#get(exchange, key, target);
        return true;
      case 'PUT':
      case 'DELETE':
      case 'POST':
        this.#write(exchange, key, query);
        return true;
      default:
        return false;
    }
  }

  async #get(exchange: KeyRequestContext, key: Uint8Array, target: RequestTarget): Promise<void> {
    try {
      const options = this.#parseOptions(exchange, target.query);
      const request = { ...options, key, client: exchange };
      const outcome = (await this.#waitForChange(exchange, request)) ?? (await this.#read(exchange, request));
      if (outcome.kind === 'found' && outcome.isLarge) this.#options.readSingleValue(exchange, target);
      else sendRead(exchange, outcome, this.#options.wallNow());
    } catch (error) {
      exchange.refuse(toErrorReply(error));
    }
  }

  /** Reads the siblings, with memory for their reply. Several siblings are copied into it, as text or base64. */
  #read({ reservation }: KeyRequestContext, request: KeyRequest): Promise<SiblingsOutcome> {
    const read = async (memory: ReadMeter): Promise<SiblingsOutcome> => {
      const outcome = await this.#options.node.siblings.read({ ...request, memory });
      const siblings = outcome.kind === 'found' ? outcome.siblings : [];
      memory.reserveOrThrow(
        siblings.reduce((sum, { value }) => sum + value.length, 0) * Math.min(siblings.length, 3),
      );
      return outcome;
    };
    return runMeteredRead(reservation, read, request.timeoutMs);
  }

  /** For a long poll, waits for a change. Resolves to the last read, or to undefined if the key must be read now. */
  async #waitForChange(
    exchange: KeyRequestContext,
    request: KeyRequest,
  ): Promise<SiblingsOutcome | undefined> {
    const { node, load } = this.#options;
    const waitMs = parseWaitMs(exchange.requestHeaders);
    if (waitMs === 0) return undefined;
    const { 'if-none-match': ifNoneMatch } = exchange.requestHeaders;
    const poll = async (): Promise<PollResult<SiblingsOutcome | undefined>> => {
      const outcome = await this.#read(exchange, request);
      if (outcome.kind === 'unavailable') return { outcome, hasChanged: true };
      if (outcome.kind === 'missing') return { outcome, hasChanged: ifNoneMatch !== undefined };
      const [first, ...others] = outcome.siblings;
      const isNotModified =
        first !== undefined && ifNoneMatch !== undefined && matchesVersion(ifNoneMatch, first.dot);
      // Return a large collection immediately: `#get` passes it to `readSingleValue`, which runs its own long poll.
      const hasChanged = !isNotModified || others.length > 0 || outcome.isLarge;
      return {
        outcome: hasChanged ? outcome : keepIfSmall(exchange, outcome),
        hasChanged,
        expiresAtMs: first?.expiresAtMs,
      };
    };
    return await longPoll(node, request, { waitMs, load, poll });
  }

  #write(exchange: KeyRequestContext, key: Uint8Array, query: string): void {
    const { siblings } = this.#options.node;
    const { method, requestHeaders: headers } = exchange;
    try {
      if (method === 'POST') throw unsupportedError('?add=');
      const request = {
        ...this.#parseOptions(exchange, query),
        key,
        context: parseWriteContext(headers),
        client: exchange,
      };
      const isPut = method === 'PUT';
      const contentType = (isPut ? parseContentType(headers) : undefined) ?? '';
      void receiveAndWrite(exchange, isPut ? this.#options : undefined, async (value) => {
        const outcome = await (isPut
          ? siblings.write({ ...request, value, contentType })
          : siblings.delete(request));
        sendWriteOutcome(exchange, outcome, contextHeader(outcome.context));
      });
    } catch (error) {
      refuseWrite(exchange, error, false);
    }
  }

  #parseOptions({ method }: KeyRequestContext, query: string): Omit<KeyRequestOptions, 'add'> {
    const { replicaCount, wallNow } = this.#options;
    return parseRequestOptions(query, { replicaCount, method, wallNow });
  }
}

/** Returns the `X-Causal-Context` of a write. Throws if the request has headers that are not supported for keys with siblings. */
function parseWriteContext(headers: IncomingHttpHeaders): string | undefined {
  checkWriteHeaders(headers);
  for (const [header, name] of Object.entries(conditionalHeaders)) {
    if (headers[header] !== undefined) throw unsupportedError(name);
  }
  const context = headers['x-causal-context'];
  return context === undefined ? undefined : String(context);
}

function unsupportedError(name: string): StoreError {
  return badRequest(
    `${name} is not supported for keys with siblings. Read the key, merge the siblings, and PUT the result ` +
      'with the X-Causal-Context from that read',
  );
}

function contextHeader(context: string | undefined): readonly OutgoingHttpHeader[] {
  return context === undefined ? [] : ['X-Causal-Context', context];
}

function sendRead(exchange: KeyRequestContext, outcome: SiblingsOutcome, nowMs: number): void {
  if (outcome.kind !== 'found') return sendNoValue(exchange, outcome);
  const siblings = outcome.siblings.flatMap((sibling) => withoutExpiredFields(sibling, nowMs) ?? []);
  if (siblings.length === 0) return sendNoValue(exchange, { ...outcome, kind: 'missing' });
  const headers = replicaHeaders(outcome);
  headers.push(...contextHeader(outcome.context));
  const { 'if-match': ifMatch } = exchange.requestHeaders;
  if (ifMatch !== undefined && !siblings.some(({ dot }) => matchesVersion(ifMatch, dot))) {
    return exchange.sendError(
      { code: 'CONDITION_FAILED', message: 'no current version of the key matches If-Match' },
      headers,
    );
  }
  const [first, ...others] = siblings;
  if (first !== undefined && others.length === 0) sendValue(exchange, first, headers);
  else sendSiblings(exchange, { ...outcome, siblings }, headers);
}

/** Replies with all siblings (status 300), in the format that the client prefers. */
function sendSiblings(
  exchange: KeyRequestContext,
  { siblings }: FoundSiblings,
  headers: OutgoingHttpHeader[],
): void {
  const { accept = '' } = exchange.requestHeaders;
  const multipartQuality = acceptQuality(accept, ['multipart/mixed', 'multipart/*']);
  const isMultipart = multipartQuality > acceptQuality(accept, ['application/json', 'application/*']);
  const boundary = `sibling-${Math.random().toString(36).slice(2)}${Math.random().toString(36).slice(2)}`;
  const body = isMultipart ? encodeMultipart(siblings, boundary) : Buffer.from(encodeJson(siblings));
  const type = isMultipart ? `multipart/mixed; boundary=${boundary}` : 'application/json; charset=utf-8';
  headers.push('Vary', 'Accept', ...noCacheHeaders, 'Content-Type', type, 'Content-Length', body.length);
  exchange.send(300, headers, exchange.method === 'HEAD' ? undefined : body);
}

function encodeJson(siblings: readonly Sibling[]): string {
  const items = siblings.map((sibling) => {
    const { value, contentType, isJson } = toResponseValue(sibling);
    const text = tryDecodeUtf8(value);
    const storedType = storedTypeHeader(sibling.contentType, isJson);
    return {
      ...(text === undefined ? { value_base64: encodeBase64(value) } : { value: text }),
      content_type: contentType === '' ? defaultContentType : contentType,
      ...(storedType === undefined ? {} : { stored_type: storedType }),
      written_at: sibling.dot.wallMs,
      etag: formatDot(sibling.dot),
      ...(sibling.expiresAtMs === 0 ? {} : { expires_at: sibling.expiresAtMs }),
    };
  });
  return `${JSON.stringify({ siblings: items })}\n`;
}

/** Encodes the siblings as a `multipart/mixed` body (RFC 2046, §5.1). */
function encodeMultipart(siblings: readonly Sibling[], boundary: string): Buffer {
  const parts = siblings.flatMap((sibling) => {
    const { value, contentType } = toResponseValue(sibling);
    const head = [
      `--${boundary}`,
      `Content-Type: ${contentType === '' ? defaultContentType : contentType}`,
      `ETag: ${formatEntityTag(sibling.dot)}`,
      ...(sibling.expiresAtMs === 0 ? [] : [`X-Expires-At: ${sibling.expiresAtMs}`]),
    ];
    return [Buffer.from(`${head.join('\r\n')}\r\n\r\n`, 'latin1'), value, Buffer.from('\r\n')];
  });
  return Buffer.concat([...parts, Buffer.from(`--${boundary}--\r\n`)]);
}
