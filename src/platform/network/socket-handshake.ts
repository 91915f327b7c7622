/**
 * Runs one handshake over a socket, with a timeout.
 *
 * The handshake owns the socket until the outcome is known. On success, the caller receives the open socket and any bytes that arrived
 * after the handshake. On a refusal, the socket is closed gracefully, so that the refusal reaches the peer.
 */

import type { Socket } from 'node:net';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { Handshake, type HandshakeOutcome } from '../../protocol/handshake/handshake.ts';
import type { HandshakeContext } from '../../protocol/handshake/handshake-rules.ts';
import type { PeerChannel } from './peer-channel.ts';
import { describeSocketError } from './socket-error.ts';

export type HandshakeResult =
  | HandshakeOutcome
  /** The connection could not be established, was lost, or timed out. */
  | { readonly kind: 'failed'; readonly reason: string };

export interface SocketHandshakeOptions {
  readonly channel: PeerChannel;
  readonly context: Omit<HandshakeContext, 'checkChannel'>;
  readonly clock: Clock;
  /** Timeout for connecting and completing the handshake. */
  readonly timeoutMs: number;
  /** Called once with the outcome, unless the handshake is aborted. If the outcome is `open`, the caller takes ownership of the socket. */
  readonly onEnd: (result: HandshakeResult) => void;
  /** Called once, after the socket has been handed over or closed. No callback follows it. */
  readonly onReleased: () => void;
}

/** A handshake in progress. The constructor starts it. */
export class SocketHandshake {
  readonly #options: SocketHandshakeOptions;
  readonly #socket: Socket;
  readonly #handshake: Handshake;
  readonly #cancelTimer: CancelTimer;
  #isFinished = false;

  constructor(options: SocketHandshakeOptions) {
    this.#options = options;
    const { socket, readyEvent, authorize } = options.channel;
    this.#socket = socket;
    const context = { ...options.context, checkChannel: authorize };
    this.#handshake = new Handshake(context, (bytes) => void socket.write(bytes));
    this.#cancelTimer = options.clock.startTimer(options.timeoutMs, this.#onTimeout);
    socket.on('data', this.#onData).on('end', this.#onPeerEnd);
    socket.on('error', this.#onError).on('close', this.#onClose);
    if (readyEvent === undefined) this.#handshake.start();
    else socket.once(readyEvent, () => this.#handshake.start());
  }

  /** Closes the connection without notifying the other end or calling `onEnd`. */
  abort(): void {
    this.#isFinished = true;
    this.#socket.destroy();
  }

  readonly #onData = (chunk: Uint8Array): void => {
    // After a refusal, keep reading and discard the bytes. Closing a socket with unread bytes sends a TCP reset, which could stop the peer
    // from reading the refusal.
    if (this.#isFinished) return;
    this.#handleOutcome(this.#handshake.push(chunk));
  };

  #handleOutcome(outcome: ReturnType<Handshake['push']>): void {
    if (outcome === undefined) return;
    if (outcome.kind === 'persisting') {
      // Stop reading while the peer's incarnation is persisted. The peer should be waiting for a reply, and anything that it sends stays in
      // the kernel's buffer.
      this.#socket.pause();
      void outcome.done.then(() => {
        if (this.#isFinished) return;
        this.#socket.resume();
        this.#handleOutcome(this.#handshake.resume());
      });
      return;
    }
    if (outcome.kind === 'open') this.#release();
    else this.#socket.end();
    this.#finish(outcome);
    if (outcome.kind === 'open') this.#options.onReleased();
  }

  readonly #onPeerEnd = (): void => {
    this.#socket.end();
    this.#finish({ kind: 'failed', reason: 'the other end closed the connection during the handshake' });
  };

  readonly #onError = (error: Error): void => {
    this.#finish({ kind: 'failed', reason: describeSocketError(error) });
  };

  readonly #onTimeout = (): void => {
    this.#socket.destroy();
    this.#finish({
      kind: 'failed',
      reason: `the handshake did not complete within ${this.#options.timeoutMs} ms`,
    });
  };

  readonly #onClose = (): void => {
    this.#finish({ kind: 'failed', reason: 'the connection was closed during the handshake' });
    this.#release();
    this.#options.onReleased();
  };

  #finish(result: HandshakeResult): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#options.onEnd(result);
  }

  #release(): void {
    this.#cancelTimer();
    const socket = this.#socket;
    socket.off('data', this.#onData).off('end', this.#onPeerEnd);
    socket.off('error', this.#onError).off('close', this.#onClose);
  }
}
