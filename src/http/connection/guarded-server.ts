/**
 * An HTTP server that limits each connection's header size, request time and idle time, and handles invalid input.
 *
 * If a request cannot be parsed, the server first replies to all earlier requests, then sends one error and closes the connection. A socket
 * error is counted and closes only that connection. The server never listens on a port; the caller passes sockets to `accept`.
 */

import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import { clientLimits } from '../../serving/client-limits.ts';
import { closeLongestIdle } from '../../serving/sockets/idle-connections.ts';
import { ClientConnection, type ConnectionContext } from './client-connection.ts';
import { ClientReply } from './client-reply.ts';
import type { ErrorReply } from './error-reply.ts';
import { createServer } from './node-http.ts';
import { DirectConnection, type DirectConnectionOptions } from './direct-connection.ts';
import { formatSize } from '../../core/text/format-size.ts';
import { DepartureTimer } from '../../serving/operations/departure-timer.ts';
import { acceptWaitMsOf } from '../../serving/operations/listen-backlog.ts';
import { ClientPresence } from '../../node/requests/admission/departed-clients.ts';
import { processEventLoop } from '../../serving/operations/event-loop.ts';

export interface HttpTimeouts {
  readonly headersMs: number;
  readonly requestMs: number;
  readonly keepAliveMs: number;
  /** Interval at which `headersMs` and `requestMs` are checked. */
  readonly checkMs: number;
  /** How long idle connections stay open after the node starts shutting down. */
  readonly idleGraceMs: number;
}

export const defaultHttpTimeouts: HttpTimeouts = {
  headersMs: clientLimits.httpHeadersTimeoutMs,
  requestMs: clientLimits.httpRequestTimeoutMs,
  keepAliveMs: clientLimits.httpKeepAliveMs,
  checkMs: clientLimits.httpTimeoutCheckMs,
  // Busy clients send their next request within this time.
  idleGraceMs: 250,
};

/** The fields that `node:http` adds to a parser error. */
interface ParseError extends NodeJS.ErrnoException {
  readonly rawPacket?: Buffer;
  readonly bytesParsed?: number;
}

export interface GuardedServer {
  readonly server: Server;
  /** Takes over a connection from which nothing has been read. */
  readonly accept: (socket: Socket) => void;
  /** Closes the connections that have been idle longest. Returns false if no connection is idle. */
  readonly closeIdle: () => boolean;
  /**
   * Shuts down the server. Busy connections close after their last reply, and idle connections after `idleGraceMs`. Any that remain after
   * `graceMs` are destroyed.
   */
  readonly close: (graceMs: number) => Promise<void>;
}

/**
 * Creates a server that enforces the limits. Simple `/kv` requests take the direct path (direct-connection.ts) to `direct.serve`. Any other request
 * moves its connection to `node:http` permanently. From then on, the connection's requests go to `context.serve`, in order.
 */
