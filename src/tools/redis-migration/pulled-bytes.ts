/**
 * An incremental reader for a file or connection. The input is parsed in pieces, such as one command or one list item, so only the current
 * piece has to be in memory. A parser function reads a piece as if all of its bytes were buffered. If the parser runs out of bytes, it is
 * called again when more have arrived.
 */

import { Crc64 } from '../../frontends/redis/keys/crc64.ts';
import { TruncatedDumpError, DumpReader } from '../../frontends/redis/keys/compact-encodings.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import { CommandFailure } from '../../program/command-failure.ts';

/** Maximum size of a piece that is read from a file. mini-dynamo could not store a larger value anyway. */
const pieceBytesMax = storageLimits.valueBytesCeiling + 1024;
/** Maximum size of a reply from a server. A Redis string, and therefore its `DUMP`, can be up to 512 MiB. */
const answerBytesMax = 513 * 1024 * 1024;

/** A piece is too large to hold in memory. The read position remains at the start of the piece. */
export class PieceTooLong extends CommandFailure {}

/** The input ended in the middle of a piece. */
export class InputEnds extends CommandFailure {}

export class PulledBytes {
  readonly #source: AsyncIterator<Buffer>;
  readonly #isLive: boolean;
  #checksum: Crc64 | undefined;
  #reader = new DumpReader(Buffer.alloc(0));
  /** The offset in the input at which the buffer of `#reader` starts. */
  #bytesBefore = 0;

  /** `isLive` disables read-ahead. Set it for a connection, whose peer may send nothing more until it gets a reply. */
  constructor(source: AsyncIterable<Buffer>, { isLive = false } = {}) {
    this.#source = source[Symbol.asyncIterator]();
    this.#isLive = isLive;
  }

  get position(): number {
    return this.#bytesBefore + this.#reader.offset;
  }

  /** Reads a piece. Throws `PieceTooLong`, or `InputEnds` if the input ends before the piece is complete. */
  async read<Piece>(piece: (reader: DumpReader) => Piece, { isLong = this.#isLive } = {}): Promise<Piece> {
    for (;;) {
      const reader = this.#reader;
      const start = reader.offset;
      try {
        return piece(reader);
      } catch (error) {
        reader.offset = start;
        if (!(error instanceof TruncatedDumpError)) throw error;
        await this.#fetch(error.missingBytes, isLong ? answerBytesMax : pieceBytesMax);
      }
    }
  }

  /** Yields the next `bytes` bytes as they arrive. */
  async *take(bytes: number): AsyncGenerator<Buffer> {
    for (let left = bytes; left > 0;) {
      const there = this.#reader.bytes.length - this.#reader.offset;
      if (there === 0) await this.#fetch(1);
      else {
        const part = this.#reader.take(Math.min(left, there));
        left -= part.length;
        yield part;
      }
    }
  }

  /** Skips the next `bytes` bytes. */
  async pass(bytes: number): Promise<void> {
    for await (const _ of this.take(bytes));
  }

  /** Whether all input has been consumed. */
  async isAtEnd(): Promise<boolean> {
    if (this.#reader.offset < this.#reader.bytes.length) return false;
    const next = await this.#source.next();
    if (next.done === true) return true;
    this.#forget();
    this.#reader = new DumpReader(next.value);
    return false;
  }

  /** Starts a checksum over the bytes that are read from now on. */
  beginChecksum(): void {
    this.#forget();
    this.#checksum = new Crc64();
  }

  /** The CRC-64 of all bytes read since `beginChecksum`. */
  endChecksum(): Buffer {
    this.#forget();
    const checksum = this.#checksum?.digest() ?? Buffer.alloc(0);
    this.#checksum = undefined;
    return checksum;
  }

  /** Drops the consumed bytes from the buffer, and returns the rest. */
  #forget(): Buffer {
    const { bytes, offset } = this.#reader;
    this.#checksum?.add(bytes.subarray(0, offset));
    this.#bytesBefore += offset;
    const kept = bytes.subarray(offset);
    this.#reader = new DumpReader(kept);
    return kept;
  }

  async #fetch(missingBytes: number, bytesMax = pieceBytesMax): Promise<void> {
    const kept = this.#forget();
    if (!(kept.length + missingBytes <= bytesMax)) {
      throw new PieceTooLong(
        `The input is corrupt after byte ${this.position}, or the next item is larger than ${bytesMax} bytes.`,
      );
    }
    const parts = [kept];
    // At least double the buffer, to limit how often a large piece is parsed again.
    const wanted = this.#isLive ? missingBytes : Math.max(missingBytes, kept.length);
    let fetched = 0;
    while (fetched < wanted) {
      const next = await this.#source.next();
      if (next.done === true) break;
      parts.push(next.value);
      fetched += next.value.length;
    }
    if (fetched < missingBytes) {
      const end = this.position + kept.length + fetched;
      throw new InputEnds(
        this.#isLive ? 'The connection was closed.' : `The input is truncated: it ends after ${end} bytes.`,
      );
    }
    this.#reader = new DumpReader(Buffer.concat(parts));
  }
}
