/**
 * CORS for the web pages that `allowedOrigins` in nodes.json names (https://fetch.spec.whatwg.org/#http-cors-protocol).
 *
 * No reply has `Access-Control-Allow-Credentials`: such a page sends its own token, and cannot use its visitor's credentials.
 */

import type { IncomingHttpHeaders, OutgoingHttpHeader } from 'node:http';

/** The origin as browsers send it; undefined for a text with a path, a user or a wildcard. */
export function parseOrigin(text: string): string | undefined {
  const trimmed = text.trim();
  if (!/^[a-z][a-z\d+.-]*:\/\/[^/?#@*\s\\]+\/?$/i.test(trimmed) || !URL.canParse(trimmed)) return undefined;
  // `URL.origin` is "null" for the schemes of apps and browser extensions.
  const { protocol, host } = new URL(trimmed);
  return `${protocol}//${host}`;
}

/** The headers for every reply to this request; undefined unless it comes from an allowed origin. */
export function corsHeadersFor(
  { origin }: IncomingHttpHeaders,
  allowed: readonly string[] | undefined,
): readonly OutgoingHttpHeader[] | undefined {
  if (origin === undefined || allowed?.includes(origin) !== true) return undefined;
  return ['Access-Control-Allow-Origin', origin, 'Access-Control-Expose-Headers', '*', 'Vary', 'Origin'];
}

/** The additional headers of the reply to a preflight request; undefined for any other request. */
export function preflightHeadersFor(
  method: string,
  headers: IncomingHttpHeaders,
): OutgoingHttpHeader[] | undefined {
  if (method !== 'OPTIONS' || headers['access-control-request-method'] === undefined) return undefined;
  return [
    ...['Access-Control-Allow-Methods', 'GET, HEAD, PUT, DELETE, POST'],
    // A wildcard would not cover `Authorization`.
    ...['Access-Control-Allow-Headers', headers['access-control-request-headers'] ?? '*'],
    ...['Access-Control-Allow-Private-Network', 'true'],
    ...['Access-Control-Max-Age', 600],
  ];
}
