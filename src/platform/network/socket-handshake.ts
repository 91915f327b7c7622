/**
 * Runs one handshake over a socket, within a time limit.
 *
 * The handshake owns the socket until the outcome is known. The caller then gets an open connection, with any bytes that came
 * after the handshake. Other connections are closed here, after the refusal has had time to arrive.
 */

import type { Socket } from 'node:net';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { Handshake, type HandshakeOutcome } from './handshake.ts';
import type { HandshakeContext } from './handshake-rules.ts';
import type { PeerChannel } from './peer-channel.ts';
import { describeSocketError } from './socket-error.ts';

export type HandshakeEnd =
  | HandshakeOutcome
  /** The connection failed or broke, or the other end took too long. */
  | { readonly kind: 'broken'; readonly reason: string };

export interface SocketHandshakeOptions {
  readonly channel: PeerChannel;
  readonly context: Omit<HandshakeContext, 'judgeChannel'>;
  readonly clock: Clock;
  /** Time for connecting and the whole handshake. */
  readonly timeoutMs: number;
  /** Called once, unless the handshake is aborted. For `open` the caller owns the socket from now on. */
  readonly onEnd: (end: HandshakeEnd) => void;
  /** Called once, last: the socket has been handed over or closed. */
  readonly onReleased: () => void;
}

/** One running handshake. It starts at once. */
export class SocketHandshake {
  readonly #options: SocketHandshakeOptions;
  readonly #socket: Socket;
  readonly #handshake: Handshake;
  readonly #cancelTimer: CancelTimer;
  #hasEnded = false;

  constructor(options: SocketHandshakeOptions) {
    this.#options = options;
    const { socket, readyEvent, judge } = options.channel;
    this.#socket = socket;
    const context = { ...options.context, judgeChannel: judge };
    this.#handshake = new Handshake(context, (bytes) => void socket.write(bytes));
    this.#cancelTimer = options.clock.startTimer(options.timeoutMs, this.#onTimeout);
    socket.on('data', this.#onData).on('end', this.#onPeerEnd);
    socket.on('error', this.#onError).on('close', this.#onClose);
    if (readyEvent === undefined) this.#handshake.start();
    else socket.once(readyEvent, () => this.#handshake.start());
  }

  /** Closes the connection without a message to the other end or to `onEnd`. */
  abort(): void {
    this.#hasEnded = true;
    this.#socket.destroy();
  }

  readonly #onData = (chunk: Uint8Array): void => {
    // After a refusal, the remaining bytes are read and discarded. Unread bytes would turn the close into a reset, which may
    // overtake the refusal.
    if (this.#hasEnded) return;
    this.#proceed(this.#handshake.push(chunk));
  };

  #proceed(outcome: ReturnType<Handshake['push']>): void {
    if (outcome === undefined) return;
    if (outcome.kind === 'remembering') {
      // The other end must now wait for a reply. Any bytes that it sends meanwhile stay in the kernel's buffer.
      this.#socket.pause();
      void outcome.done.then(() => {
        if (this.#hasEnded) return;
        this.#socket.resume();
        this.#proceed(this.#handshake.remembered());
      });
      return;
    }
    if (outcome.kind === 'open') this.#release();
    else this.#socket.end();
    this.#end(outcome);
    if (outcome.kind === 'open') this.#options.onReleased();
  }

  readonly #onPeerEnd = (): void => {
    this.#socket.end();
    this.#end({ kind: 'broken', reason: 'the other end closed the connection during the handshake' });
  };

  readonly #onError = (error: Error): void => {
    this.#end({ kind: 'broken', reason: describeSocketError(error) });
  };

  readonly #onTimeout = (): void => {
    this.#socket.destroy();
    this.#end({
      kind: 'broken',
      reason: `the handshake was not complete within ${this.#options.timeoutMs} ms`,
    });
  };

  readonly #onClose = (): void => {
    this.#end({ kind: 'broken', reason: 'the connection was closed during the handshake' });
    this.#release();
    this.#options.onReleased();
  };

  #end(end: HandshakeEnd): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#options.onEnd(end);
  }

  #release(): void {
    this.#cancelTimer();
    const socket = this.#socket;
    socket.off('data', this.#onData).off('end', this.#onPeerEnd);
    socket.off('error', this.#onError).off('close', this.#onClose);
  }
}
