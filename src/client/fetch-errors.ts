/**
 * Interprets the errors with which `fetch` rejects, which differ between runtimes. Browsers and workerd do not report the cause.
 *
 * A write fails over only if its error proves that nothing was sent, so anything unrecognised counts as sent. That includes a failed TLS
 * handshake in Node and Bun: Bun reports `EPROTO`, "The TLS handshake failed", even after the node has read the request.
 *
 * Messages may quote the URL, and so the key. Every pattern for messages therefore contains a space, which no URL does.
 */

import type { StoreError } from './store-error.ts';

interface FetchError {
  readonly message: unknown;
  readonly code?: unknown;
  readonly syscall?: unknown;
  readonly cause?: unknown;
  /** Node's errors for each address of a name. */
  readonly errors?: unknown;
}

/** The codes of a failed look-up or connection attempt, if no system call is named. The last two are those of Bun 1.3. */
const connectCodePattern =
  /^(?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused|FailedToOpenSocket)$/;
/** Deno's errors have no codes, and a wrapper around `fetch` may keep only Node's message. */
const connectMessagePattern = /client error \(Connect\)|tcp connect error|\b(?:connect|getaddrinfo) E[A-Z]/;
const untrustedCodePattern =
  /^(?:UNABLE_TO_VERIFY_LEAF_SIGNATURE|UNABLE_TO_GET_ISSUER_CERT(?:_LOCALLY)?|SELF_SIGNED_CERT_IN_CHAIN|DEPTH_ZERO_SELF_SIGNED_CERT)$/;
/** The other reasons for which Node and Bun reject a node's certificate. */
const certificateCodePattern =
  /^(?:CERT_[A-Z_]+|ERR_TLS_CERT_ALTNAME_INVALID|HOSTNAME_MISMATCH|INVALID_CA|INVALID_PURPOSE|PATH_LENGTH_EXCEEDED)$/;

/** The code of the error with which the client refuses to choose between its `ca` and the program's proxy. */
export const caBehindProxyCode = 'ERR_CA_BEHIND_PROXY';

/** Whether the request certainly did not reach the node, provided that `fetch` has not resent it (`fetch-resends.ts`). */
export function wasNeverSent(error: unknown): boolean {
  return isUntrustedIssuer(error) || listCauses(error).some(precedesRequest);
}

/** Whether the node's certificate is from a CA that this process does not trust. */
export function isUntrustedIssuer(error: unknown): boolean {
  return listCauses(error).some(
    ({ code, message }) =>
      untrustedCodePattern.test(String(code)) ||
      code === caBehindProxyCode ||
      String(message).includes('invalid peer certificate: UnknownIssuer'),
  );
}

/** Joins the messages of an error and its causes, since `fetch failed` alone is not informative. */
export function formatError(error: unknown): string {
  const advice = isUntrustedIssuer(error)
    ? ". To trust the cluster's CA, start the program with NODE_EXTRA_CA_CERTS (in Deno, DENO_CERT) set to the path of its ca.crt"
    : '';
  return joinMessages(error) + advice;
}

/** Whether the error came from a node, rather than from a proxy, a timeout or the network. */
export function isNodeError({ code }: StoreError): boolean {
  return !/^(?:UNREACHABLE|TIMEOUT|HTTP_\d+)$/.test(code);
}

/** How much an error tells the user: a node's error most, then an untrusted CA, then any other network error. */
export function rankError(error: StoreError): number {
  return isNodeError(error) ? 2 : Number(isUntrustedIssuer(error.cause));
}

function joinMessages(error: unknown): string {
  if (!isFetchError(error)) return String(error);
  const { code, cause, message } = error;
  const text = String(message);
  const description = typeof code === 'string' && !text.includes(code) ? `${code} ${text}` : text;
  return cause === undefined ? description : `${description}: ${joinMessages(cause)}`;
}

function precedesRequest({ message, code = message, syscall, errors }: FetchError): boolean {
  // The code alone would not do: an established connection also fails with `EHOSTUNREACH` if its route is lost.
  if (typeof syscall === 'string') return syscall === 'connect' || syscall === 'getaddrinfo';
  if (Array.isArray(errors) && errors.length > 0) return errors.every(wasNeverSent);
  return (
    connectCodePattern.test(String(code)) ||
    certificateCodePattern.test(String(code)) ||
    connectMessagePattern.test(String(message))
  );
}

function listCauses(error: unknown): readonly FetchError[] {
  return isFetchError(error) ? [error, ...listCauses(error.cause)] : [];
}

/** `instanceof Error` would fail under Jest, where the errors of `fetch` come from another JavaScript realm. */
function isFetchError(error: unknown): error is FetchError {
  return typeof error === 'object' && error !== null && 'message' in error;
}
