/**
 * Mutual TLS between nodes: the proof of identity that precedes the handshake of `handshake.ts`.
 *
 * Both ends present a certificate. It must be signed by a CA in the receiver's `ca` file, and must be valid for the node id that the
 * sender claims in its handshake hello (`peer-certificate.ts`), so only the holder of n3's key can be n3. An inbound connection with
 * a bad certificate is refused only after its hello, so that the reason can be sent and appears in the logs of both nodes. The
 * dialling end sends its hello only after the other end has presented a valid certificate.
 *
 * The first byte of a TLS connection is its record type, which differs from the first byte of a plain peer and of any plain client. The TLS
 * handshake has the same time limit as the plain one.
 */

import type { Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import type { NodeId } from '../../core/config.ts';
import { networkLimits } from '../network-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { HandshakeRefusal } from '../network/handshake-codec.ts';
import { acceptPlainly, dialPlainly, type PeerAddress, type PeerChannel } from '../network/peer-channel.ts';
import { namesOf, namesWanted, speaksFor } from './peer-certificate.ts';
import { TlsAcceptor } from './tls-acceptor.ts';
import type { TlsCredentials } from './tls-credentials.ts';
import { describeCertificateError, isNotTls } from './tls-error.ts';

/** `optional` also allows plain connections, in both directions, while a cluster changes over to TLS. */
export type PeerTlsMode = 'required' | 'optional';

export interface PeerTlsOptions {
  readonly self: NodeId;
  readonly mode: PeerTlsMode;
  readonly credentials: TlsCredentials;
  /** The names that are valid in the certificate of a node. */
  readonly names: (id: NodeId) => readonly string[];
  readonly clock: Clock;
  /** `limits.handshakeTimeoutMs` by default. */
  readonly handshakeTimeoutMs?: number;
}

/** Receives the outcome of `accept`. */
export interface PeerTlsAcceptor {
  readonly onChannel: (channel: PeerChannel) => void;
  /** A connection failed before it became a channel. `address` is the other end's address. */
  readonly onFailed: (address: string, reason: string) => void;
}

/** Peers send this server name (SNI), which distinguishes them from TLS clients on the same port. */
const greetingName = 'peer.mini-dynamo.invalid';

/** Whether a TLS connection with these first bytes comes from a peer. */
export function isPeerHello(firstBytes: Uint8Array): boolean {
  return Buffer.from(firstBytes.buffer, firstBytes.byteOffset, firstBytes.length).includes(greetingName);
}

export class PeerTls {
  readonly mode: PeerTlsMode;
  readonly #options: PeerTlsOptions;
  readonly #handshakes: TlsAcceptor;
  /** If TLS is optional: peers whose last reply was not in TLS. */
  readonly #withoutTls = new Set<NodeId>();
  #acceptor: PeerTlsAcceptor | undefined;

  constructor(options: PeerTlsOptions) {
    this.#options = options;
    this.mode = options.mode;
    const { credentials, clock, handshakeTimeoutMs } = options;
    this.#handshakes = new TlsAcceptor({
      credentials,
      clock,
      handshakeTimeoutMs,
      // `judge` refuses bad certificates, because it can tell the other end the reason.
      asking: { requestCert: true, rejectUnauthorized: false },
      onSecure: (socket) => this.#onSecure(socket),
      onFailed: (address, reason) => this.#acceptor?.onFailed(address, reason),
    });
  }

  /** Accepts connections from now on. */
  start(acceptor: PeerTlsAcceptor): void {
    this.#acceptor = acceptor;
  }

  /** Closes connections that are not channels yet, and stops accepting. */
  stop(): void {
    this.#acceptor = undefined;
    this.#handshakes.stop();
  }

  get certificateExpiresMs(): number {
    return this.#options.credentials.current().expiresMs;
  }

  /** Dials with TLS. If TLS is optional and the last attempt found a peer without it, dials plainly. */
  dial(address: PeerAddress): PeerChannel {
    if (this.#withoutTls.delete(address.id)) return dialPlainly(address);
    const socket = connect({
      host: address.host,
      port: address.port,
      servername: greetingName,
      secureContext: this.#options.credentials.current().context,
      minVersion: 'TLSv1.3',
      rejectUnauthorized: true,
      // `judge` checks the name in the certificate, so that both ends learn of a refusal.
      checkServerIdentity: () => undefined,
    });
    if (this.mode === 'optional') {
      socket.once('error', (error) => void (isNotTls(error) && this.#withoutTls.add(address.id)));
    }
    socket.once('connect', () => {
      socket.setNoDelay(true).setKeepAlive(true, networkLimits.keepAliveProbeAfterMs);
    });
    return { socket, readyEvent: 'secureConnect', judge: (id) => this.#judge(socket, id) };
  }

  /** Accepts a plain connection from a peer. Unless TLS is optional, the peer is refused with the reason. */
  acceptPlain(socket: Socket): PeerChannel {
    const channel = acceptPlainly(socket);
    return this.mode === 'optional' ? channel : { ...channel, judge: (id) => this.#refusePlain(id) };
  }

  /** Takes over an unread connection that starts with `tlsFirstByte`. */
  accept(raw: Socket): void {
    if (this.#acceptor === undefined) raw.destroy();
    else this.#handshakes.accept(raw);
  }

  #onSecure(socket: TLSSocket): void {
    if (this.#acceptor === undefined) socket.destroy();
    else this.#acceptor.onChannel({ socket, readyEvent: undefined, judge: (id) => this.#judge(socket, id) });
  }

  /** Refuses a peer whose certificate is invalid or belongs to another node. */
  #judge(socket: TLSSocket, id: NodeId): HandshakeRefusal | undefined {
    const { self, names } = this.#options;
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined) {
      return { code: 'CERTIFICATE_REFUSED', message: `${id} presented no certificate to ${self}` };
    }
    if (!socket.authorized) {
      const reason = describeCertificateError(String(socket.authorizationError));
      return { code: 'CERTIFICATE_REFUSED', message: `${self} refuses the certificate of ${id}: ${reason}` };
    }
    const wanted = names(id);
    if (speaksFor(certificate, wanted)) return undefined;
    const message =
      `the certificate that ${id} presented to ${self} names ${namesOf(certificate)}: ` +
      `it must have ${namesWanted(wanted)}`;
    return { code: 'CERTIFICATE_REFUSED', message };
  }

  #refusePlain(id: NodeId): HandshakeRefusal {
    const { self } = this.#options;
    const message = `${self} requires TLS between peers, but ${id} connected without TLS: configure peerTls on ${id}`;
    return { code: 'TLS_REQUIRED', message };
  }
}
