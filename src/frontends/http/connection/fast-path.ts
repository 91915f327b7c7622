/**
 * The fast path for ordinary requests: reads the `/kv` requests of one connection directly from its
 * packets and answers on its socket, without the objects that `node:http` makes for each.
 *
 * It serves one request at a time, and only ordinary ones (`fast-path-request.ts`). The first packet that is not such a request
 * moves the connection to `node:http` permanently, once the current reply has been written to the socket.
 * So pipelining, large and chunked bodies, `Expect`, other routes, and every refusal of malformed input
 * are left to `node:http`. Measured: this saves half of the coordinator's cost of a small GET.
 *
 * The socket is not read while a request is running or its reply is unflushed, so a connection queues at most one reply. A client
 * that does not read the reply for `stallMs` is disconnected.
 */

import type { OutgoingHttpHeader } from 'node:http';
import type { Socket } from 'node:net';
import { assert } from '../../../core/errors.ts';
import type { Token } from '../../../core/ring/token.ts';
import type { User } from '../../access/users.ts';
import { clientLimits } from '../../client-limits.ts';
import { replyOverheadBytes, type ConnectionContext } from './client-connection.ts';
import { refuseUndone, renderError, type ErrorReply } from './error-reply.ts';
import type { IncomingBody, KeyExchange } from '../kv/key-exchange.ts';
import { waitsUntilMsOf } from '../kv/key-headers.ts';
import { STATUS_CODES } from './node-http.ts';
import { PlainRequestReader, type PlainRequest } from './fast-path-request.ts';

export interface PlainLaneOptions {
  readonly context: Pick<ConnectionContext, 'limits' | 'load' | 'observer' | 'notes'>;
  readonly bodyBytesMax: number;
  readonly bodyBytesInFlightMax: number;
  readonly keepAliveMs: number;
  /** Serves one request, and answers through the exchange, now or later. */
  readonly serve: (exchange: KeyExchange, target: string) => void;
  /** Takes over the connection, with all unread bytes back in the socket's buffer. */
  readonly onLeave: (socket: Socket) => void;
}

export class PlainLane {
  readonly #socket: Socket;
  readonly #options: PlainLaneOptions;
  readonly #reader = new PlainRequestReader();
  #exchange: PlainExchange | undefined;
  /** When the current request began, on the monotonic clock. */
  #beganAtMs = 0;
  /** A packet for `node:http` has arrived; the connection moves there once the current reply is flushed. */
  #leaving = false;
  /** A reply has been written but not flushed yet. */
  #flushing = false;
  #bodyBytes = 0;
  /** The client has closed its side: no further request will come. */
  #ended = false;
  #usedAtMs = Date.now();
  readonly #keepAlive: string;

  constructor(socket: Socket, options: PlainLaneOptions) {
    this.#socket = socket;
    this.#options = options;
    const keepAliveSeconds = Math.floor(options.keepAliveMs / 1_000);
    this.#keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${keepAliveSeconds}\r\n`;
    socket.setNoDelay(true);
    socket.setTimeout(options.keepAliveMs);
    socket.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose);
    socket.on('error', this.#onError).on('timeout', this.#onTimeout);
  }

