/** Parses the addresses that are passed to `connect`. */

import type { RoutedNode } from './replica-routing.ts';

/**
 * Normalises an address, so that `localhost:9001` and `http://localhost:9001/` are the same node. Moves credentials from the URL to a
 * header, because `fetch` rejects URLs with credentials, and error messages must not show them.
 */
export function parseNode(
  address: string,
  {
    user,
    password = '',
    headers = {},
  }: {
    readonly user?: string;
    readonly password?: string;
    readonly headers?: Readonly<Record<string, string>>;
  },
): RoutedNode {
  const url = parseNodeUrl(address);
  checkHeaders(headers);
  const credentials =
    url.username === ''
      ? { user, password }
      : { user: percentDecode(url.username), password: percentDecode(url.password) };
  url.username = '';
  url.password = '';
  const baseUrl = url.href.replace(/\/+$/, '');
  const hasAuthorization = Object.keys(headers).some((name) => name.toLowerCase() === 'authorization');
  if (credentials.user === undefined || hasAuthorization) return { baseUrl, headers: {} };
  const bytes = new TextEncoder().encode(`${credentials.user}:${credentials.password}`);
  return { baseUrl, headers: { Authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` } };
}

/** Parses a node's address. Throws a `TypeError` if it is invalid. The message omits the address, which may contain a password. */
function parseNodeUrl(node: unknown): URL {
  // An untyped JavaScript caller may pass `undefined`, such as an unset environment variable.
  const address = typeof node === 'string' ? node.trim() : '';
  const url = /^[a-z][a-z\d+.-]*:\/\//i.test(address) ? address : `http://${address}`;
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  const isHttpUrl = parsed !== undefined && /^https?:$/.test(parsed.protocol) && !/[?#]/.test(parsed.href);
  // In `alice:12/ab@n1:9001` and `alice:/ab@n1`, a slash in the password makes the user name the host, and the rest a path.
  const hasSplitPassword = /^[^/]*\/\/[^/@]*:(?:\/.*@|\d+\/.*@[^/]*:\d+\/*$)/s.test(url);
  if (isHttpUrl && !hasSplitPassword && !/\/kv\/*$/.test(parsed.pathname)) return parsed;
  throw new TypeError(
    'invalid node address: expected a URL such as http://127.0.0.1:9001, without /kv or a query. In a password, percent-encode ?, # and /',
  );
}

/** Throws a `TypeError` for a header that cannot be sent. The error of `fetch` would repeat its value, which may be a token. */
function checkHeaders(headers: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(headers)) {
    try {
      new Headers().set(name, value);
    } catch {
      throw new TypeError(
        `invalid header ${JSON.stringify(name.replace(/[:\s].*/s, ''))}: it must be one line of Latin-1 text, without a byte-order mark`,
      );
    }
  }
}

/** Percent-decodes part of a URL. Text with an invalid escape is assumed not to be encoded. */
function percentDecode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
