/**
 * Refuses cross-origin requests. A browser lets any page send requests to any node that the browser can reach, including a node on
 * the user's own machine.
 *
 * A browser describes the sender in `Sec-Fetch-Site`, which proxies pass on. It omits that header for plain `http` addresses other
 * than loopback; then `Origin` must match the `Host` header. Neither check stops DNS rebinding, where an attacker points a name at
 * 127.0.0.1, since page and node then share an origin. So a node that listens only on loopback refuses browser requests for unknown
 * host names.
 *
 * Clients other than browsers send none of these headers, and are not affected.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { ErrorReply } from '../connection/error-reply.ts';

/** Why this request is refused; undefined for non-browser clients, typed URLs and the node's own pages. */
export function foreignPageFault(
  headers: IncomingHttpHeaders,
  /** The node's configured host names if it listens only on loopback; otherwise undefined. */
  loopbackNames: readonly string[] | undefined,
): ErrorReply | undefined {
  const { host = '', origin, 'sec-fetch-site': site } = headers;
  if (site !== undefined) {
    // `none` is an address that the user typed, or a prefetch that any page can ask for: see `mayBeForged`.
    if (site === 'same-origin' || site === 'none') return undefined;
    return refused(
      'a page of another origin may not use this node, unless "allowedOrigins" in nodes.json lists that origin',
    );
  }
  if (origin !== undefined && !isOriginOf(origin, host)) {
    return refused(
      `the Origin ${quoted(origin)} is not this node (${quoted(host)}), and "allowedOrigins" in nodes.json does not name it`,
    );
  }
  if (loopbackNames === undefined || !mayBeBrowser(headers)) return undefined;
  const name = hostNameOf(`http://${host}`);
  if (name === undefined || isLoopbackName(name) || loopbackNames.includes(name)) return undefined;
  return refused(
    `this node listens on its own machine only, and ${quoted(host)} is not its name; use localhost`,
  );
}

/**
 * Whether a browser may have sent this request. The test relies on two facts that a page cannot change: every browser sends
 * `Accept-Language`, and no page can add a `Sec-` header. Node's `fetch` sends `Sec-Fetch-Mode` without `Sec-Fetch-Site`.
 */
export function mayBeBrowser(headers: IncomingHttpHeaders): boolean {
  if (headers.origin !== undefined || headers['sec-fetch-site'] !== undefined) return true;
  return headers['accept-language'] !== undefined && headers['sec-fetch-mode'] === undefined;
}

/**
 * Whether a cross-origin page may have caused this `GET` or `HEAD`. An image, a link or a prefetch does not name its page, so this
 * is true for every `GET` or `HEAD` from a browser.
 */
export function mayBeForged(method: string | undefined, headers: IncomingHttpHeaders): boolean {
  if (method !== 'GET' && method !== 'HEAD') return false;
  const { 'user-agent': agent = '', 'sec-purpose': purpose } = headers;
  // The `fetch` of Deno sends `Accept-Language` as a browser does.
  if (agent.startsWith('Deno/')) return false;
  // Headless browsers may send no language. PowerShell calls itself Mozilla too, but names no engine.
  return mayBeBrowser(headers) || purpose !== undefined || /Gecko|AppleWebKit|Trident/.test(agent);
}

/** Whether a host name, without brackets, refers to loopback. */
export function isLoopbackName(name: string): boolean {
  return (
    name === 'localhost' || name.endsWith('.localhost') || name === '::1' || /^127(?:\.\d+){3}$/.test(name)
  );
}

/** A proxy that terminates TLS passes on only the `Host`, so the schemes may differ. */
function isOriginOf(origin: string, host: string): boolean {
  const url = parsed(origin);
  if (url === undefined || url.host === '') return false;
  return url.host === parsed(`${url.protocol}//${host}`)?.host;
}

/** The host in its shortest spelling, in lower case and without brackets; undefined when there is none. */
function hostNameOf(url: string): string | undefined {
  return parsed(url)?.hostname.replace(/^\[|\]$|\.$/g, '');
}

/** `URL.parse`, which Node has only since 20.18. */
function parsed(url: string): URL | undefined {
  return URL.canParse(url) ? new URL(url) : undefined;
}

function refused(message: string): ErrorReply {
  return { code: 'FOREIGN_PAGE', message };
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 100));
}
