/**
 * Sends requests through undici's dispatcher, the layer beneath Node's `fetch`. That skips the streams and the other objects of the Fetch
 * standard, which take most of the time of a small request.
 *
 * A request counts as unsent until undici is about to write it, so a write whose connection does not open can fail over.
 *
 * A request is never resent: undici does that only in pipelines and over HTTP/2, and these connections use neither.
 */

import type { Dispatcher } from 'undici';
import symbols from 'undici/lib/core/symbols.js';
import Agent from 'undici/lib/dispatcher/agent.js';
import redirect from 'undici/lib/interceptor/redirect.js';

import type { HttpRequest, HttpResponse, HttpTransport, ResponseHeaders } from './http-transport.ts';

/** As in `fetch`. */
const redirectsMax = 20;

/** `ca` replaces the CAs that the process trusts. */
export function createTransport(ca?: string): HttpTransport {
  const createAgent = (): Dispatcher =>
    new Agent({ allowH2: false, ...(ca === undefined ? {} : { connect: { ca } }) }).compose(
      redirect({ maxRedirections: redirectsMax }),
    );
  // A node serves a connection faster for as long as it has carried only `/kv` requests, so those have connections of their own.
  const [keyAgent, otherAgent] = [createAgent(), createAgent()];
  return (url, request, reads) =>
    new Promise((resolve, reject) => {
      const { signal, connectTimeoutMs } = request;
      if (signal.aborted) throw createUnsentError();
      const handler = new ResponseHandler({ signal, connectTimeoutMs, reads, resolve, reject });
      const { origin, pathname, search } = new URL(url);
      const options = {
        origin,
        path: pathname + search,
        method: request.method,
        headers: listHeaders(request),
        body: (request.body ?? null) as string | Uint8Array | null,
        [symbols.kQueuedAbort]: handler.onQueued,
      };
      (pathname.includes('/kv/') ? keyAgent : otherAgent).dispatch(options, handler);
    });
}

/** The error of a request that was given up before any of it was written. Its code is that of undici's own connect timeout. */
function createUnsentError(): Error {
  return Object.assign(new Error('the connection did not open in time'), { code: 'UND_ERR_CONNECT_TIMEOUT' });
}

/** Adds the defaults of `fetch`. Responses are not decompressed here, so no compression is offered. */
function listHeaders({ headers, body }: HttpRequest): Record<string, string> {
  const fields: Record<string, string> = { 'user-agent': 'node' };
  if (typeof body === 'string') fields['content-type'] = 'text/plain;charset=UTF-8';
  for (const [name, value] of Object.entries<unknown>(headers)) {
    const lowerName = name.toLowerCase();
    // `fetch` accepts a value that ends with a line break, such as a token from a file.
    if (lowerName !== 'accept-encoding') fields[lowerName] = String(value).trim();
  }
  return fields;
}

/** By their names in lower case. */
type HeaderFields = Readonly<Record<string, string | string[] | undefined>>;

interface Exchange {
  readonly signal: AbortSignal;
  readonly connectTimeoutMs: number | undefined;
  readonly reads: 'stream' | 'whole';
  readonly resolve: (response: HttpResponse) => void;
  readonly reject: (error: unknown) => void;
}

/** Receives a response's body. `write` returns false to pause the connection. */
interface BodySink {
  readonly write: (chunk: Uint8Array) => boolean;
  readonly end: () => void;
  readonly fail: (error: unknown) => void;
}

class ResponseHandler implements Dispatcher.DispatchHandler {
  readonly #exchange: Exchange;
  #controller: Dispatcher.DispatchController | undefined;
  /** The URLs that have replied so far. */
  #history: readonly URL[] = [];
  #sink: BodySink | undefined;
  /** Takes the request out of undici's queue, and closes a connection that is opening only for it. */
  #dequeue: ((reason: Error) => void) | undefined;
  #connectTimer: ReturnType<typeof setTimeout> | undefined;
  /** Why the request was given up. */
  #reason: Error | undefined;

