/**
 * Addresses as `host:port`, for connections between nodes and for `--listen`.
 *
 * IPv6 addresses are written in brackets, as in a URL: `[::1]:9001`. Different spellings of one address
 * (`[0::1]:9001`, `127.1:9001`) count as the same, because only one of two nodes with that address could
 * start. Names are not resolved, since their address may change.
 */

export interface Address {
  /** Without brackets, in its shortest spelling, in lower case. */
  readonly host: string;
  readonly port: number;
  /** Set where clients have to speak TLS. */
  readonly tls?: AddressTls;
}

/** Paths of PEM files for clients that connect to an address by TLS. */
export interface AddressTls {
  /** The CA certificates to trust; the system's by default. */
  readonly ca?: string | undefined;
  /** The certificate that this client presents to a node that asks for one, and its key. */
  readonly shown?: { readonly cert: string; readonly key: string } | undefined;
  /** The host name to verify the node's certificate against, if it differs from `host`. */
  readonly name?: string | undefined;
}

export type ParsedAddress =
  | { readonly ok: true; readonly address: Address }
  /** The allowed form, to follow "must be". */
  | { readonly ok: false; readonly allowed: string };

export const addressForm = 'host:port, e.g. 127.0.0.1:9001, [::1]:9001 or n1.example.org:9001';

/** Parses an address to connect to: a host, but not "all interfaces", and a port from 1 to 65535. */
export function parseAddress(text: string): ParsedAddress {
  const parsed = parseListenAddress(text);
  if (!parsed.ok) return parsed;
  const { host, port } = parsed.address;
  if (host === '' || host === '0.0.0.0' || host === '::') {
    return refused('an address that other nodes can connect to (--listen sets the address to bind)');
  }
  if (port === 0) return refused(`${addressForm}, with a port from 1 to 65535`);
  return parsed;
}

/** Parses an address to bind: `:9001` and `0.0.0.0:9001` mean all interfaces, port 0 any free port. */
export function parseListenAddress(text: string): ParsedAddress {
  const match = /^(\[[^\]]*\]|[^:[\]]*):([0-9]{1,5})$/.exec(text);
  if (match === null) return refused(addressForm);
  const [, hostText = '', portText = ''] = match;
  const port = Number(portText);
  if (port > 65_535) return refused(`${addressForm}, with a port up to 65535`);
  if (hostText === '') return { ok: true, address: { host: '', port } };
  // `URL` takes these as the start of a path, a query or a login, and would drop them from the host.
  if (/[/?#@\\\s%]/.test(hostText)) return refused(addressForm);
  const host = canonicalHost(hostText);
  if (host === undefined) return refused(addressForm);
  return { ok: true, address: { host, port } };
}

/** `host:port`, with brackets around an IPv6 address. */
export function formatAddress(address: Address): string {
  return `${bracketed(address.host)}:${address.port}`;
}

/** The URL of an address, such as `http://127.0.0.1:9001`. */
export function urlOf(address: Address): string {
  return `${address.tls === undefined ? 'http' : 'https'}://${formatAddress(address)}`;
}

/** The address that a node binds, with the TLS settings that a client on the same machine needs. */
export function boundAddressOf(listen: Address, { host, tls }: Address): Address {
  return tls === undefined ? listen : { ...listen, tls: { ...tls, name: host } };
}

/** The address under which this machine reaches a node that binds `listen`. */
export function localAddressOf(listen: Address): Address {
  if (listen.host === '' || listen.host === '0.0.0.0') return { ...listen, host: '127.0.0.1' };
  if (listen.host === '::') return { ...listen, host: '::1' };
  return listen;
}

function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/**
 * The shortest spelling, by the WHATWG URL parser, which knows all of them; undefined for an invalid host.
 */
function canonicalHost(hostText: string): string | undefined {
  const url = `http://${hostText}/`;
  const hostname = URL.canParse(url) ? new URL(url).hostname : '';
  return hostname === '' ? undefined : hostname.replace(/^\[|\]$/g, '');
}

function refused(allowed: string): ParsedAddress {
  return { ok: false, allowed };
}
