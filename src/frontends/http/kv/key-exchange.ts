/**
 * A `/kv` request and its reply, as the handler sees them. They come through `node:http`, or directly
 * from the socket (`fast-path.ts`).
 */

import type { IncomingHttpHeaders, OutgoingHttpHeader } from 'node:http';
import type { Token } from '../../../core/ring/token.ts';
import type { Span } from '../../../ports/tracing.ts';
import type { User } from '../../access/users.ts';
import type { ErrorReply } from '../connection/error-reply.ts';

/** The load of all connections together, which they share and update. */
export interface FrontendLoad {
  requests: number;
  /** Bytes of replies that clients have not read yet. */
  outputBytes: number;
  /** Bytes of request bodies in memory. */
  bodyBytes: number;
  /** The node is stopping: new requests are answered with STOPPING. */
  stopping: boolean;
}

export interface BodyLimits {
  readonly bodyBytesMax: number;
  /** Limit for all connections together. */
  readonly bodyBytesInFlightMax: number;
}

/** The memory limits for request bodies, and their current use. */
export interface BodyRoom {
  readonly load: FrontendLoad;
  readonly bodyLimits: BodyLimits;
}

/** A body that is being received. */
export interface IncomingBody {
  /** The whole body, or undefined when the client disconnected. Rejects when the body is refused. */
  read(): Promise<Uint8Array | undefined>;
  /** Returns the body's bytes to the budget. */
  release(): void;
}

export interface KeyExchange {
  /** The authenticated user; undefined if the cluster has no users. */
  user?: User | undefined;
  /** The key's token, cached so that it is computed only once. */
  token?: Token | undefined;
  /** Set if the request is traced. */
  readonly span?: Span | undefined;
  readonly method: string | undefined;
  readonly requestHeaders: IncomingHttpHeaders;
  /** The address of the client; empty once it is gone. */
  readonly remoteAddress: string;
  /** The body, if it arrived in one packet with its head; it then counts toward the budget already. */
  readonly wholeBody: Uint8Array | undefined;
  /**
   * The client has closed its side, which nearly always means that it gave up, so work for it need not
   * start. It is still answered, since it may be listening (RFC 9112, §9.6).
   */
  readonly isGone: boolean;
  /** The client's deadline from `X-Counts-Until`. A write is never given a timestamp after this deadline. */
  readonly waitsUntilMs: number | undefined;
  /**
   * Receives a body that has not arrived yet. Throws `VALUE_TOO_LARGE` if its
   * announced length is over the limit.
   */
  receiveBody(load: FrontendLoad, limits: BodyLimits): IncomingBody;
  /** Whether this many more bytes fit into the output budget of all connections. */
  mayQueue(bodyBytes: number): boolean;
  /**
   * Sends the whole reply. `headers` is a complete flat list (name, value, …),
   * which the caller must not reuse.
   */
  send(status: number, headers: OutgoingHttpHeader[], body?: Uint8Array | string): void;
  /** Sends an error in the format that the client prefers; `further` headers follow the error's own. */
  sendError(error: ErrorReply, further?: readonly OutgoingHttpHeader[]): void;
  /** Sends an error though the body of the request may not have been read to its end. */
  refuse(error: ErrorReply, further?: readonly OutgoingHttpHeader[]): void;
}