  /** The node is stopping: closes now if the connection is idle, otherwise after the reply. */
  stop(): void {
    if (this.#exchange === undefined && !this.#flushing) this.#socket.destroySoon();
  }

  get remoteAddress(): string {
    return this.#socket.remoteAddress ?? '';
  }

  get idleSinceMs(): number | undefined {
    const isIdle = this.#exchange === undefined && !this.#flushing && !this.#leaving;
    return isIdle ? this.#usedAtMs : undefined;
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /** Whether this request is still running and its client still connected. */
  serves(exchange: PlainExchange): boolean {
    return this.#exchange === exchange && !this.#ended;
  }

  mayQueue(bodyBytes: number): boolean {
    const { load, limits: pipeline } = this.#options.context;
    return load.outputBytes + bodyBytes <= pipeline.outputBytesTotalMax;
  }

  /** Sends the reply, which may be an error. Does nothing unless `exchange` is the running request. */
  answer(
    exchange: PlainExchange,
    { status, headers, body }: RenderedAnswer,
    failure: ErrorReply | undefined,
  ): void {
    if (this.#exchange !== exchange) return;
    this.#settle();
    const { load, notes } = this.#options.context;
    notes.note(exchange, performance.now() - this.#beganAtMs, failure);
    const closes = load.stopping || this.#ended;
    this.#write(headOf(status, headers, closes ? closing : this.#keepAlive), body);
    this.#usedAtMs = dateSecond * 1_000;
    if (this.#socket.writableLength === 0) return this.#replied(closes);
    this.#flushing = true;
    const queuedBytes = body.length + replyOverheadBytes;
    load.outputBytes += queuedBytes;
    this.#socket.pause();
    this.#socket.setTimeout(this.#options.context.limits.stallMs);
    // This callback runs once all earlier writes are flushed, or never.
    this.#socket.write('', () => {
      load.outputBytes -= queuedBytes;
      this.#flushing = false;
      if (this.#socket.destroyed) return;
      this.#socket.setTimeout(this.#options.keepAliveMs);
      if (!this.#leaving) this.#socket.resume();
      this.#replied(closes);
    });
  }

  #write(head: string, body: Uint8Array | string): void {
    if (body.length === 0) {
      this.#socket.write(head, 'latin1');
    } else if (typeof body === 'string') {
      this.#socket.write(head + body, 'utf8');
    } else if (body.length <= clientLimits.httpInlineBodyBytesMax) {
      const text = Buffer.from(body.buffer, body.byteOffset, body.length).toString('latin1');
      this.#socket.write(head + text, 'latin1');
    } else {
      this.#socket.cork();
      this.#socket.write(head, 'latin1');
      this.#socket.write(body);
      this.#socket.uncork();
    }
  }

  readonly #onData = (packet: Buffer): void => {
    const request = this.#exchange === undefined && !this.#leaving ? this.#reader.read(packet) : undefined;
    if (request !== undefined && request.body.length <= this.#options.bodyBytesMax) return this.#run(request);
    this.#socket.pause();
    this.#socket.unshift(packet);
    this.#leaving = true;
    if (this.#exchange === undefined && !this.#flushing) this.#leave();
  };

  #run(request: PlainRequest): void {
    const { context, bodyBytesInFlightMax, serve } = this.#options;
    const { load } = context;
    const exchange = new PlainExchange(this, request);
    this.#exchange = exchange;
    this.#beganAtMs = performance.now();
    load.requests++;
    this.#bodyBytes = request.body.length;
    load.bodyBytes += this.#bodyBytes;
    if (load.stopping) {
      refuseUndone(exchange, { code: 'STOPPING', message: 'this node is stopping; use another node' });
    } else if (load.requests > context.limits.requestsMax) {
      refuseUndone(exchange, { code: 'OVERLOADED', message: 'this node has too many requests in flight' });
    } else if (load.bodyBytes > bodyBytesInFlightMax) {
      refuseUndone(exchange, {
        code: 'OVERLOADED',
        message: 'this node is receiving too many bytes at once',
      });
    } else {
      serve(exchange, request.target);
    }
  }

  /** The running request has been answered, or never will be. */
  #settle(): void {
    if (this.#exchange === undefined) return;
    const { load } = this.#options.context;
    load.requests--;
    load.bodyBytes -= this.#bodyBytes;
    this.#exchange = undefined;
  }

  /** The whole reply has been flushed. */
  #replied(closes: boolean): void {
    if (closes || this.#options.context.load.stopping) this.#socket.destroySoon();
    else if (this.#leaving) this.#leave();
  }

  #leave(): void {
    const socket = this.#socket;
    socket.off('data', this.#onData).off('end', this.#onEnd).off('close', this.#onClose);
    socket.off('error', this.#onError).off('timeout', this.#onTimeout);
    socket.setTimeout(0);
    this.#options.onLeave(socket);
    socket.resume();
  }

  /** A client that closes its side may still wait for its reply. */
  readonly #onEnd = (): void => {
    this.#ended = true;
    if (this.#exchange === undefined && !this.#flushing) this.#socket.destroySoon();
  };

  readonly #onError = (): void => {
    this.#options.context.observer.count('http.socket_errors');
  };

  readonly #onTimeout = (): void => {
    if (this.#exchange !== undefined) return;
    if (this.#flushing) this.#options.context.observer.count('http.disconnected.not_reading');
    this.#socket.destroy();
  };

  readonly #onClose = (): void => {
    this.#settle();
  };
}

interface RenderedAnswer {
  readonly status: number;
  readonly headers: readonly OutgoingHttpHeader[];
  readonly body: Uint8Array | string;
}

/** One request and its reply. */
class PlainExchange implements KeyExchange {
  user: User | undefined = undefined;
  token: Token | undefined = undefined;
  readonly #lane: PlainLane;
  readonly #request: PlainRequest;

  constructor(lane: PlainLane, request: PlainRequest) {
    this.#lane = lane;
    this.#request = request;
  }

  get method(): string {
    return this.#request.method;
  }

  get url(): string {
    return this.#request.target;
  }

  get requestHeaders(): KeyExchange['requestHeaders'] {
    return this.#request.headers;
  }

  get remoteAddress(): string {
    return this.#lane.remoteAddress;
  }

  get wholeBody(): Uint8Array {
    return this.#request.body;
  }

  get isGone(): boolean {
    return !this.#lane.serves(this);
  }

  get waitsUntilMs(): number | undefined {
    return waitsUntilMsOf(this.#request.headers);
  }

  receiveBody(): IncomingBody {
    assert(false, 'the body of a plain request came with its head');
  }

  mayQueue(bodyBytes: number): boolean {
    return this.#lane.mayQueue(bodyBytes);
  }

  send(status: number, headers: OutgoingHttpHeader[], body: Uint8Array | string = ''): void {
    this.#lane.answer(this, { status, headers, body }, undefined);
  }

  sendError(error: ErrorReply, further: readonly OutgoingHttpHeader[] = []): void {
    const rendered = renderError(error, this.#request.headers.accept);
    rendered.headers.push(...further);
    this.#lane.answer(this, rendered, error);
  }

  refuse(error: ErrorReply, further: readonly OutgoingHttpHeader[] = []): void {
    this.sendError(error, further);
  }
}

const closing = 'Connection: close\r\n';

const statusLines = new Map<number, string>();

function statusLineOf(status: number): string {
  let line = statusLines.get(status);
  if (line === undefined) {
    line = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}\r\n`;
    statusLines.set(status, line);
  }
  return line;
}

/** The `Date` header has a resolution of a second, so one line serves all replies of that second. */
let dateSecond = 0;
let dateLine = '';

function dateLineNow(): string {
  const second = Math.floor(Date.now() / 1_000);
  if (second !== dateSecond) {
    dateSecond = second;
    dateLine = `Date: ${new Date(second * 1_000).toUTCString()}\r\n`;
  }
  return dateLine;
}

function headOf(status: number, headers: readonly OutgoingHttpHeader[], connection: string): string {
  let head = statusLineOf(status);
  for (let index = 0; index < headers.length; index += 2) {
    head += `${String(headers[index])}: ${String(headers[index + 1])}\r\n`;
  }
  return `${head}${dateLineNow()}${connection}\r\n`;
}
