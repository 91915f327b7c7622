/**
 * The queue of outgoing frames for one peer. All frames queued in one event loop tick are sent in one write, except very large frames.
 *
 * Small frames are copied, with their length prefixes, into a shared buffer called the slab. Larger frames are passed to the socket without
 * copying. Very large frames are sent in fragments (see `frame-format.ts`), one per `flush`, so that other frames can be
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
import { lengthBytes, fragmentFlag } from './frame-format.ts';

const emptyBytes: Uint8Array = new Uint8Array(0);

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
   * Very large frames, which are sent in fragments. `#largeSentBytes` is how many bytes of the first frame have been sent. `#largeUnsentBytes` is the total
   * of unsent bytes.
   */
  readonly #largeFrames: { readonly head: Uint8Array; readonly tail: Uint8Array }[] = [];
  #largeSentBytes = 0;
  #largeUnsentBytes = 0;

  constructor(options: OutboundQueueOptions) {
    this.#socket = options.socket;
    this.#queueBytesMax = options.queueBytesMax;
  }

  /**
   * Queues a frame; `tail` is an optional second buffer with the rest of the frame. Returns false if the queue is full. The caller must
   * leave both buffers unchanged until they are written.
   */
  push(frame: Uint8Array, tail = emptyBytes): boolean {
    const length = frame.length + tail.length;
    const bytes = lengthBytes + length;
    const pendingBytes = this.#queuedBytes + this.#largeUnsentBytes + this.#socket.writableLength;
    if (pendingBytes + bytes > this.#queueBytesMax) return false;
    if (length > limits.peerFragmentBytes) {
      this.#largeFrames.push({ head: frame, tail });
      this.#largeUnsentBytes += bytes;
      return true;
    }
    if (this.#queuedBytes === 0) this.#reuseSlab();
    this.#queuedBytes += bytes;
    const isSmall = length <= networkLimits.peerCopiedFrameBytesMax;
    if (this.#end + (isSmall ? bytes : lengthBytes) > this.#slab.length) this.#nextSlab();
    writeUint32(this.#slab, this.#end, length);
    const end = this.#end + lengthBytes;
    if (isSmall) {
      this.#slab.set(frame, end);
      if (tail.length > 0) this.#slab.set(tail, end + frame.length);
      this.#end = end + length;
    } else {
      this.#end = end;
      this.#sealSlabRange();
      this.#chunks.push(frame);
      if (tail.length > 0) this.#chunks.push(tail);
    }
    return true;
  }

  /** Whether fragments of very large frames remain, so that another `flush` is needed. */
  get hasFragments(): boolean {
    return this.#largeFrames.length > 0;
  }

  /**
   * Writes all queued frames and one fragment of a very large frame. Does nothing while the socket applies backpressure: frames then
   * accumulate in slabs until the `drain` event triggers another flush.
   */
  flush(): void {
    if (this.#socket.writableNeedDrain) return;
    if (this.#largeFrames.length > 0) this.#queueFragment();
    this.#write();
  }

  /** Writes everything, ignoring backpressure. Used before the socket is closed. */
  forceFlush(): void {
    while (this.#largeFrames.length > 0) this.#queueFragment();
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
      this.#sealSlabRange();
      const chunks = this.#chunks;
      this.#chunks = [];
      socket.cork();
      for (const chunk of chunks) socket.write(chunk);
      socket.uncork();
    }
    this.#reuseSlab();
  }

  /** Queues the next fragment of the oldest very large frame, behind the frames that are already queued. */
  #queueFragment(): void {
    const first = this.#largeFrames[0];
    if (first === undefined) return;
    const { head, tail } = first;
    const length = head.length + tail.length;
    const from = this.#largeSentBytes;
    const to = Math.min(length, from + limits.peerFragmentBytes);
    // The first fragment begins with the length of the frame.
    const headerBytes = from === 0 ? 2 * lengthBytes : lengthBytes;
    if (this.#queuedBytes === 0) this.#reuseSlab();
    if (this.#end + headerBytes > this.#slab.length) this.#nextSlab();
    const fragmentBytes = headerBytes - lengthBytes + to - from;
    writeUint32(this.#slab, this.#end, (fragmentFlag | fragmentBytes) >>> 0);
    if (from === 0) writeUint32(this.#slab, this.#end + lengthBytes, length);
    this.#end += headerBytes;
    this.#sealSlabRange();
    if (from < head.length) this.#chunks.push(head.subarray(from, to));
    if (to > head.length) {
      this.#chunks.push(tail.subarray(Math.max(0, from - head.length), to - head.length));
    }
    this.#queuedBytes += lengthBytes + fragmentBytes;
    this.#largeUnsentBytes -= fragmentBytes;
    this.#largeSentBytes = to;
    if (to < length) return;
    this.#largeFrames.shift();
    this.#largeSentBytes = 0;
  }

  /** Rewinds the slab if the socket has passed all its bytes to the kernel. The queue must be empty. */
  #reuseSlab(): void {
    if (this.#socket.writableLength === 0) this.#start = this.#end = 0;
  }

  #sealSlabRange(): void {
    if (this.#end > this.#start) this.#chunks.push(this.#slab.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }

  #nextSlab(): void {
    this.#sealSlabRange();
    this.#slab = Buffer.allocUnsafeSlow(networkLimits.peerSlabBytes);
    this.#start = this.#end = 0;
  }
}
