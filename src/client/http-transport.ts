/**
 * Chooses what sends the client's HTTP requests: `fetch`, or on Node undici, which takes a fraction of the CPU time.
 *
 * This file does not import undici, so that bundles for browsers and edge runtimes need none of Node's modules. The package's entry point
 * for Node provides it (node-entry.ts).
 */

import { hasPlainNodeFetch, isNode } from './runtime.ts';

export interface HttpRequest extends Pick<RequestInit, 'body'> {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly signal: AbortSignal;
  /** How long the request may wait for its connection. `fetch` has no such option, so there it applies only with `ca`. */
  readonly connectTimeoutMs?: number;
}

export type ResponseHeaders = Pick<Headers, 'get' | 'has'>;

/** The part of a `Response` that the client reads. */
export interface HttpResponse extends Pick<Response, 'status' | 'ok' | 'redirected' | 'url' | 'arrayBuffer'> {
  readonly headers: ResponseHeaders;
  /** Read only if the request has asked for a stream. */
  readonly body: ReadableStream<Uint8Array> | null;
}

/** Sends a request once, like `fetch`, and rejects with the same causes (fetch-errors.ts). */
export type HttpTransport = (
  url: string,
  request: HttpRequest,
  reads: 'stream' | 'whole',
) => Promise<HttpResponse>;

/** What only Node offers. `ca` is the PEM text of the only CAs to trust. */
interface NodeTransports {
  readonly createDirect: (ca: string | undefined) => HttpTransport;
  /** Resolves to the `dispatcher` option with which `fetch` trusts `ca`. */
  readonly chooseDispatcher: (ca: string, connectTimeoutMs: number) => Promise<object | undefined>;
}

let nodeTransports: NodeTransports | undefined;

export function setNodeTransports(transports: NodeTransports): void {
  nodeTransports = transports;
}

/** Throws a `TypeError` if `ca` holds no certificate, or if this runtime cannot apply it. */
export function createPlatformTransport(ca: string | Uint8Array | undefined): HttpTransport {
  const pem = typeof ca === 'object' ? new TextDecoder().decode(ca) : ca;
  const sendByFetch: HttpTransport =
    pem === undefined ? (url, request) => fetch(url, request) : createCaFetch(pem);
  const sendDirectly = nodeTransports?.createDirect(pem);
  // Chosen for each request, because a program may replace `fetch` at any time.
  return (url, request, reads) =>
    (sendDirectly !== undefined && hasPlainNodeFetch() ? sendDirectly : sendByFetch)(url, request, reads);
}

function createCaFetch(ca: string): HttpTransport {
  if (!ca.includes('-----BEGIN CERTIFICATE-----'))
    throw new TypeError("ca must be the content of a PEM file, such as readFileSync('ca.crt'), not its path");
  if (!isNode || nodeTransports === undefined) {
    throw new TypeError(
      "ca needs Node, and connect from 'mini-dynamo'. Otherwise set NODE_EXTRA_CA_CERTS (in Deno, DENO_CERT) to the path of ca.crt",
    );
  }
  const { chooseDispatcher } = nodeTransports;
  return async (url, request) => {
    const nodeOptions: object = { dispatcher: await chooseDispatcher(ca, request.connectTimeoutMs ?? 0) };
    return await fetch(url, { ...request, ...nodeOptions });
  };
}
