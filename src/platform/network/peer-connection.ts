/** An established connection to a peer. It sends and receives frames until either end closes it. */

import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { errorMessageOf, isError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import { FrameReader } from './frame-reader.ts';
import { OutboundQueue } from './outbound-queue.ts';
import { describeSocketError } from './socket-error.ts';

export interface PeerConnectionOptions {
  /** A socket that has completed the handshake. The connection takes ownership of it. */
  readonly socket: Socket;
  readonly peer: PeerIdentity;
  /** The negotiated protocol version. */
  readonly version: number;
  readonly frameBytesMax: number;
  readonly queueBytesMax: number;
  /** The connection is closed after this long without incoming data; undefined for no limit. */
  readonly idleTimeoutMs?: number;
  /** How long the peer has left a probe unanswered; 0 if no probe is outstanding. See `TransportHandler.unansweredMs`. */
  readonly unansweredMs?: () => number;
  readonly clock: Clock;
  readonly observer: Observer;
  readonly onFrame: (from: PeerIdentity, frame: Uint8Array) => void;
  /** Called once. Afterwards no frame is sent or delivered, although the socket may still be closing. */
  readonly onLost: (connection: PeerConnection, reason: string) => void;
}

/** The connection is checked this many times per `idleTimeoutMs`, and is closed if this many consecutive checks find no new data. */
const idleChecksMax = 8;

export class PeerConnection {
  readonly peer: PeerIdentity;
  readonly version: number;
  readonly frameBytesMax: number;
  /** When the connection was opened (monotonic ms). */
  readonly openedMs: number;
  /** Resolves when the socket is closed. */
  readonly closed: Promise<void>;
  /** Whether the connection is in the transport's list of connections to flush. Set by the transport. */
  isInFlushList = false;
  /** When data was last received (monotonic ms); initially `openedMs`. */
  lastReceivedMs: number;
  readonly #options: PeerConnectionOptions;
  readonly #queue: OutboundQueue;
  readonly #reader: FrameReader;
  #isLost = false;
  #isFlushScheduled = false;
  #idleCheckCount = 0;
  #cancelCheck: CancelTimer = () => undefined;

  constructor(options: PeerConnectionOptions) {
    const { socket, peer, onFrame } = options;
    this.peer = peer;
    this.version = options.version;
    this.frameBytesMax = options.frameBytesMax;
    this.openedMs = options.clock.monotonicNow();
    this.lastReceivedMs = this.openedMs;
    this.#options = options;
    this.#queue = new OutboundQueue({ socket, queueBytesMax: options.queueBytesMax });
    this.#reader = new FrameReader({
      frameBytesMax: options.frameBytesMax,
      onFrame: (frame) => onFrame(peer, frame),
    });
    this.closed = new Promise((resolve) => {
      socket.once('close', () => {
        this.#markLost('the connection was closed');
        resolve();
      });
    });
    socket.on('data', (chunk: Uint8Array) => this.receive(chunk));
    // A large frame is written in chunks. Yield to other peers and requests between chunks.
    socket.on('drain', () => (this.#queue.hasFragments ? this.#scheduleFlush() : this.flush()));
    socket.on('end', () => {
      this.#markLost('the peer closed the connection');
      socket.end();
    });
    socket.on('error', (error) => this.#markLost(describeSocketError(error)));
    if (options.idleTimeoutMs !== undefined) this.#watchForSilence(options.idleTimeoutMs);
  }

  get isEncrypted(): boolean {
    return this.#options.socket instanceof TLSSocket;
  }

  /** Processes bytes from the socket. The transport also calls this with any bytes that arrived together with the end of the handshake. */
  receive(chunk: Uint8Array): void {
    if (this.#isLost) return;
    if (chunk.length > 0) this.lastReceivedMs = this.#options.clock.monotonicNow();
    let problem: string | undefined;
    try {
      problem = this.#reader.push(chunk);
    } catch (error) {
      // An exception in a handler is a bug, but an incoming frame must never crash the process.
      problem = `failed to handle a frame from the peer: ${errorMessageOf(error)}`;
      const stack = isError(error) ? error.stack : undefined;
      this.#options.observer.log('error', 'peer.handler-failed', `${this.peer.id}: ${problem}`, { stack });
    }
    if (problem !== undefined) this.destroy(problem);
  }

  /** Queues a frame for `flush`. Returns false if the queue is full, or if the connection is lost. */
  send(frame: Uint8Array, tail?: Uint8Array): boolean {
    return !this.#isLost && this.#queue.push(frame, tail);
  }

  flush(): void {
    if (this.#isLost) return;
    this.#queue.flush();
    if (this.#queue.hasFragments && !this.#options.socket.writableNeedDrain) this.#scheduleFlush();
  }

  /** Closes the connection immediately, discarding queued frames. */
  destroy(reason: string): void {
    this.#markLost(reason);
    this.#options.socket.destroy();
  }

  /** Sends the queued frames and closes the connection, within `networkLimits.peerStopFlushMs`. */
  async close(reason: string): Promise<void> {
    const { socket, clock } = this.#options;
    if (!this.#isLost) this.#queue.forceFlush();
    this.#markLost(reason);
    socket.end();
    const cancelTimer = clock.startTimer(networkLimits.peerStopFlushMs, () => socket.destroy());
    await this.closed;
    cancelTimer();
  }

  /**
   * Closes the connection if the peer stays silent. After an outage, reconnecting is faster than waiting for TCP retransmission, which
   * backs off for up to two minutes. Silence is measured in checks rather than elapsed time, so that a pause of this process counts as at
   * most one check.
   */
  #watchForSilence(idleTimeoutMs: number): void {
    const receivedMs = this.lastReceivedMs;
    this.#cancelCheck = this.#options.clock.startTimer(Math.ceil(idleTimeoutMs / idleChecksMax), () => {
      const isIdle = this.lastReceivedMs === receivedMs && this.#options.unansweredMs?.() !== 0;
      this.#idleCheckCount = isIdle ? this.#idleCheckCount + 1 : 0;
      if (this.#idleCheckCount < idleChecksMax) this.#watchForSilence(idleTimeoutMs);
      else this.destroy(`received nothing for ${idleTimeoutMs} ms, not even a heartbeat`);
    });
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#options.clock.setImmediate(() => {
      this.#isFlushScheduled = false;
      this.flush();
    });
  }

  #markLost(reason: string): void {
    if (this.#isLost) return;
    this.#isLost = true;
    this.#cancelCheck();
    this.#reader.stop();
    this.#options.onLost(this, reason);
  }
}
