/**
 * The reply object of every request on the client port, with its send methods.
 *
 * It carries the state that its connection needs to limit its queues. A reply is sent in one write with an explicit
 * `Content-Length`. Once the client has disconnected, sending does nothing.
 */

import type { IncomingMessage, OutgoingHttpHeader } from 'node:http';
import type { Token } from '../../../core/ring/token.ts';
import type { User } from '../../access/users.ts';
import { clientLimits } from '../../client-limits.ts';
import { admitBody, BodyReader, type PendingBody } from './body-reader.ts';
import { renderError, type ErrorReply } from './error-reply.ts';
import type { IncomingBody, KeyExchange, FrontendLoad, BodyLimits } from '../kv/key-exchange.ts';
import { waitsUntilMsOf } from '../kv/key-headers.ts';
import { ServerResponse } from './node-http.ts';

/**
 * `held`: waiting to start. `running`: a handler is working on it. `answered`: written to the socket, but not flushed. `closed`:
 * flushed, or the connection has closed.
 */
export type ReplyPhase = 'held' | 'running' | 'answered' | 'closed';

/** The connection of a reply, which limits its queues. */
export interface ReplyConnection {
  /** An error was recorded: no further request can be read from this connection. */
  readonly failed: boolean;
  readonly stopping: boolean;
  readonly lingerMs: number;
  /** Whether this many more bytes fit into the output budget of all connections. */
  mayQueue(bodyBytes: number): boolean;
  /** Registers the body being received, so that it fails if the client's bytes are invalid or stop coming. */
  receiving(body: PendingBody | undefined): void;
  /** A reply with this body is about to be written to the socket. */
  answering(reply: ClientReply, bodyBytes: number): void;
  /** The reply has been flushed, or never will be. */
  closed(reply: ClientReply): void;
  /** Starts the held requests that may run now. */
  pump(): void;
  /** A reply has announced that the connection closes: no later request may run. */
  abandon(): void;
}

export class ClientReply extends ServerResponse<IncomingMessage> implements KeyExchange {
  clientConnection: ReplyConnection | undefined = undefined;
  phase: ReplyPhase = 'held';
  /** Bytes that this reply counts toward its connection's output cap while it is `answered`. */
  queuedBytes = 0;
  /** The client sends its body only after a `100 Continue`. */
  awaitsContinue = false;
  /** The client sent an `Expect` that this server does not know. */
  expectsUnknown = false;
  /** The authenticated user; undefined if the cluster has no users. */
  user: User | undefined = undefined;
  token: Token | undefined = undefined;
  /** On the monotonic clock. */
  beganAtMs = 0;
  /** The error that was sent, if any. */
  failure: ErrorReply | undefined = undefined;

  /** The CORS headers of a reply to an allowed origin, a flat list. */
  corsHeaders: readonly OutgoingHttpHeader[] | undefined = undefined;

  get url(): string {
    return this.req.url ?? '';
  }

  get method(): string | undefined {
    return this.req.method;
  }

  get requestHeaders(): IncomingMessage['headers'] {
    return this.req.headers;
  }

  get remoteAddress(): string {
    return this.req.socket.remoteAddress ?? '';
  }

  /** `node:http` delivers a body after its head. */
  get wholeBody(): undefined {
    return undefined;
  }

  get isGone(): boolean {
    return this.destroyed || this.req.socket.readableEnded;
  }

  get waitsUntilMs(): number | undefined {
    return waitsUntilMsOf(this.req.headers);
  }

  receiveBody(load: FrontendLoad, bodyLimits: BodyLimits): IncomingBody {
    admitBody(this.req, this, bodyLimits.bodyBytesMax);
    return new BodyReader(this.req, this, load, bodyLimits);
  }

  mayQueue(bodyBytes: number): boolean {
    return this.clientConnection?.mayQueue(bodyBytes) ?? true;
  }

  /**
   * Sends the whole reply. `headers` is a complete flat list (name, value, …),
   * which the caller must not reuse.
   */
  send(status: number, headers: OutgoingHttpHeader[], body?: Uint8Array | string): void {
    const connection = this.clientConnection;
    if (this.destroyed || this.headersSent || connection === undefined) return;
    if (connection.stopping || hasLongBody(this.req)) headers.push('Connection', 'close');
    connection.answering(this, body === undefined ? 0 : body.length);
    this.sendHead(status, headers);
    if (body instanceof Uint8Array && body.length <= clientLimits.httpInlineBodyBytesMax) {
      this.end(latin1Of(body), 'latin1');
    } else {
      this.end(body);
    }
    connection.pump();
  }

  /** Sends the head alone. */
  sendHead(status: number, headers: OutgoingHttpHeader[]): void {
    this.writeHead(status, this.corsHeaders === undefined ? headers : [...headers, ...this.corsHeaders]);
  }

  /** Sends an error in the format that the client prefers; `further` headers follow the error's own. */
  sendError(error: ErrorReply, further?: readonly OutgoingHttpHeader[]): void {
    const { status, headers, body } = renderError(error, this.req.headers.accept, this.url);
    this.failure = error;
    if (further !== undefined) headers.push(...further);
    this.send(status, headers, body);
  }

  /**
   * Refuses a request whose body was not fully read. A small remainder is skipped, and the connection stays open. With a large
   * remainder the reply is sent at once and the input is discarded for a limited time: closing immediately would reset the
   * connection before the client reads the reply.
   */
  refuse(error: ErrorReply, further?: readonly OutgoingHttpHeader[]): void {
    const broken = this.clientConnection?.failed === true || hasLongBody(this.req);
    if (broken && !this.awaitsContinue) return this.refuseAndClose(error, further);
    this.sendError(error, further);
  }

  /** Refuses a request after which the connection cannot be used any more, and closes it. */
  refuseAndClose(error: ErrorReply, further: readonly OutgoingHttpHeader[] = []): void {
    const connection = this.clientConnection;
    if (this.destroyed || this.headersSent || connection === undefined) return;
    connection.abandon();
    const { status, headers, body } = renderError(error, this.req.headers.accept, this.url);
    this.failure = error;
    this.sendHead(status, [...headers, ...further, 'Connection', 'close']);
    this.write(body);
    discardBody(this.req, connection.lingerMs, () => {
      if (this.destroyed) return;
      connection.answering(this, 0);
      this.end();
    });
  }
}

/** A string that encodes to the same bytes in `latin1`. */
function latin1Of(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}

/** Whether the rest of the body may be too large to skip. */
function hasLongBody(request: IncomingMessage): boolean {
  if (request.complete) return false;
  if (request.headers['transfer-encoding'] !== undefined) return true;
  return Number(request.headers['content-length'] ?? 0) > clientLimits.httpSkippedBodyBytesMax;
}

/** Discards input until the body ends, a byte limit is reached, or nothing arrives for `lingerMs`; then calls `done` once. */
function discardBody(request: IncomingMessage, lingerMs: number, done: () => void): void {
  let discardedBytes = 0;
  // Many clients send the whole body before they read the reply.
  const timer = setTimeout(finish, lingerMs);
  request.on('data', onData).once('end', finish).once('close', finish);
  // A client that has closed its side sends no more, whether its request is complete or not.
  if (request.destroyed || request.readableEnded || request.socket.readableEnded) finish();

  function onData(chunk: Uint8Array): void {
    discardedBytes += chunk.length;
    timer.refresh();
    if (discardedBytes > clientLimits.httpLingerBytesMax) finish();
  }
  function finish(): void {
    clearTimeout(timer);
    request.off('data', onData).off('end', finish).off('close', finish);
    done();
  }
}