  constructor(exchange: Exchange) {
    this.#exchange = exchange;
    const { signal } = exchange;
    signal.addEventListener('abort', () =>
      this.#giveUp(this.#controller === undefined ? createUnsentError() : (signal.reason as Error)),
    );
  }

  /** Called if the request has to wait for a connection, also after a redirect. */
  readonly onQueued = (dequeue: (reason: Error) => void): void => {
    const { connectTimeoutMs } = this.#exchange;
    this.#dequeue = dequeue;
    if (connectTimeoutMs !== undefined && this.#controller === undefined)
      this.#connectTimer ??= setTimeout(() => this.#giveUp(createUnsentError()), connectTimeoutMs);
  };

  #giveUp(reason: Error): void {
    this.#reason = reason;
    clearTimeout(this.#connectTimer);
    this.#exchange.reject(reason);
    this.#controller?.abort(reason);
    this.#dequeue?.(reason);
  }

  /** Called just before the request is written, and again for each redirect. */
  onRequestStart(
    controller: Dispatcher.DispatchController,
    context: { readonly history: readonly URL[] },
  ): void {
    clearTimeout(this.#connectTimer);
    this.#controller = controller;
    this.#history = context.history;
    if (this.#reason !== undefined) controller.abort(this.#reason);
  }

  onResponseStart(controller: Dispatcher.DispatchController, status: number, headers: HeaderFields): void {
    if (status < 200) return;
    const ok = status < 300;
    const body = ok && this.#exchange.reads === 'stream' ? this.#openStream(controller) : null;
    const bytes = body === null ? this.#collectBody() : undefined;
    const redirected = this.#history.length > 1;
    this.#exchange.resolve({
      status,
      ok,
      redirected,
      url: redirected ? String(this.#history.at(-1)) : '',
      headers: toResponseHeaders(headers),
      body,
      arrayBuffer: () => bytes ?? new Response(body).arrayBuffer(),
    });
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Buffer): void {
    // A resumed parser can report an empty chunk. Pausing for it would start a loop of microtasks in which the socket is never read.
    if (chunk.length > 0 && this.#sink?.write(chunk) === false) controller.pause();
  }

  onResponseEnd(): void {
    this.#sink?.end();
  }

  onResponseError(_: Dispatcher.DispatchController, cause: Error): void {
    clearTimeout(this.#connectTimer);
    (this.#sink?.fail ?? this.#exchange.reject)(new TypeError('fetch failed', { cause }));
  }

  #collectBody(): Promise<ArrayBuffer> {
    const bytes = new Promise<ArrayBuffer>((resolve, fail) => {
      const chunks: Uint8Array[] = [];
      this.#sink = { write: (chunk) => chunks.push(chunk) > 0, end: () => resolve(join(chunks)), fail };
    });
    // The body may fail before the caller has asked for it.
    bytes.catch(() => undefined);
    return bytes;
  }

  #openStream(controller: Dispatcher.DispatchController): ReadableStream<Uint8Array> {
    return new ReadableStream({
      start: (stream) => {
        this.#sink = {
          write: (chunk) => {
            stream.enqueue(chunk);
            return (stream.desiredSize ?? 0) > 0;
          },
          end: () => stream.close(),
          fail: (error) => stream.error(error),
        };
      },
      pull: () => controller.resume(),
      cancel: () => controller.abort(new Error('the response was cancelled')),
    });
  }
}

/** The values of a repeated name are joined, as in `Headers`. */
function toResponseHeaders(fields: HeaderFields): ResponseHeaders {
  const has = (name: string): boolean => Object.hasOwn(fields, name.toLowerCase());
  return { has, get: (name) => (has(name) ? [fields[name.toLowerCase()]].flat().join(', ') : null) };
}

/** Unlike `Buffer.concat`, returns memory that no other buffer shares. */
function join(chunks: readonly Uint8Array[]): ArrayBuffer {
  const bytes = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes.buffer;
}
