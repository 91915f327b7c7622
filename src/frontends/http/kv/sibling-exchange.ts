/**
 * `/kv/<key>` for keys with siblings: the values of concurrent writes are all kept until a client merges them.
 *
 *   GET     200 if there is one value; otherwise 300 with all values, as JSON or `multipart/mixed`
 *   PUT     204; replaces the siblings that `X-Causal-Context` covers, and keeps the rest
 *   DELETE  204; deletes the siblings that `X-Causal-Context` covers, or all current siblings if the header is absent
 *
 * Each reply carries an `X-Causal-Context` for the client to send with its next write. Conditional writes and `?add=` need a single value,
 * so they are refused.
 */

import type { IncomingHttpHeaders, OutgoingHttpHeader } from 'node:http';
import { badRequest, type StoreError } from '../../../core/errors.ts';
import { formatDot } from '../../../core/record/dot.ts';
import { keyBytes } from '../../../core/record/key-bytes.ts';
import type { Sibling } from '../../../core/siblings/sibling-state.ts';
import type { KeyRequest } from '../../../replica/requests/api/client-request.ts';
import type { SiblingsOutcome } from '../../../replica/siblings/siblings-api.ts';
import type { NodeAccess } from '../../operations/execute-operation.ts';
import { runMeteredRead, type ReadMeter } from '../../memory/metered-read.ts';
import { shownValueOf } from '../../values/json-value.ts';
import { entityTagOf, namesVersion } from './entity-tag.ts';
import { errorReplyOf, qualityOf } from '../connection/error-reply.ts';
import { encodeBase64, utf8TextOf } from '../../values/json-key.ts';
import type { BodyRoom, KeyExchange } from './key-exchange.ts';
import { checkWriteHeaders, contentTypeOf, replicaHeaders } from './key-headers.ts';
import { keyIn, type RequestTarget } from './key-path.ts';
import {
  answerWrite,
  askBeforeReuse,
  defaultContentType,
  refuseWrite,
  sendNoValue,
  sendValue,
  sendWritten,
  storedTypeOf,
} from './key-replies.ts';
import { keptWhileWaiting, readNews, waitMsOf, type Look } from './long-poll.ts';
import { isAboutStored } from './stored-siblings.ts';
import { parseRequestOptions, type KeyRequestOptions } from './request-options.ts';

export interface SiblingExchangeOptions extends NodeAccess, BodyRoom {
  /** Serves a read through the normal path for keys without siblings. */
  readonly readPlain: (reply: KeyExchange, target: RequestTarget) => void;
  /** The replication factor N. */
  readonly replicas: number;
}

type Found = Extract<SiblingsOutcome, { readonly kind: 'found' }>;

/** Headers that work only on a key with a single value. Each is mapped to its spelling in error messages. */
const conditions = {
  'if-match': 'If-Match',
  'if-none-match': 'If-None-Match',
  'x-retry-of': 'X-Retry-Of',
} as const;

export class SiblingExchange {
  readonly #options: SiblingExchangeOptions;

  constructor(options: SiblingExchangeOptions) {
    this.#options = options;
  }

  /** Handles the request and returns true if siblings are enabled for its key. Otherwise returns false. */
  takes(reply: KeyExchange, target: RequestTarget): boolean {
    const { path, query } = target;
    if (this.#options.node.siblings.keys.prefixes.length === 0) return false;
    const key = keyIn(path);
    if (key === undefined || !this.#options.node.siblings.keys.has(keyBytes(key))) return false;
    if (isAboutStored(reply)) return false;
    switch (reply.method) {
      case 'GET':
      case 'HEAD':
        void this.#get(reply, key, target);
        return true;
      case 'PUT':
      case 'DELETE':
      case 'POST':
        this.#write(reply, key, query);
        return true;
      default:
        return false;
    }
  }

  async #get(reply: KeyExchange, key: Uint8Array, target: RequestTarget): Promise<void> {
    try {
      const options = this.#optionsOf(reply, target.query);
      const request = { ...options, key, client: reply };
      const outcome = (await this.#waitForNews(reply, request)) ?? (await this.#read(reply, request));
      if (outcome.kind === 'found' && outcome.isLarge) this.#options.readPlain(reply, target);
      else sendRead(reply, outcome);
    } catch (error) {
      reply.refuse(errorReplyOf(error));
    }
  }

  /** Reads the siblings, with memory for their reply. Several siblings are copied into it, as text or base64. */
  #read({ reservation }: KeyExchange, request: KeyRequest): Promise<SiblingsOutcome> {
    const read = async (memory: ReadMeter): Promise<SiblingsOutcome> => {
      const outcome = await this.#options.node.siblings.read({ ...request, memory });
      const siblings = outcome.kind === 'found' ? outcome.siblings : [];
      memory.require(
        siblings.reduce((sum, { value }) => sum + value.length, 0) * Math.min(siblings.length, 3),
      );
      return outcome;
    };
    return runMeteredRead(reservation, read, request.timeoutMs);
  }

  /** For a long poll, waits for a change. Resolves to the last read, or to undefined if the key must be read now. */
  async #waitForNews(reply: KeyExchange, request: KeyRequest): Promise<SiblingsOutcome | undefined> {
    const { node, load } = this.#options;
    const waitMs = waitMsOf(reply.requestHeaders);
    if (waitMs === 0) return undefined;
    const { 'if-none-match': known } = reply.requestHeaders;
    const look = async (): Promise<Look<SiblingsOutcome | undefined>> => {
      const outcome = await this.#read(reply, request);
      if (outcome.kind === 'unavailable') return { outcome, isNews: true };
      if (outcome.kind === 'missing') return { outcome, isNews: known !== undefined };
      const [only, ...others] = outcome.siblings;
      const isKnown = only !== undefined && known !== undefined && namesVersion(known, only.dot);
      // Return a large collection immediately: `#get` passes it to `readPlain`, which runs its own long poll.
      const isNews = !isKnown || others.length > 0 || outcome.isLarge;
      return {
        outcome: isNews ? outcome : keptWhileWaiting(reply, outcome),
        isNews,
        expiresAtMs: only?.expiresAtMs,
      };
    };
    return await readNews(node, request, { waitMs, load, look });
  }

