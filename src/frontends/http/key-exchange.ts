/**
 * A `/kv` request and its reply, as the handler sees them. They come through `node:http`, or directly
 * from the socket (`plain-lane.ts`).
 */

import type { IncomingHttpHeaders, OutgoingHttpHeader } from 'node:http';
import type { Token } from '../../core/ring/token.ts';
import type { Span } from '../../ports/tracing.ts';
import type { User } from '../access/users.ts';
import type { ErrorReply } from './error-reply.ts';

/** The load of all connections together, which they share and update. */
export interface FrontendLoad {
  requests: number;
  /** Bytes of replies that clients have not taken yet. */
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

/** The memory that bodies may take, and what they take now. */
export interface BodyRoom {
  readonly load: FrontendLoad;
  readonly bodyLimits: BodyLimits;
}

/** A body on its way in. */
export interface IncomingBody {
  /** The whole body, or undefined when the client went away. Rejects when the body is refused. */
  read(): Promise<Uint8Array | undefined>;
  /** Returns the body's bytes to the budget. */
  release(): void;
}

export interface KeyExchange {
  /** The user who asks; undefined where there are no users. */
  user?: User | undefined;
  /** That of the key, once it is known, so that it is reckoned once. */
  token?: Token | undefined;
  /** Of a request that is traced. */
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
  /** The time of `X-Counts-Until`: a write is not stamped later. */
  readonly waitsUntilMs: number | undefined;
  /**
   * Receives a body that has not arrived yet. Throws `VALUE_TOO_LARGE` if its
   * announced length is over the limit.
   */
  receiveBody(load: FrontendLoad, limits: BodyLimits): IncomingBody;
  /** Whether the clients' untaken replies leave room for this many more bytes. */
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
