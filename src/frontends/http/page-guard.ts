/**
 * Keeps pages of other origins away from the store: a browser would let them send requests to a node that it
 * can reach, also to one on the user's own machine.
 *
 * A browser names the sender in `Sec-Fetch-Site`, which proxies pass on. To plain `http` addresses other than
 * the machine itself it sends no such header; there `Origin` has to name the node's own `Host`. Against a name
 * that an attacker points at 127.0.0.1 (DNS rebinding) neither helps, since page and node then share an origin:
 * a node that only its own machine can reach refuses browsers that know it by a foreign name.
 *
 * Programs send none of these headers, so nothing changes for them.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { ErrorReply } from './error-reply.ts';

/** Why this request is refused; undefined for a program, a person and the node's own pages. */
export function foreignPageFault(
  headers: IncomingHttpHeaders,
  /** The configured names of a node that listens on the loopback only; undefined for any other node. */
  loopbackNames: readonly string[] | undefined,
): ErrorReply | undefined {
  const { host = '', origin, 'sec-fetch-site': site } = headers;
  if (site !== undefined) {
    // `none` is an address that the user typed, or a prefetch that any page can ask for: see `mayBeForged`.
    if (site === 'same-origin' || site === 'none') return undefined;
    return refused(
      'a page of another origin may not use this node, unless "allowedOrigins" in nodes.json names it',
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
 * Whether a browser can have sent this request. A page can hide all but two things: every browser sends
 * `Accept-Language`, and no page can add a `Sec-` header. The `fetch` of Node sends `Sec-Fetch-Mode` alone.
 */
export function mayBeBrowser(headers: IncomingHttpHeaders): boolean {
  if (headers.origin !== undefined || headers['sec-fetch-site'] !== undefined) return true;
  return headers['accept-language'] !== undefined && headers['sec-fetch-mode'] === undefined;
}

/**
 * Whether a foreign page can have caused this `GET` or `HEAD`. An image, a link or a prefetch does not name its page, so that holds
 * for every such request of a browser.
 */
export function mayBeForged(method: string | undefined, headers: IncomingHttpHeaders): boolean {
  if (method !== 'GET' && method !== 'HEAD') return false;
  const { 'user-agent': agent = '', 'sec-purpose': purpose } = headers;
  // The `fetch` of Deno sends `Accept-Language` as a browser does.
  if (agent.startsWith('Deno/')) return false;
  // Headless browsers may send no language. PowerShell calls itself Mozilla too, but names no engine.
  return mayBeBrowser(headers) || purpose !== undefined || /Gecko|AppleWebKit|Trident/.test(agent);
}

/** Whether a host, without brackets, is this machine as seen by itself. */
export function isLoopbackName(name: string): boolean {
  return (
    name === 'localhost' || name.endsWith('.localhost') || name === '::1' || /^127(?:\.\d+){3}$/.test(name)
  );
}

/** A proxy that ends TLS passes on the `Host` alone, so the schemes may differ. */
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
