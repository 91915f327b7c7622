/** The next step after a failed TLS handshake, with a node or with a Redis server. */

import { isUntrustedIssuer } from '../../client/fetch-errors.ts';
import type { Address } from '../address.ts';

/** For a server that answers a TLS handshake with something else, or not at all. */
export const plaintextAdvice = 'If the server does not use TLS, leave out https:// or rediss://';

/** What to do about a certificate that this process has rejected. Undefined for any other error, which a retry may cure. */
export function adviseOnCertificate(error: NodeJS.ErrnoException, { tls }: Address): string | undefined {
  if (isUntrustedIssuer(error)) {
    // An explicit CA replaces all others, so the variable would have no effect.
    return tls?.ca === undefined
      ? "Set NODE_EXTRA_CA_CERTS to the path of the server's CA certificate, such as the cluster's ca.crt"
      : `Add the certificate of the server's CA to ${tls.ca}, or check the address`;
  }
  if (error.code === 'ERR_TLS_CERT_ALTNAME_INVALID') return 'Use a host that the certificate lists';
  if (error.code === 'CERT_HAS_EXPIRED')
    return "Renew the server's certificate, or correct this machine's clock";
  return undefined;
}

/** The message of a connection's error, followed by the next step if the error is about TLS. */
export function describeConnectionError(error: NodeJS.ErrnoException, address: Address): string {
  if (/^(?:EPROTO|ERR_SSL_WRONG_VERSION_NUMBER|ERR_SSL_PACKET_LENGTH_TOO_LONG)$/.test(error.code ?? ''))
    return `${error.message.trim()}. ${plaintextAdvice}`;
  const advice = adviseOnCertificate(error, address);
  return advice === undefined ? error.message : `${error.message}. ${advice}`;
}
