/**
 * Keeps `fetch` from resending a write whose connection breaks. The write could apply twice. And if the node has died meanwhile, `fetch`
 * would report only the refused second connection, so the client would take the write for one that was never sent.
 *
 *   runtime                     resends                                   remedy
 *   Deno                        any request whose body is not a stream    a `Blob` as the body, which Deno streams
 *   Bun                         `PUT` and `DELETE`, on a reused socket    `POST` with `?method=`
 *   Bun before 1.4              any request, on a reused socket           a new connection
 *   Node with undici's retries  a request without a body                  an empty body, which Node streams
 */

import type { Failure } from './attempt-failure.ts';
import { isBun, isDeno, isNode, resendsPost } from './runtime.ts';
import { createRedirectError } from './store-error.ts';

interface Write {
  readonly method: string;
  readonly path: string;
}

/** The request in a form that this runtime does not resend. */
export function toUnresentForm<Request extends Write>(request: Request): Request {
  const { method } = request;
  return isBun && !resendsPost && (method === 'PUT' || method === 'DELETE') ? toPost(request) : request;
}

/** The options with which `fetch` sends a write at most once. They replace its `body`. */
export function sendOnceOptions(method: string, body: string | Uint8Array | undefined): RequestInit {
  // Unlike a `ReadableStream`, a `Blob` has a length, and can follow a redirect.
  if (isDeno) return { body: new Blob(body === undefined ? [] : [body.slice()]) };
  if (isNode) return body === undefined ? { body: new Uint8Array(0) } : {};
  return resendsPost || (isBun && method !== 'POST') ? { keepalive: false } : {};
}

/**
 * The `POST` that stands for a `PUT` or `DELETE`. After a 301 or 302, the node gets a `GET` with `?method=`, and refuses it. The fallback
 * then repeats the write at the new address.
 */
export function toPost<Request extends Write>(request: Request): Request {
  const fallback = (failure: Failure): Request | undefined =>
    refusesOverride(failure) ? request : undefined;
  // A 301 or 302 turns the `POST` into a `GET`, which succeeds if the redirect has dropped the query, or leads to a login page.
  const extractFailure = ({ status }: { readonly status: number }): object | undefined =>
    status === 204 ? undefined : { error: createRedirectError(status), isRetryable: false };
  return { ...overrideMethod(request), fallback, extractFailure };
}

function overrideMethod<Request extends Write>(request: Request): Request {
  const [keyPath, ...query] = request.path.split('?');
  return { ...request, method: 'POST', path: [`${keyPath}?method=${request.method}`, ...query].join('&') };
}

/** Whether a proxy has refused the `POST`, or a node may have refused the `GET` that a redirect has made of it. */
function refusesOverride({ error: { code }, redirectUrl }: Failure): boolean {
  return code === 'METHOD_NOT_ALLOWED' || (code === 'BAD_REQUEST' && redirectUrl !== undefined);
}