  #write(reply: KeyExchange, key: Uint8Array, query: string): void {
    const { siblings } = this.#options.node;
    const { method, requestHeaders: headers } = reply;
    try {
      if (method === 'POST') throw refusalOf('?add=');
      const request = {
        ...this.#optionsOf(reply, query),
        key,
        context: contextOfWrite(headers),
        client: reply,
      };
      const isPut = method === 'PUT';
      const contentType = (isPut ? contentTypeOf(headers) : undefined) ?? '';
      void answerWrite(reply, isPut ? this.#options : undefined, async (value) => {
        const outcome = await (isPut
          ? siblings.write({ ...request, value, contentType })
          : siblings.delete(request));
        sendWritten(reply, outcome, contextHeader(outcome.context));
      });
    } catch (error) {
      refuseWrite(reply, error, false);
    }
  }

  #optionsOf({ method }: KeyExchange, query: string): Omit<KeyRequestOptions, 'add'> {
    const { replicas, wallNow } = this.#options;
    return parseRequestOptions(query, { replicas, method, wallNow });
  }
}

/** Returns the `X-Causal-Context` of a write. Throws if the request has headers that are not supported for keys with siblings. */
function contextOfWrite(headers: IncomingHttpHeaders): string | undefined {
  checkWriteHeaders(headers);
  for (const [header, name] of Object.entries(conditions)) {
    if (headers[header] !== undefined) throw refusalOf(name);
  }
  const context = headers['x-causal-context'];
  return context === undefined ? undefined : String(context);
}

function refusalOf(name: string): StoreError {
  return badRequest(
    `${name} is not supported for keys with siblings. Read the key, merge the siblings, and PUT the result ` +
      'with the X-Causal-Context from that read',
  );
}

function contextHeader(context: string | undefined): readonly OutgoingHttpHeader[] {
  return context === undefined ? [] : ['X-Causal-Context', context];
}

function sendRead(reply: KeyExchange, outcome: SiblingsOutcome): void {
  if (outcome.kind !== 'found') return sendNoValue(reply, outcome);
  const headers = replicaHeaders(outcome);
  const { siblings } = outcome;
  headers.push(...contextHeader(outcome.context));
  const { 'if-match': wanted } = reply.requestHeaders;
  if (wanted !== undefined && !siblings.some(({ dot }) => namesVersion(wanted, dot))) {
    return reply.sendError(
      { code: 'CONDITION_FAILED', message: 'no current version of the key matches If-Match' },
      headers,
    );
  }
  const [only, ...others] = siblings;
  if (only !== undefined && others.length === 0) sendValue(reply, only, headers);
  else sendAll(reply, outcome, headers);
}

/** Replies with all siblings (status 300), in the format that the client prefers. */
function sendAll(reply: KeyExchange, { siblings }: Found, headers: OutgoingHttpHeader[]): void {
  const { accept = '' } = reply.requestHeaders;
  const parts = qualityOf(accept, ['multipart/mixed', 'multipart/*']);
  const isMultipart = parts > qualityOf(accept, ['application/json', 'application/*']);
  const boundary = `sibling-${Math.random().toString(36).slice(2)}${Math.random().toString(36).slice(2)}`;
  const body = isMultipart ? partsOf(siblings, boundary) : Buffer.from(jsonOf(siblings));
  const type = isMultipart ? `multipart/mixed; boundary=${boundary}` : 'application/json; charset=utf-8';
  headers.push('Vary', 'Accept', ...askBeforeReuse, 'Content-Type', type, 'Content-Length', body.length);
  reply.send(300, headers, reply.method === 'HEAD' ? undefined : body);
}

function jsonOf(siblings: readonly Sibling[]): string {
  const shown = siblings.map((sibling) => {
    const { value, contentType, isJson } = shownValueOf(sibling);
    const text = utf8TextOf(value);
    const storedType = storedTypeOf(sibling.contentType, isJson);
    return {
      ...(text === undefined ? { value_base64: encodeBase64(value) } : { value: text }),
      content_type: contentType === '' ? defaultContentType : contentType,
      ...(storedType === undefined ? {} : { stored_type: storedType }),
      written_at: sibling.dot.wallMs,
      etag: formatDot(sibling.dot),
      ...(sibling.expiresAtMs === 0 ? {} : { expires_at: sibling.expiresAtMs }),
    };
  });
  return `${JSON.stringify({ siblings: shown })}\n`;
}

/** Encodes the siblings as a `multipart/mixed` body (RFC 2046, §5.1). */
function partsOf(siblings: readonly Sibling[], boundary: string): Buffer {
  const parts = siblings.flatMap((sibling) => {
    const { value, contentType } = shownValueOf(sibling);
    const head = [
      `--${boundary}`,
      `Content-Type: ${contentType === '' ? defaultContentType : contentType}`,
      `ETag: ${entityTagOf(sibling.dot)}`,
      ...(sibling.expiresAtMs === 0 ? [] : [`X-Expires-At: ${sibling.expiresAtMs}`]),
    ];
    return [Buffer.from(`${head.join('\r\n')}\r\n\r\n`, 'latin1'), value, Buffer.from('\r\n')];
  });
  return Buffer.concat([...parts, Buffer.from(`--${boundary}--\r\n`)]);
}
