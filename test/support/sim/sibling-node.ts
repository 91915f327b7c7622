/**
 * A fake `fetch` that imitates a node serving one key with siblings. It merges writes as replicas do.
 *
 * It injects failures at a configurable rate: a connection error before or after the request is executed, or a 503 response after it is
 * executed.
 */

import type { ClientEnvironment } from '../../../src/client/failover.ts';
import { crc32 } from '../../../src/core/bytes/crc32.ts';
import { formatDot } from '../../../src/core/record/dot.ts';
import { encodeContextToken, parseContextToken } from '../../../src/core/siblings/context-token.ts';
import { joinContexts, emptyContext, contextForDot } from '../../../src/core/siblings/causal-context.ts';
import { joinStates, type Sibling, type SiblingState } from '../../../src/core/siblings/sibling-state.ts';
import { createResponse, lostConnection } from './simulated-fetch.ts';

export class SiblingNode {
  /** The HTTP method and status of each executed request, before any injected failure. */
  readonly done: string[] = [];
  readonly #random: () => number;
  readonly #failureRate: number;
  #state: SiblingState = { siblings: [], causalContext: emptyContext };
  #nowMs = 1_000;

  /** `failureRate` is the fraction of requests that fail. */
  constructor(random: () => number = () => 0.5, failureRate = 0) {
    this.#random = random;
    this.#failureRate = failureRate;
  }

  readonly fetch: ClientEnvironment['fetch'] = async (url, init) => {
    await this.#delay();
    const key = new TextEncoder().encode(decodeURIComponent(new URL(url).pathname.slice('/kv/'.length)));
    const failure = this.#random() < this.#failureRate ? Math.floor(this.#random() * 3) : undefined;
    if (failure === 0) throw lostConnection(this.#random() < 0.5 ? 'lost' : 'not-sent');
    const reply = init.method === 'GET' ? this.#read(key) : this.#write(key, init);
    this.done.push(`${init.method ?? ''} ${reply.status}`);
    await this.#delay();
    if (failure === 1) throw lostConnection('lost');
    if (failure === undefined) return reply;
    const context = reply.headers.get('x-causal-context');
    const headers: Record<string, string> = context === null ? {} : { 'X-Causal-Context': context };
    return createResponse(503, headers, '{"code":"QUORUM_NOT_MET","outcome":"unknown"}');
  };

  async #delay(): Promise<void> {
    for (let ticks = this.#random() * 20; ticks > 0; ticks--) await undefined;
  }

  #read(key: Uint8Array): Response {
    const { siblings, causalContext } = this.#state;
    const [first] = siblings;
    if (first === undefined)
      return createResponse(404, { 'X-Replicas-Answered': '2' }, '{"code":"NOT_FOUND"}');
    const headers = { 'X-Causal-Context': encodeContextToken(key, causalContext, crc32) };
    if (siblings.length === 1) {
      const { contentType, dot, value } = first;
      const valueHeaders = { ...headers, 'Content-Type': contentType, ETag: `"${formatDot(dot)}"` };
      return createResponse(200, valueHeaders, new TextDecoder().decode(value));
    }
    const body = JSON.stringify({ siblings: siblings.map(toSiblingJson) });
    return createResponse(300, { ...headers, 'Content-Type': 'application/json', Vary: 'Accept' }, body);
  }

  #write(key: Uint8Array, { method, headers, body }: RequestInit): Response {
    const sent = new Headers(headers);
    const contextHeader = sent.get('x-causal-context') ?? '';
    const read = contextHeader === '' ? emptyContext : parseContextToken(key, contextHeader, crc32);
    if (read === undefined) return createResponse(400, {}, '{"code":"BAD_REQUEST"}');
    const dot = { wallMs: ++this.#nowMs, counter: 0, actor: 'n1.a' };
    const value = typeof body === 'string' ? new TextEncoder().encode(body) : (body as Uint8Array);
    const sibling = { dot, contentType: sent.get('content-type') ?? '', expiresAtMs: 0, value };
    const causalContext = joinContexts(read, contextForDot(dot));
    this.#state = joinStates(this.#state, { siblings: method === 'PUT' ? [sibling] : [], causalContext });
    const context = encodeContextToken(key, causalContext, crc32);
    return createResponse(204, { 'X-Causal-Context': context, ETag: `"${formatDot(dot)}"` }, '');
  }
}

function toSiblingJson({ value, contentType, dot }: Sibling): object {
  const isText = !contentType.startsWith('application/octet-stream');
  return {
    ...(isText
      ? { value: new TextDecoder().decode(value) }
      : { value_base64: Buffer.from(value).toString('base64') }),
    content_type: contentType,
    written_at: dot.wallMs,
    etag: `"${formatDot(dot)}"`,
  };
}
