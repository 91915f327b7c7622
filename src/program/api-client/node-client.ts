/**
 * Sends a single HTTP request from the CLI to a node.
 *
 * There are two kinds of failure, and the difference matters for writes. `unreachable` means that nothing was sent, so the request can be
 * retried on another node. `unanswered` means that the write may have been executed.
 *
 * This module does not use `fetch`, which normalises paths and would turn `/kv/..` into `/`.
 */

import { Buffer } from 'node:buffer';
import type { Agent, IncomingHttpHeaders, request as httpRequest } from 'node:http';
import type { RequestOptions } from 'node:https';
import type { ConnectionOptions, PeerCertificate } from 'node:tls';

import { errorMessageOf } from '../../core/errors.ts';
import { decodeTextFile } from '../../platform/text-file.ts';
import { UsageFailure } from '../command-failure.ts';
import { programLimits } from '../program-limits.ts';
import type { Address } from '../address.ts';
import { getAuthorizationHeader } from './credentials.ts';
import { adviseOnCertificate, describeConnectionError } from './tls-advice.ts';

/**
 * Returns the HTTP or HTTPS request function for an address, and its options. The module is loaded with `getBuiltinModule` because a static
 * `import` would also load Node's WebSocket support, doubling the run time of a health check.
 */
function chooseHttpClient(address: Address): {
  readonly request: typeof httpRequest;
  readonly options: RequestOptions;
} {
  if (address.tls === undefined)
    return { request: process.getBuiltinModule('node:http').request, options: {} };
  return { request: process.getBuiltinModule('node:https').request, options: loadTlsOptions(address) };
}

/** The TLS connection options for an address; empty if it does not use TLS. */
export function loadTlsOptions({
  tls = {},
}: Address): Pick<ConnectionOptions, 'ca' | 'cert' | 'key' | 'checkServerIdentity'> {
  const { ca, clientCertificate, name } = tls;
  return {
    ...(ca !== undefined && { ca: readPem(ca) }),
    ...(clientCertificate !== undefined && {
      cert: readPem(clientCertificate.cert),
      key: readPem(clientCertificate.key),
    }),
    ...(name !== undefined && {
      checkServerIdentity: (_host: string, certificate: PeerCertificate) =>
        process.getBuiltinModule('node:tls').checkServerIdentity(name, certificate),
    }),
  };
}

function readPem(path: string): string {
  const bytes = process.getBuiltinModule('node:fs').readFileSync(path);
  try {
    return decodeTextFile(bytes);
  } catch (error) {
    throw new UsageFailure(`${path} cannot be read: ${errorMessageOf(error)}`);
  }
}

export interface NodeRequest {
  readonly method: string;
  readonly path: string;
  /** Request headers. `authorization` defaults to this process's credentials. Set it to an empty string to send no credentials. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** Timeout for the request and its complete response. */
  readonly timeoutMs: number;
  /** An agent that reuses connections. By default, each request opens a new connection. */
  readonly agent?: Agent | undefined;
  /** Aborts the request. */
  readonly signal?: AbortSignal | undefined;
  /** Called before the body is read. If it returns false, the connection is closed, and the request counts as `unanswered`. */
  readonly acceptsReply?: (status: number, headers: IncomingHttpHeaders) => boolean;
}

/** Creates an agent that reuses connections to a node. The caller must destroy it. */
export function createKeepAliveAgent({ tls }: Address, connectionsMax = Number.POSITIVE_INFINITY): Agent {
  const http = process.getBuiltinModule(tls === undefined ? 'node:http' : 'node:https');
  return new http.Agent({ keepAlive: true, maxSockets: connectionsMax });
}

export type NodeReply =
  | {
      readonly kind: 'answered';
      readonly status: number;
      readonly headers: IncomingHttpHeaders;
      readonly body: Buffer;
    }
  | {
      readonly kind: 'unreachable';
      readonly message: string;
      readonly failure: RequestFailure;
      /** Set if the port accepted the TCP connection, but the TLS handshake did not finish. */
      readonly isInHandshake?: true;
      /** Set if this process rejected the node's certificate, which no retry cures. */
      readonly isUntrusted?: true;
    }
  | { readonly kind: 'unanswered'; readonly message: string; readonly failure: RequestFailure };

