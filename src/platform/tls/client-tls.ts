/**
 * TLS for clients, on the port that they share with peers and with clients without TLS.
 *
 * The first byte identifies TLS, and the server name (SNI) in the ClientHello identifies peers. Client connections are decrypted here.
 * Their protocol is then detected as on a plain connection.
 */

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { LogThrottle } from '../network/log-throttle.ts';
import type { PortProtocol } from '../network/port-sharing.ts';
import { isPeerHello } from './peer-tls.ts';
import { TlsAcceptor, tlsFirstByte } from './tls-acceptor.ts';
import type { TlsCredentials } from './tls-credentials.ts';
import { describeCertificateError } from './tls-error.ts';

export interface ClientTlsOptions {
  readonly credentials: TlsCredentials;
  /** Whether clients must show a certificate that an authority of the `ca` file has signed. */
  readonly asksForCertificates: boolean;
  readonly clock: Clock;
  readonly observer: Observer;
}

export class ClientTls {
  readonly #options: ClientTlsOptions;
  readonly #logThrottle = new LogThrottle();

  constructor(options: ClientTlsOptions) {
    this.#options = options;
  }

  /** Wall time at which clients begin to refuse the certificate. */
  get certificateExpiresMs(): number {
    return this.#options.credentials.current().expiresMs;
  }

  /**
   * The protocol of clients that speak TLS on a port. `onSecure` takes over their decrypted connections, and
   * `onRefused` the connections of clients without the required certificate, to tell them the reason.
   */
  protocolFor(
    onSecure: (socket: TLSSocket) => void,
    onRefused: (socket: TLSSocket, reason: string) => void,
  ): PortProtocol {
    const { credentials, asksForCertificates, clock } = this.#options;
    const handshakes = new TlsAcceptor({
      credentials,
      clock,
      // Node itself would close a refused connection without telling either end.
      asking: { requestCert: asksForCertificates, rejectUnauthorized: false },
      onSecure: (socket) => {
        const reason = asksForCertificates ? certificateProblem(socket) : undefined;
        if (reason === undefined) return onSecure(socket);
        this.#onFailed(socket.remoteAddress ?? 'a closed connection', reason);
        onRefused(socket, reason);
      },
      onFailed: (address, reason) => this.#onFailed(address, reason),
    });
    return {
      claims: (firstByte, firstBytes) => firstByte === tlsFirstByte && !isPeerHello(firstBytes),
      accept: (socket: Socket) => handshakes.accept(socket),
      acceptsPaused: true,
    };
  }

  #onFailed(address: string, reason: string): void {
    const { clock, observer } = this.#options;
    observer.count('tls.failed');
    if (!this.#logThrottle.isNews(address, reason, clock.monotonicNow())) return;
    observer.log('warn', 'tls.failed', `TLS handshake with a client failed: ${reason}`, { address });
  }
}

/** The reason to refuse a client. For a resumed session, the certificate was presented when the session was created. */
function certificateProblem(socket: TLSSocket): string | undefined {
  if (socket.getPeerX509Certificate() === undefined) return 'the client presented no certificate';
  if (socket.authorized) return undefined;
  return `the client certificate is refused, because ${describeCertificateError(String(socket.authorizationError))}`;
}
