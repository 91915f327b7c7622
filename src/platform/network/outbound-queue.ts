/**
 * The queue of outgoing frames for one peer. All frames queued in one event loop tick are sent in one write, except very large frames.
 *
 * Small frames are copied, with their length prefixes, into a shared buffer called the slab. Larger frames are passed to the socket without
 * copying. Very large frames are sent in fragments ("pieces", see `frame-format.ts`), one per `flush`, so that other frames can be
 * interleaved. Otherwise a value of several MiB would delay heartbeats and small requests.
 *
 * The slab is reused only after the socket has passed all its bytes to the kernel (`writableLength` is 0). With TLS, the socket does so
 * only after `write` returns, but nearly always by the next tick. The check is therefore repeated for the first frame of each tick. One
 * slab is enough while the peer keeps up. If the peer falls behind, a new slab is allocated whenever the current one fills.
 */

import type { Writable } from 'node:stream';
import { writeUint32 } from '../../core/bytes/bytes.ts';
import { networkLimits } from '../network-limits.ts';
import { limits } from '../../core/limits.ts';
import { lengthBytes, pieceFlag } from './frame-format.ts';

const noBytes: Uint8Array = new Uint8Array(0);

export interface OutboundQueueOptions {
  readonly socket: Writable;
  /** Maximum bytes buffered in this queue and the socket combined. */
  readonly queueBytesMax: number;
}

export class OutboundQueue {
  readonly #socket: Writable;
  readonly #queueBytesMax: number;
  /** Queued chunks that must be sent before the slab's pending range (`#start` to `#end`). */
  #chunks: Uint8Array[] = [];
  #slab = Buffer.allocUnsafeSlow(networkLimits.peerSlabBytes);
  /** Start of the slab's pending range: bytes that have not yet been passed to the socket or to `#chunks`. */
  #start = 0;
  #end = 0;
  #queuedBytes = 0;
  /**
   * Very large frames, which are sent in pieces. `#longSent` is how many bytes of the first frame have been sent. `#longBytes` is the total
   * of unsent bytes.
   */
  readonly #long: { readonly head: Uint8Array; readonly tail: Uint8Array }[] = [];
  #longSent = 0;
  #longBytes = 0;

  constructor(options: OutboundQueueOptions) {
    this.#socket = options.socket;
    this.#queueBytesMax = options.queueBytesMax;
  }

  /**
   * Queues a frame; `tail` is an optional second buffer with the rest of the frame. Returns false if the queue is full. The caller must
   * leave both buffers unchanged until they are written.
   */
  push(frame: Uint8Array, tail = noBytes): boolean {
    const length = frame.length + tail.length;
    const bytes = lengthBytes + length;
    const waitingBytes = this.#queuedBytes + this.#longBytes + this.#socket.writableLength;
    if (waitingBytes + bytes > this.#queueBytesMax) return false;
    if (length > limits.peerFragmentBytes) {
      this.#long.push({ head: frame, tail });
      this.#longBytes += bytes;
      return true;
    }
    if (this.#queuedBytes === 0) this.#reuseSlab();
    this.#queuedBytes += bytes;
    const isShort = length <= networkLimits.peerCopiedFrameBytesMax;
    if (this.#end + (isShort ? bytes : lengthBytes) > this.#slab.length) this.#nextSlab();
    writeUint32(this.#slab, this.#end, length);
    const end = this.#end + lengthBytes;
    if (isShort) {
      this.#slab.set(frame, end);
      if (tail.length > 0) this.#slab.set(tail, end + frame.length);
      this.#end = end + length;
    } else {
      this.#end = end;
      this.#closePart();
      this.#chunks.push(frame);
      if (tail.length > 0) this.#chunks.push(tail);
    }
    return true;
  }

  /** Whether pieces of very large frames remain, so that another `flush` is needed. */
  get hasMore(): boolean {
    return this.#long.length > 0;
  }

  /**
   * Writes all queued frames and one piece of a very large frame. Does nothing while the socket applies backpressure: frames then
   * accumulate in slabs until the `drain` event triggers another flush.
   */
  flush(): void {
    if (this.#socket.writableNeedDrain) return;
    if (this.#long.length > 0) this.#takePiece();
    this.#write();
  }

  /** Writes everything, ignoring backpressure. Used before the socket is closed. */
  flushAnyway(): void {
    while (this.#long.length > 0) this.#takePiece();
    this.#write();
  }

  #write(): void {
    if (this.#queuedBytes === 0) return;
    this.#queuedBytes = 0;
    const socket = this.#socket;
    if (this.#chunks.length === 0) {
      socket.write(this.#slab.subarray(this.#start, this.#end));
      this.#start = this.#end;
    } else {
      this.#closePart();
      const chunks = this.#chunks;
      this.#chunks = [];
      socket.cork();
      for (const chunk of chunks) socket.write(chunk);
      socket.uncork();
    }
    this.#reuseSlab();
  }

  /** Queues the next piece of the oldest very large frame, behind the frames that are already queued. */
  #takePiece(): void {
    const first = this.#long[0];
    if (first === undefined) return;
    const { head, tail } = first;
    const length = head.length + tail.length;
    const from = this.#longSent;
    const to = Math.min(length, from + limits.peerFragmentBytes);
    // The first piece begins with the length of the frame.
    const headBytes = from === 0 ? 2 * lengthBytes : lengthBytes;
    if (this.#queuedBytes === 0) this.#reuseSlab();
    if (this.#end + headBytes > this.#slab.length) this.#nextSlab();
    const pieceBytes = headBytes - lengthBytes + to - from;
    writeUint32(this.#slab, this.#end, (pieceFlag | pieceBytes) >>> 0);
    if (from === 0) writeUint32(this.#slab, this.#end + lengthBytes, length);
    this.#end += headBytes;
    this.#closePart();
    if (from < head.length) this.#chunks.push(head.subarray(from, to));
    if (to > head.length) {
      this.#chunks.push(tail.subarray(Math.max(0, from - head.length), to - head.length));
    }
    this.#queuedBytes += lengthBytes + pieceBytes;
    this.#longBytes -= pieceBytes;
    this.#longSent = to;
    if (to < length) return;
    this.#long.shift();
    this.#longSent = 0;
  }

  /** Rewinds the slab if the socket has passed all its bytes to the kernel. The queue must be empty. */
  #reuseSlab(): void {
    if (this.#socket.writableLength === 0) this.#start = this.#end = 0;
  }

  #closePart(): void {
    if (this.#end > this.#start) this.#chunks.push(this.#slab.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }

  #nextSlab(): void {
    this.#closePart();
    this.#slab = Buffer.allocUnsafeSlow(networkLimits.peerSlabBytes);
    this.#start = this.#end = 0;
  }
}
