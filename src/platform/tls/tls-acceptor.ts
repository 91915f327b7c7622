/**
 * Runs the server side of TLS handshakes, for both peers and clients.
 *
 * Each handshake has a timeout. If too many handshakes are pending, the oldest is closed, so that an attacker with many idle connections
 * can't lock others out. Each handshake uses the current certificate files.
 */

import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket, type TlsOptions } from 'node:tls';
import { limits } from '../../core/limits.ts';
import { networkLimits } from '../network-limits.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { describeSocketError } from '../network/socket-error.ts';
import type { Credentials, TlsCredentials } from './tls-credentials.ts';

/** The first byte of every TLS connection: the record type of a handshake. */
export const tlsFirstByte = 0x16;

export interface TlsAcceptorOptions {
  readonly credentials: TlsCredentials;
  /** Whether to request a client certificate, and whether to reject connections without a valid certificate. */
  readonly clientAuth: Pick<TlsOptions, 'requestCert' | 'rejectUnauthorized'>;
  readonly clock: Clock;
  /** `limits.handshakeTimeoutMs` by default. */
  readonly handshakeTimeoutMs?: number | undefined;
  /** Receives the connection once its handshake has succeeded, and the socket that `accept` was given. */
  readonly onSecure: (socket: TLSSocket, rawSocket: Socket) => void;
  /** Called when a handshake fails. `address` is the remote address. */
  readonly onFailed: (address: string, reason: string) => void;
}

export class TlsAcceptor {
  readonly #options: TlsAcceptorOptions;
  /** The TLS server and its credentials. It never listens on a port: accepted sockets are passed to it. */
  #cached: { readonly server: Server; readonly credentials: Credentials } | undefined;
  /** Connections with a pending handshake, keyed by `connectionKey`, oldest first. */
  readonly #pending = new Map<string, { readonly rawSocket: Socket; readonly cancelTimer: CancelTimer }>();

  constructor(options: TlsAcceptorOptions) {
    this.#options = options;
  }

  /** Closes connections with an unfinished handshake. */
  stop(): void {
    for (const { rawSocket } of this.#pending.values()) rawSocket.destroy();
  }

  /** Takes over a connection whose first byte, still unread, is `tlsFirstByte`. */
  accept(rawSocket: Socket): void {
    const { remoteAddress } = rawSocket;
    if (remoteAddress === undefined) {
      rawSocket.destroy();
      return;
    }
    const key = connectionKey(rawSocket);
    const timeoutMs = this.#options.handshakeTimeoutMs ?? limits.handshakeTimeoutMs;
    const fail = (reason: string): void => {
      if (!this.#removePending(key)) return;
      this.#options.onFailed(remoteAddress, reason);
      rawSocket.destroy();
    };
    const cancelTimer = this.#options.clock.startTimer(timeoutMs, () =>
      fail(`the TLS handshake did not complete within ${timeoutMs} ms`),
    );
    this.#pending.set(key, { rawSocket, cancelTimer });
    rawSocket.on('error', () => rawSocket.destroy());
    rawSocket.once('close', () => fail('the connection was closed during the TLS handshake'));
    this.#evictOldestIfFull();
    this.#currentServer().emit('connection', rawSocket);
  }

  #removePending(key: string): boolean {
    this.#pending.get(key)?.cancelTimer();
    return this.#pending.delete(key);
  }

  #evictOldestIfFull(): void {
    if (this.#pending.size <= networkLimits.peerHandshakesMax) return;
    const [oldest] = this.#pending;
    if (oldest === undefined) return;
    const [key, { rawSocket }] = oldest;
    this.#removePending(key);
    rawSocket.destroy();
  }

  #currentServer(): Server {
    const { clientAuth } = this.#options;
    const credentials = this.#options.credentials.current();
    if (this.#cached === undefined) {
      const server = createServer({ ...credentials.tls, ...clientAuth });
      server.on('secureConnection', (socket) => this.#onSecure(socket));
      server.on('tlsClientError', (error, socket) => this.#onFailed(error, socket));
      this.#cached = { server, credentials };
    } else if (this.#cached.credentials !== credentials) {
      this.#cached.server.setSecureContext(credentials.tls);
      this.#cached = { server: this.#cached.server, credentials };
    }
    return this.#cached.server;
  }

  #onSecure(socket: TLSSocket): void {
    const key = connectionKey(socket);
    const rawSocket = this.#pending.get(key)?.rawSocket;
    this.#removePending(key);
    if (rawSocket === undefined) socket.destroy();
    else this.#options.onSecure(socket, rawSocket);
  }

  #onFailed(error: Error, socket: TLSSocket): void {
    const { remoteAddress } = socket;
    socket.destroy();
    if (remoteAddress === undefined || !this.#removePending(connectionKey(socket))) return;
    this.#options.onFailed(remoteAddress, describeSocketError(error));
  }
}

/** Uniquely identifies an open connection. */
function connectionKey({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
