/**
 * TLS for client connections, on a port that is shared with peers and plaintext clients.
 *
 * The first byte identifies a connection as TLS, and the server name (SNI) in the ClientHello distinguishes peers from clients. Client
 * connections are decrypted here. Their protocol is then detected in the same way as on a plaintext connection.
 *
 * With a separate TLS port, every firewall and client would need one more address, and Redis Cluster clients would be given the wrong one.
 */

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { LogThrottle } from '../network/log-throttle.ts';
import type { PortProtocol } from '../network/shared-port.ts';
import { isPeerHello } from './peer-tls.ts';
import { isProxyHello } from './proxy-hello.ts';
import { TlsAcceptor, tlsFirstByte } from './tls-acceptor.ts';
import type { TlsCredentials } from './tls-credentials.ts';
import { describeCertificateError } from './tls-error.ts';

export interface ClientTlsOptions {
  readonly credentials: TlsCredentials;
  /** Whether clients must present a certificate signed by a CA in the `ca` file. */
  readonly requiresClientCertificate: boolean;
  readonly clock: Clock;
  readonly observer: Observer;
}

const plaintextMessage =
  "refused a client without TLS: connect with rediss:// or https:// and trust the cluster's CA, also for sentinels, " +
  'or use the proxy that adds TLS (docs/operations/one-url.md)';

export class ClientTls {
  readonly #options: ClientTlsOptions;
  readonly #logThrottle = new LogThrottle();
  readonly #plaintextThrottle = new LogThrottle();
  readonly #proxiedSockets = new WeakSet<Socket>();

  constructor(options: ClientTlsOptions) {
    this.#options = options;
  }

  /** When the server certificate's chain expires (wall-clock ms). Clients reject it after this time. */
  get certificateExpiresMs(): number {
    return this.#options.credentials.current().expiresMs;
  }

  /** Whether a decrypted connection comes from the proxy that `init` configures. Any client can claim that, so it grants nothing. */
  isProxied(socket: Socket): boolean {
    return this.#proxiedSockets.has(socket);
  }

  /**
   * Returns the shared-port handler for TLS clients. `onSecure` takes ownership of each decrypted connection. If a client lacks a required
   * valid certificate, `onRefused` receives the connection instead, so that it can send the client the reason.
   */
  createProtocol(
    onSecure: (socket: TLSSocket) => void,
    onRefused: (socket: TLSSocket, reason: string) => void,
  ): PortProtocol {
    const { credentials, requiresClientCertificate, clock } = this.#options;
    const acceptor = new TlsAcceptor({
      credentials,
      clock,
      // With `rejectUnauthorized`, Node would close the connection without reporting the reason to either end.
      clientAuth: { requestCert: requiresClientCertificate, rejectUnauthorized: false },
      onSecure: (socket, rawSocket) => {
        if (this.#proxiedSockets.has(rawSocket)) this.#proxiedSockets.add(socket);
        const reason = requiresClientCertificate ? certificateProblem(socket) : undefined;
        if (reason === undefined) return onSecure(socket);
        this.#onFailed(socket.remoteAddress ?? 'an unknown address', reason);
        onRefused(socket, reason);
      },
      onFailed: (address, reason) => this.#onFailed(address, reason),
    });
    return {
      matches: (firstByte, firstBytes) => firstByte === tlsFirstByte && !isPeerHello(firstBytes),
      accept: (socket, firstBytes) => {
        if (firstBytes !== undefined && isProxyHello(firstBytes)) this.#proxiedSockets.add(socket);
        acceptor.accept(socket);
      },
      acceptsPaused: true,
    };
  }

  /** Wraps a handler that refuses plaintext clients, so that they are logged. Many clients report only a closed connection. */
  logRefusals(refusal: PortProtocol): PortProtocol {
    const { clock, observer } = this.#options;
    const accept: PortProtocol['accept'] = (socket) => {
      const address = socket.remoteAddress ?? 'an unknown address';
      const nowMs = clock.monotonicNow();
      // The throttle never repeats a text, but an operator who tries again later should find a new line.
      if (this.#plaintextThrottle.shouldLog(address, `minute ${Math.floor(nowMs / 60_000)}`, nowMs))
        observer.log('warn', 'tls.required', plaintextMessage, { address });
      return refusal.accept(socket);
    };
    return { ...refusal, accept };
  }

  #onFailed(address: string, reason: string): void {
    const { clock, observer } = this.#options;
    observer.count('tls.failed');
    if (!this.#logThrottle.shouldLog(address, reason, clock.monotonicNow())) return;
    observer.log('warn', 'tls.failed', `TLS handshake with a client failed: ${reason}`, { address });
  }
}

/**
 * Returns the reason to refuse a client's certificate; undefined if it is valid. A resumed session uses the certificate that was presented
 * when the session was created.
 */
function certificateProblem(socket: TLSSocket): string | undefined {
  if (socket.getPeerX509Certificate() === undefined) return 'the client presented no certificate';
  if (socket.authorized) return undefined;
  return `the client certificate is refused, because ${describeCertificateError(String(socket.authorizationError))}`;
}