export function createGuardedServer(
  context: ConnectionContext,
  timeouts: HttpTimeouts,
  direct: Pick<DirectConnectionOptions, 'serve' | 'bodyBytesMax' | 'bodyBytesInFlightMax'>,
): GuardedServer {
  const server: Server = createServer({
    ServerResponse: ClientReply,
    maxHeaderSize: clientLimits.httpHeaderBytesMax,
    headersTimeout: timeouts.headersMs,
    requestTimeout: timeouts.requestMs,
    keepAliveTimeout: timeouts.keepAliveMs,
    connectionsCheckingInterval: timeouts.checkMs,
    // `request-framing.ts` does this check instead, and also rejects duplicate Host headers.
    requireHostHeader: false,
  });
  // A client that has half-closed the connection may still be waiting for replies. `node:http` exposes this setting only as a property, not
  // as an option.
  Object.assign(server, { httpAllowHalfOpen: true });
  server.timeout = context.limits.stallMs;
  // Do not limit the number of headers, because `node:http` would silently drop the excess. Their total size is already limited.
  server.maxHeadersCount = 0;
  const connections = new Set<ClientConnection | DirectConnection>();
  let onAllClosed: (() => void) | undefined;
  let isClosed = false;
  const connectionsBySocket = new WeakMap<object, ClientConnection>();

  server.on('connection', (socket: Socket) => {
    if (isClosed) return socket.destroy();
    const connection = new ClientConnection(socket, context, departureTimerOf(socket, context));
    connectionsBySocket.set(socket, connection);
    connections.add(connection);
    socket.setNoDelay(true);
    socket.on('close', () => unregister(connection));
  });
  function unregister(connection: ClientConnection | DirectConnection): void {
    connections.delete(connection);
    if (connections.size === 0) onAllClosed?.();
  }
  function acceptSocket(socket: Socket): void {
    if (isClosed) {
      socket.destroy();
      return;
    }
    const directConnection = new DirectConnection(socket, {
      ...direct,
      context,
      departure: departureTimerOf(socket, context),
      keepAliveMs: timeouts.keepAliveMs,
      onHandOver: () => {
        server.emit('connection', socket);
        unregister(directConnection);
      },
    });
    connections.add(directConnection);
    socket.on('close', () => unregister(directConnection));
  }
  const accept = (request: IncomingMessage, reply: ClientReply): void => {
    connectionsBySocket.get(request.socket)?.accept(reply);
  };
  server.on('request', accept);
  server.on('checkContinue', (request: IncomingMessage, reply: ClientReply) => {
    reply.awaitsContinue = true;
    accept(request, reply);
  });
  server.on('checkExpectation', (request: IncomingMessage, reply: ClientReply) => {
    reply.hasUnsupportedExpect = true;
    accept(request, reply);
  });
  server.on('connect', (request) => {
    connectionsBySocket
      .get(request.socket)
      ?.fail({ code: 'NOT_SUPPORTED', message: 'CONNECT is not supported: this server is not a proxy' });
  });
  server.on('timeout', (socket: Socket) => connectionsBySocket.get(socket)?.onTimeout());
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    const errorReply = toParseErrorReply(error);
    if (errorReply !== undefined) {
      context.observer.count('http.unreadable_requests');
      connectionsBySocket.get(socket)?.fail(errorReply);
    } else {
      context.observer.count('http.socket_errors');
      socket.destroy();
    }
  });
  // `node:http` enforces `headersTimeout` and `requestTimeout` only after this event. This server never listens, so emit the event
  // manually.
  server.emit('listening');
  // Deno takes a server that is not listening for one that is closing, and destroys each connection after its first reply.
  Object.defineProperty(server, 'listening', { value: true });

  async function close(graceMs: number): Promise<void> {
    // A connection that looks idle may have a request in transit. A short wait gives the node time to answer it with `not-applied`. If the
    // connection simply closed, the client would not know the outcome.
    const idleTimer = setTimeout(() => {
      for (const connection of connections) connection.stop();
    }, timeouts.idleGraceMs);
    const graceTimer = setTimeout(() => {
      for (const connection of connections) connection.destroy();
    }, graceMs);
    if (connections.size > 0) await new Promise<void>((resolve) => (onAllClosed = resolve));
    clearTimeout(idleTimer);
    clearTimeout(graceTimer);
    isClosed = true;
    // Stops the timeout check. The callback ignores the error that `close` reports for a server that never listened.
    server.close(() => {});
  }

  const closeIdle = (): boolean => closeLongestIdle(connections, Date.now());

  return { server, accept: acceptSocket, closeIdle, close };
}

const departureTimers = new WeakMap<Socket, DepartureTimer>();

/** A connection keeps its timer when it moves from the direct path to `node:http`. */
function departureTimerOf(socket: Socket, { stalls }: ConnectionContext): DepartureTimer {
  const timer =
    departureTimers.get(socket) ??
    new DepartureTimer(
      new ClientPresence(),
      stalls,
      { now: processEventLoop.monotonicNow, after: processEventLoop.after },
      acceptWaitMsOf(socket),
    );
  departureTimers.set(socket, timer);
  return timer;
}

export function unknownMethodError(method: string): ErrorReply {
  return { code: 'NOT_SUPPORTED', message: `the method ${method.slice(0, 64)} is not supported` };
}

/** The unknown method at which the parser stopped, if the request line is otherwise well-formed. */
function findUnknownMethod(error: ParseError): string | undefined {
  const { rawPacket, bytesParsed = 0 } = error;
  if (rawPacket === undefined) return undefined;
  const lineStart = rawPacket.lastIndexOf('\n', Math.max(bytesParsed - 1, 0)) + 1;
  const line = rawPacket.toString('latin1', lineStart, lineStart + clientLimits.httpHeaderBytesMax);
  return /^([\w!#$%&'*+.^`|~-]+) \S+ HTTP\/1\.[01]\r?\n/.exec(line)?.[1];
}

/** The error reply for a parser error or a request timeout; undefined for a socket error. */
function toParseErrorReply(error: ParseError): ErrorReply | undefined {
  const code = error.code ?? '';
  if (code === 'HPE_HEADER_OVERFLOW') {
    const message = `the request line and headers together exceed the limit of ${formatSize(clientLimits.httpHeaderBytesMax)}`;
    return { code: 'HEADERS_TOO_LARGE', message };
  }
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    return { code: 'REQUEST_TIMEOUT', message: 'the request did not arrive in time' };
  }
  if (code === 'HPE_INVALID_VERSION' || code === 'HPE_PAUSED_H2_UPGRADE') {
    return { code: 'HTTP_VERSION_NOT_SUPPORTED', message: 'only HTTP/1.1 and HTTP/1.0 are supported' };
  }
  const method = code === 'HPE_INVALID_METHOD' ? findUnknownMethod(error) : undefined;
  if (method !== undefined) return unknownMethodError(method);
  if (code.startsWith('HPE_')) return { code: 'BAD_REQUEST', message: 'the request is not valid HTTP/1.1' };
  return undefined;
}
