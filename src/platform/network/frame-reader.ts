/**
 * Splits the byte stream from a peer into frames (`frame-format.ts`), regardless of how it is chunked. Large frames arrive in fragments,
 * which form a second stream multiplexed into the main stream.
 *
 * A frame that arrives within one chunk is delivered as a view into that chunk. This is safe because the runtime allocates a new chunk for
 * each read. Retaining such a frame pins its whole chunk (at most 64 KiB) in memory, so consumers copy long-lived bytes, for example into
 * the log's batch buffer.
 *
 * Each length is validated before memory is allocated, and a large frame's buffer grows only as its bytes arrive. So a peer cannot consume
 * memory by announcing a 60 MiB frame that it never sends.
 */

import { freeBytes } from '../../core/bytes/byte-pool.ts';
import { readUint32 } from '../../core/bytes/bytes.ts';
import { limits } from '../../core/limits.ts';
import { lengthBytes, fragmentFlag } from './frame-format.ts';

/** Initial buffer size for a frame that spans several chunks. */
const initialBufferBytes = 64 * 1024;
/**
 * A large frame's buffer grows to this multiple of the bytes received so far. A factor of 2 would cause much more copying and allocation: a
 * 4 MiB value would then delay all other frames by about 12 ms.
 */
const growthFactor = 8;
/** Maximum length of a fragment. The first fragment of a frame also holds the frame's length. */
const fragmentBytesMax = limits.peerFragmentBytes + lengthBytes;
const emptyBytes = new Uint8Array(0);

export interface FrameReaderOptions {
  /** Maximum length of a frame, without its length prefix. */
  readonly frameBytesMax: number;
  /** Called with each frame. It may retain the frame, and may call `stop`. */
  readonly onFrame: (frame: Uint8Array) => void;
}

/** Splits one stream into frames: either the main stream, or the second stream, which carries large frames in fragments. */
class FrameParser {
  readonly #options: FrameReaderOptions;
  /** The parser for the second stream; undefined if this object is that parser. */
  readonly #fragmentParser: FrameParser | undefined;
  /** Bytes of the current fragment that have not been read yet. */
  #fragmentBytesLeft = 0;
  /** The first bytes of a length prefix, if a chunk ended within it. */
  readonly #prefix = new Uint8Array(lengthBytes);
  #prefixLength = 0;
  /** Length of the current incomplete frame; 0 when there is none. */
  #frameLength = 0;
  #buffer = emptyBytes;
  #bufferedBytes = 0;
  #isStopped = false;

  constructor(options: FrameReaderOptions, fragmentParser?: FrameParser) {
    this.#options = options;
    this.#fragmentParser = fragmentParser;
  }

  get allocatedBytes(): number {
    return this.#buffer.length + (this.#fragmentParser?.allocatedBytes ?? 0);
  }

  stop(): void {
    this.#isStopped = true;
    this.#buffer = emptyBytes;
    this.#fragmentParser?.stop();
  }

  /** Reads part of a chunk; see `FrameReader.push`. */
  parse(chunk: Uint8Array, start: number, end: number): string | undefined {
    let offset = start;
    while (offset < end && !this.#isStopped) {
      if (this.#frameLength > 0) {
        offset = this.#fillBuffer(chunk, offset, end);
        continue;
      }
      if (this.#fragmentBytesLeft > 0) {
        const fragmentEnd = Math.min(end, offset + this.#fragmentBytesLeft);
        this.#fragmentBytesLeft -= fragmentEnd - offset;
        const problem = this.#fragmentParser?.parse(chunk, offset, fragmentEnd);
        if (problem !== undefined) return problem;
        offset = fragmentEnd;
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
        const problem = this.#beginFragment(length);
        if (problem !== undefined) return problem;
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
   * Handles a prefix that is not a valid frame length, by interpreting it as a fragment length. Returns an error message if it is not a valid
   * fragment length either.
   */
  #beginFragment(prefix: number): string | undefined {
    const length = prefix - fragmentFlag;
    if (length < 0 || this.#fragmentParser === undefined) return this.#describeBadLength(prefix);
    if (length === 0 || length > fragmentBytesMax) {
      return `the peer announced a frame fragment of ${length} bytes; the size must be 1 to ${fragmentBytesMax}`;
    }
    this.#fragmentBytesLeft = length;
    return undefined;
  }

  /** Copies the current frame's bytes from the chunk into the buffer. Returns the offset past the copied bytes. */
  #fillBuffer(chunk: Uint8Array, offset: number, chunkEnd: number): number {
    const end = Math.min(chunkEnd, offset + this.#frameLength - this.#bufferedBytes);
    const neededBytes = this.#bufferedBytes + end - offset;
    if (neededBytes > this.#buffer.length) this.#growBuffer(neededBytes);
    this.#buffer.set(chunk.subarray(offset, end), this.#bufferedBytes);
    this.#bufferedBytes = neededBytes;
    if (neededBytes === this.#frameLength) {
      const frame = this.#buffer;
      this.#buffer = emptyBytes;
      this.#bufferedBytes = 0;
      this.#frameLength = 0;
      // The buffer never grows beyond the frame length, so it now holds exactly the frame.
      this.#options.onFrame(frame);
    }
    return end;
  }

  #growBuffer(neededBytes: number): void {
    const bytes = Math.min(
      this.#frameLength,
      Math.max(initialBufferBytes, growthFactor * this.#bufferedBytes, neededBytes),
    );
    // The buffer is completely overwritten before it is delivered, so it need not be zeroed.
    const newBuffer = new Uint8Array(Buffer.allocUnsafeSlow(bytes).buffer);
    newBuffer.set(this.#buffer.subarray(0, this.#bufferedBytes));
    freeBytes(this.#buffer);
    this.#buffer = newBuffer;
  }

  #describeBadLength(length: number): string {
    return length === 0
      ? 'the peer sent a frame of length 0'
      : `the peer announced a frame of ${length} bytes; at most ${this.#options.frameBytesMax} are allowed`;
  }
}

export class FrameReader {
  readonly #parser: FrameParser;
  /** The chunk being read, and whether a delivered frame is a view into it. */
  #chunk: Uint8Array = emptyBytes;
  #isChunkRetained = false;

  constructor({ frameBytesMax, onFrame }: FrameReaderOptions) {
    const options = {
      frameBytesMax,
      onFrame: (frame: Uint8Array) => {
        if (frame.buffer === this.#chunk.buffer) this.#isChunkRetained = true;
        onFrame(frame);
      },
    };
    this.#parser = new FrameParser(options, new FrameParser(options));
  }

  /** Bytes allocated to buffer incomplete frames. */
  get allocatedBytes(): number {
    return this.#parser.allocatedBytes;
  }

  /** Stops the delivery of frames. */
  stop(): void {
    this.#parser.stop();
  }

  /**
   * Reads a chunk and takes ownership of it: the caller must not modify it, and its memory may be freed. Returns an error message if the
   * stream is invalid, and otherwise undefined. After an error, the caller must not push more chunks.
   */
  push(chunk: Uint8Array): string | undefined {
    this.#chunk = chunk;
    this.#isChunkRetained = false;
    const problem = this.#parser.parse(chunk, 0, chunk.length);
    this.#chunk = emptyBytes;
    // If no delivered frame is a view into the chunk, nothing refers to it any more and it can be freed.
    if (!this.#isChunkRetained) freeBytes(chunk);
    return problem;
  }
}
