/**
 * Parses and formats `host:port` addresses, for connections between nodes and for `--listen`.
 *
 * IPv6 addresses are written in brackets, as in a URL: `[::1]:9001`. Hosts are normalised, so that `127.1:9001` equals `127.0.0.1:9001` and
 * `[0::1]:9001` equals `[::1]:9001`. Otherwise two nodes could be given the same address, and only one of them would start. Host names are
 * not resolved, since their IP addresses may change.
 */

export interface Address {
  /** The host in canonical form: lower case, shortest spelling, and no brackets. */
  readonly host: string;
  readonly port: number;
  /** TLS settings; present if clients must use TLS for this address. */
  readonly tls?: AddressTls;
}

/** Settings for a client that connects over TLS. Certificates and keys are given as paths of PEM files. */
export interface AddressTls {
  /** The CA certificates to trust. Defaults to the system trust store. */
  readonly ca?: string | undefined;
  /** The client certificate and its private key, for nodes that require mutual TLS. */
  readonly clientCertificate?: { readonly cert: string; readonly key: string } | undefined;
  /** The host name to verify the node's certificate against, if it differs from `host`. */
  readonly name?: string | undefined;
}

export type ParsedAddress =
  | { readonly ok: true; readonly address: Address }
  /** `expected` describes the valid form, and follows "must be" in an error message. */
  | { readonly ok: false; readonly expected: string };

export const addressSyntax = 'host:port, e.g. 127.0.0.1:9001, [::1]:9001 or n1.example.org:9001';

/** Parses an address to connect to. Rejects wildcard hosts such as `0.0.0.0`, and ports outside 1 to 65535. */
export function parseAddress(text: string): ParsedAddress {
  const parsed = parseListenAddress(text);
  if (!parsed.ok) return parsed;
  const { host, port } = parsed.address;
  if (host === '' || host === '0.0.0.0' || host === '::') {
    return invalidAddress('an address that other nodes can connect to (--listen sets the address to bind)');
  }
  if (port === 0) return invalidAddress(`${addressSyntax}, with a port from 1 to 65535`);
  return parsed;
}

/** Parses an address to bind. `:9001` and `0.0.0.0:9001` mean all interfaces, and port 0 means any free port. */
export function parseListenAddress(text: string): ParsedAddress {
  const match = /^(\[[^\]]*\]|[^:[\]]*):([0-9]{1,5})$/.exec(text);
  if (match === null) return invalidAddress(addressSyntax);
  const [, hostText = '', portText = ''] = match;
  const port = Number(portText);
  if (port > 65_535) return invalidAddress(`${addressSyntax}, with a port up to 65535`);
  if (hostText === '') return { ok: true, address: { host: '', port } };
  // Reject characters that `URL` would treat as delimiters of a path, query or user name, silently dropping part of the host.
  if (/[/?#@\\\s%]/.test(hostText)) return invalidAddress(addressSyntax);
  const host = canonicalHost(hostText);
  if (host === undefined) return invalidAddress(addressSyntax);
  return { ok: true, address: { host, port } };
}

/** Formats an address as `host:port`, with brackets around an IPv6 host. */
export function formatAddress(address: Address): string {
  return `${bracketIpv6(address.host)}:${address.port}`;
}

/** The URL of an address, such as `http://127.0.0.1:9001`. */
export function formatUrl(address: Address): string {
  return `${address.tls === undefined ? 'http' : 'https'}://${formatAddress(address)}`;
}

/** The address that a node binds, with the TLS settings that a client on the same machine needs. */
export function toBoundAddress(listenAddress: Address, { host, tls }: Address): Address {
  return tls === undefined ? listenAddress : { ...listenAddress, tls: { ...tls, name: host } };
}

/** The address at which a local client can reach a node that binds `listenAddress`. A wildcard host becomes the loopback address. */
export function toLocalAddress(listenAddress: Address): Address {
  if (listenAddress.host === '' || listenAddress.host === '0.0.0.0')
    return { ...listenAddress, host: '127.0.0.1' };
  if (listenAddress.host === '::') return { ...listenAddress, host: '::1' };
  return listenAddress;
}

function bracketIpv6(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/** Normalises a host with the WHATWG URL parser, which understands every spelling of an IP address. Undefined if the host is invalid. */
function canonicalHost(hostText: string): string | undefined {
  const url = `http://${hostText}/`;
  const hostname = URL.canParse(url) ? new URL(url).hostname : '';
  return hostname === '' ? undefined : hostname.replace(/^\[|\]$/g, '');
}

function invalidAddress(expected: string): ParsedAddress {
  return { ok: false, expected };
}