/** Why a request got no reply: nothing listens on the port, the other end closed the connection, time ran out, or there is no route. */
export type RequestFailure = 'refused' | 'closed' | 'timeout' | 'no-route' | 'other';

const failuresByCode: Readonly<Record<string, RequestFailure>> = {
  ECONNREFUSED: 'refused',
  ECONNRESET: 'closed',
  EPIPE: 'closed',
  EHOSTUNREACH: 'no-route',
  ENETUNREACH: 'no-route',
};

function classifyFailure({ code = '' }: NodeJS.ErrnoException): RequestFailure {
  return failuresByCode[code] ?? 'other';
}

/** The URL path of a key. All bytes except letters, digits, `_`, `~` and `-` are percent-encoded. */
export function keyPath(key: Uint8Array): string {
  let path = '/kv/';
  for (const byte of key) {
    const character = String.fromCharCode(byte);
    path += /[A-Za-z0-9_~-]/.test(character)
      ? character
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return path;
}

/** Sends one request; never rejects. */
export function requestNode(address: Address, options: NodeRequest): Promise<NodeReply> {
  const { authorization = getAuthorizationHeader() ?? '', ...headers } = options.headers ?? {};
  return new Promise((resolve) => {
    let isConnected = false;
    let isAccepted = false;
    const { request, options: tlsOptions } = chooseHttpClient(address);
    const outgoing = request({
      ...tlsOptions,
      host: address.host,
      port: address.port,
      method: options.method,
      path: options.path,
      agent: options.agent ?? false,
      signal: options.signal,
      headers: {
        ...headers,
        ...(authorization === '' ? {} : { authorization }),
        'content-length': String(options.body?.length ?? 0),
      },
    });
    const timer = setTimeout(() => {
      fail(`no answer within ${options.timeoutMs} ms`, 'timeout');
      outgoing.destroy();
    }, options.timeoutMs);

    function finish(reply: NodeReply): void {
      clearTimeout(timer);
      resolve(reply);
    }
    function fail(message: string, failure: RequestFailure = 'other'): void {
      if (isConnected) finish({ kind: 'unanswered', message, failure });
      else finish({ kind: 'unreachable', message, failure, ...(isAccepted && { isInHandshake: true }) });
    }

    outgoing.on('socket', (socket) => {
      const connectEvent = address.tls === undefined ? 'connect' : 'secureConnect';
      if (!socket.connecting) isConnected = true;
      else socket.once('connect', () => (isAccepted = true)).once(connectEvent, () => (isConnected = true));
    });
    outgoing.on('error', (error) => {
      const message = describeConnectionError(error, address);
      if (adviseOnCertificate(error, address) === undefined) fail(message, classifyFailure(error));
      else finish({ kind: 'unreachable', message, failure: 'other', isUntrusted: true });
    });
    outgoing.on('response', (incoming) => {
      const status = incoming.statusCode ?? 0;
      incoming.on('error', (error) => fail(error.message));
      if (options.acceptsReply?.(status, incoming.headers) === false) {
        fail('the reply was dropped');
        outgoing.destroy();
        return;
      }
      const chunks: Buffer[] = [];
      let length = 0;
      incoming.on('data', (chunk: Buffer) => {
        length += chunk.length;
        chunks.push(chunk);
        if (length <= programLimits.clientReplyBytesMax) return;
        fail(`the reply is larger than ${programLimits.clientReplyBytesMax} bytes`);
        outgoing.destroy();
      });
      incoming.on('end', () => {
        finish({ kind: 'answered', status, headers: incoming.headers, body: Buffer.concat(chunks) });
      });
    });
    outgoing.end(options.body);
  });
}
