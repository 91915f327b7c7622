/**
 * Maintains one connection to one peer, and redials with backoff after a failed attempt or a lost connection.
 *
 * An attempt starts only after the previous socket has closed, so at most one socket is open at a time. A peer that accepts connections but
 * never responds therefore cannot exhaust this node's sockets.
 */

import type { Socket } from 'node:net';
import { networkLimits } from '../network-limits.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import { SocketHandshake, type HandshakeResult } from './socket-handshake.ts';
import type { HandshakeContext } from '../../protocol/handshake/handshake-rules.ts';
import type { PeerChannel } from './peer-channel.ts';
import type { PeerConnection } from './peer-connection.ts';

export interface PeerDialerOptions {
  /** Starts a connection attempt. */
  readonly connect: () => PeerChannel;
  readonly clock: Clock;
  readonly random: Random;
  readonly handshakeTimeoutMs: number;
  readonly context: Omit<HandshakeContext, 'checkChannel'>;
  /** Called at the end of each handshake. Returns the new connection, or undefined if none was opened. */
  readonly onEnd: (result: HandshakeResult, socket: Socket) => PeerConnection | undefined;
}

export class PeerDialer {
  readonly #options: PeerDialerOptions;
  #cancelTimer: CancelTimer = () => {};
  #handshake: SocketHandshake | undefined;
  #connection: PeerConnection | undefined;
  #failureCount = 0;
  #isStopped = false;

  constructor(options: PeerDialerOptions) {
    this.#options = options;
  }

  /** Dials now, and redials whenever the connection fails, until `stop` is called. */
  dial(): void {
    const { connect, context, clock, handshakeTimeoutMs } = this.#options;
    const channel = connect();
    this.#connection = undefined;
    this.#handshake = new SocketHandshake({
      channel,
      context,
      clock,
      timeoutMs: handshakeTimeoutMs,
      onEnd: (result) => {
        this.#connection = this.#options.onEnd(result, channel.socket);
      },
      onReleased: () => {
        this.#handshake = undefined;
        void this.#redialAfter(this.#connection);
      },
    });
  }

  /** Stops dialling and aborts a running handshake. An open connection stays open. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#handshake?.abort();
  }

  async #redialAfter(connection: PeerConnection | undefined): Promise<void> {
    const { clock, random } = this.#options;
    if (connection !== undefined) {
      await connection.closed;
      const wasStable = clock.monotonicNow() - connection.openedMs >= networkLimits.connectionStableAfterMs;
      if (wasStable) this.#failureCount = 0;
    }
    if (this.#isStopped) return;
    this.#cancelTimer = clock.startTimer(reconnectDelayMs(this.#failureCount, random), () => this.dial());
    this.#failureCount += 1;
  }
}

/**
 * The delay before the next connection attempt. `failureCount` counts consecutive failures; it is 0 after a stable connection.
 *
 * The delay grows exponentially with "equal jitter" (half fixed, half random), so that the nodes of a restarting cluster don't all dial at
 * the same time.
 */
export function reconnectDelayMs(failureCount: number, random: Random): number {
  const ceilingMs = Math.min(
    networkLimits.reconnectDelayMsMin * 2 ** Math.min(failureCount, 30),
    networkLimits.reconnectDelayMsMax,
  );
  return ceilingMs / 2 + random.below(Math.ceil(ceilingMs / 2) + 1);
}
