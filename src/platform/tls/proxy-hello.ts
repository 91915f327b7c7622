/**
 * Recognises the proxy from `init` by an ALPN name in its ClientHello, which a resumed handshake has too.
 *
 * The name is never negotiated, because Node.js would then refuse every client that offers only other names, such as `h2`. A server name
 * (SNI) would not do: HAProxy checks the certificate against it, instead of `verifyhost`.
 */

export const proxyProtocolName = 'mini-dynamo-proxy';

const { length } = proxyProtocolName;
/** The whole extension: its type, three lengths, and the name. The name alone could also be part of a host name. */
const extension = Buffer.from([
  0,
  16,
  0,
  length + 3,
  0,
  length + 1,
  length,
  ...Buffer.from(proxyProtocolName),
]);

export function isProxyHello(firstBytes: Buffer): boolean {
  return firstBytes.includes(extension);
}
