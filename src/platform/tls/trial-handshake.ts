/**
 * Tests a certificate by a TLS handshake with itself, in memory. So OpenSSL applies all the rules by which peers and clients will judge it,
 * such as the name constraints of its CAs.
 */

import { once } from 'node:events';
import { duplexPair } from 'node:stream';
import { connect, createServer, type TLSSocket } from 'node:tls';

import { errorMessageOf } from '../../core/errors.ts';
import { describeCertificateError, describeTlsError } from './tls-error.ts';

/** Resolves to the reason why the certificate is refused, as a server's or as a client's; undefined if both ends accept it. Takes PEM. */
export async function tryHandshake(
  pems: Readonly<Record<'ca' | 'cert' | 'key', string>>,
): Promise<string | undefined> {
  const server = createServer({ ...pems, requestCert: true, rejectUnauthorized: false });
  const [clientEnd, serverEnd] = duplexPair();
  const accepted = new Promise<TLSSocket>((resolve, reject) => {
    server.once('secureConnection', resolve).once('tlsClientError', reject);
  });
  server.emit('connection', serverEnd);
  const client = connect({
    ...pems,
    socket: clientEnd,
    rejectUnauthorized: true,
    checkServerIdentity: () => undefined,
  });
  try {
    const [socket] = await Promise.all([accepted, once(client, 'secureConnect')]);
    return socket.authorized ? undefined : describeCertificateError(String(socket.authorizationError));
  } catch (error) {
    return (error instanceof Error ? describeTlsError(error) : undefined) ?? errorMessageOf(error);
  } finally {
    client.destroy();
    serverEnd.destroy();
  }
}
