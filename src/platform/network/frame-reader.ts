/**
 * Cuts the byte stream of a peer into frames (`frame-format.ts`), however the bytes arrive.
 *
 * A frame that arrives whole is delivered as a view into the received chunk. That chunk never changes again, since the runtime allocates a
 * new one for each read. A kept frame keeps its chunk (at most 64 KiB) in memory, so long-lived bytes are copied, for example into the
 * log's batch buffer.
 *
 * Each length is checked before memory is allocated, and the buffer of a large frame grows as its bytes arrive. So a peer that announces 60
 * MiB without sending them takes no memory.
 */

import { giveBack } from '../../core/byte-pool.ts';
import { readUint32 } from '../../core/bytes.ts';
import { limits } from '../../core/limits.ts';
import { lengthBytes, pieceFlag } from './frame-format.ts';

/** First buffer of a frame that arrives in several chunks. */
const firstBufferBytes = 64 * 1024;
/**
 * The buffer of a large frame grows to this many times the bytes that have arrived. A factor of 2 would copy and allocate much more:
 * with it, a value of 4 MiB delays all other frames for about 12 ms.
 */
const growthFactor = 8;
/** Maximum length of a piece. The first piece of a frame also holds the frame's length. */
const pieceBytesMax = limits.peerPieceBytes + lengthBytes;
const noBytes = new Uint8Array(0);

export interface FrameReaderOptions {
  /** Maximum length of a frame, without its length prefix. */
  readonly frameBytesMax: number;
  /** Receives each frame, and may keep it. May call `stop`. */
  readonly onFrame: (frame: Uint8Array) => void;
}

/** Cuts a stream into frames: either the main stream, or the second stream, which carries large frames in pieces. */
class FrameCutter {
  readonly #options: FrameReaderOptions;
  /** Reads the second stream from the pieces in this one; undefined in the second stream itself. */
  readonly #pieces: FrameCutter | undefined;
  /** Bytes of the current piece that are still to come. */
  #pieceLeft = 0;
  /** The first bytes of a length prefix, if a chunk ended within it. */
  readonly #prefix = new Uint8Array(lengthBytes);
  #prefixLength = 0;
  /** Length of the current incomplete frame; 0 when there is none. */
  #frameLength = 0;
  #buffer = noBytes;
  #buffered = 0;
  #isStopped = false;

  constructor(options: FrameReaderOptions, pieces?: FrameCutter) {
    this.#options = options;
    this.#pieces = pieces;
  }

  get bufferBytes(): number {
    return this.#buffer.length + (this.#pieces?.bufferBytes ?? 0);
  }

  stop(): void {
    this.#isStopped = true;
    this.#buffer = noBytes;
    this.#pieces?.stop();
  }

  /** Reads part of a chunk; see `FrameReader.push`. */
  take(chunk: Uint8Array, start: number, end: number): string | undefined {
    let offset = start;
    while (offset < end && !this.#isStopped) {
      if (this.#frameLength > 0) {
        offset = this.#fillBuffer(chunk, offset, end);
        continue;
      }
      if (this.#pieceLeft > 0) {
        const pieceEnd = Math.min(end, offset + this.#pieceLeft);
        this.#pieceLeft -= pieceEnd - offset;
        const refusal = this.#pieces?.take(chunk, offset, pieceEnd);
        if (refusal !== undefined) return refusal;
        offset = pieceEnd;
        continue;
      }
      let length: number;
      if (this.#prefixLength === 0 && offset + lengthBytes <= end) {
        length = readUint32(chunk, offset);
        offset += lengthBytes;
      } else {
        this.#prefix[this.#prefixLength++] = chunk[offset++] ?? 0;
        if (this.#prefixLength < lengthBytes) continue;
        length = readUint32(this.#prefix, 0);
        this.#prefixLength = 0;
      }
      if (length === 0 || length > this.#options.frameBytesMax) {
        const refusal = this.#beginPiece(length);
        if (refusal !== undefined) return refusal;
      } else if (offset + length <= end) {
        this.#options.onFrame(new Uint8Array(chunk.buffer, chunk.byteOffset + offset, length));
        offset += length;
      } else {
        this.#frameLength = length;
      }
    }
    return undefined;
  }

  /**
   * Interprets a prefix that is not a valid frame length as the length of a piece. Returns an error text if it is not valid as that
   * either.
   */
  #beginPiece(prefix: number): string | undefined {
    const length = prefix - pieceFlag;
    if (length < 0 || this.#pieces === undefined) return this.#refusal(prefix);
    if (length === 0 || length > pieceBytesMax) {
      return `the peer announced a frame fragment of ${length} bytes; the size must be 1 to ${pieceBytesMax}`;
    }
    this.#pieceLeft = length;
    return undefined;
  }

  /** Copies the chunk's share of the current frame; returns the offset after it. */
  #fillBuffer(chunk: Uint8Array, offset: number, chunkEnd: number): number {
    const end = Math.min(chunkEnd, offset + this.#frameLength - this.#buffered);
    const wanted = this.#buffered + end - offset;
    if (wanted > this.#buffer.length) this.#growBuffer(wanted);
    this.#buffer.set(chunk.subarray(offset, end), this.#buffered);
    this.#buffered = wanted;
    if (wanted === this.#frameLength) {
      const frame = this.#buffer;
      this.#buffer = noBytes;
      this.#buffered = 0;
      this.#frameLength = 0;
      // Growth ends at the length of the frame, so a full buffer is the frame.
      this.#options.onFrame(frame);
    }
    return end;
  }

  #growBuffer(wanted: number): void {
    const bytes = Math.min(
      this.#frameLength,
      Math.max(firstBufferBytes, growthFactor * this.#buffered, wanted),
    );
    // The buffer is completely overwritten before it is delivered, so it need not be zeroed.
    const grown = new Uint8Array(Buffer.allocUnsafeSlow(bytes).buffer);
    grown.set(this.#buffer.subarray(0, this.#buffered));
    giveBack(this.#buffer);
    this.#buffer = grown;
  }

  #refusal(length: number): string {
    return length === 0
      ? 'it sent a frame of length 0'
      : `it announced a frame of ${length} bytes; at most ${this.#options.frameBytesMax} are allowed`;
  }
}

export class FrameReader {
  readonly #cutter: FrameCutter;
  /** The chunk being read, and whether a delivered frame is a view into it. */
  #chunk: Uint8Array = noBytes;
  #isKept = false;

  constructor({ frameBytesMax, onFrame }: FrameReaderOptions) {
    const options = {
      frameBytesMax,
      onFrame: (frame: Uint8Array) => {
        if (frame.buffer === this.#chunk.buffer) this.#isKept = true;
        onFrame(frame);
      },
    };
    this.#cutter = new FrameCutter(options, new FrameCutter(options));
  }

  /** Bytes held for incomplete frames. */
  get bufferBytes(): number {
    return this.#cutter.bufferBytes;
  }

  /** Stops the delivery of frames. */
  stop(): void {
    this.#cutter.stop();
  }

  /**
   * Reads a chunk and takes ownership of it: the caller must not change it, and its memory may be freed. Returns a reason if the
   * stream is invalid, and otherwise undefined. After a reason, the caller must not push more.
   */
  push(chunk: Uint8Array): string | undefined {
    this.#chunk = chunk;
    this.#isKept = false;
    const refusal = this.#cutter.take(chunk, 0, chunk.length);
    this.#chunk = noBytes;
    // Every frame in the chunk was copied, and no other object refers to the chunk.
    if (!this.#isKept) giveBack(chunk);
    return refusal;
  }
}
