/**
 * An incremental reader for a file or connection. A parser function reads as if all bytes were buffered, and is called again with
 * more bytes if it runs out. So only the piece that is being parsed has to be in memory.
 */

import { Crc64 } from '../../frontends/redis/keys/crc64.ts';
import { DumpEnds, DumpReader } from '../../frontends/redis/keys/packed-lists.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import { CommandFailure } from '../../program/command-failure.ts';

/** The largest piece of a file, such as an item of a list: this store holds no larger value. */
const pieceBytesMax = storageLimits.valueBytesCeiling + 1024;
/** The largest reply from a server. A Redis string, and therefore its `DUMP`, can have up to 512 MiB. */
const answerBytesMax = 513 * 1024 * 1024;

/** A piece is too large to keep in memory. The reading position stays before the piece. */
export class PieceTooLong extends CommandFailure {}

/** The input ends within a piece. */
export class InputEnds extends CommandFailure {}

export class PulledBytes {
  readonly #source: AsyncIterator<Buffer>;
  readonly #isLive: boolean;
  #checksum: Crc64 | undefined;
  #reader = new DumpReader(Buffer.alloc(0));
  /** The offset in the input at which the buffer of `#reader` starts. */
  #bytesBefore = 0;

  /** A live source, such as a connection, may send nothing more until it gets a reply, so it is not read ahead. */
  constructor(source: AsyncIterable<Buffer>, { isLive = false } = {}) {
    this.#source = source[Symbol.asyncIterator]();
    this.#isLive = isLive;
  }

  get position(): number {
    return this.#bytesBefore + this.#reader.at;
  }

  /** Reads a piece. Throws `PieceTooLong`, or `InputEnds` if the input ends before the piece is complete. */
  async read<Piece>(piece: (reader: DumpReader) => Piece, { isLong = this.#isLive } = {}): Promise<Piece> {
    for (;;) {
      const reader = this.#reader;
      const start = reader.at;
      try {
        return piece(reader);
      } catch (error) {
        reader.at = start;
        if (!(error instanceof DumpEnds)) throw error;
        await this.#fetch(error.missingBytes, isLong ? answerBytesMax : pieceBytesMax);
      }
    }
  }

  /** Yields this many bytes, as they arrive. */
  async *take(bytes: number): AsyncGenerator<Buffer> {
    for (let left = bytes; left > 0;) {
      const there = this.#reader.bytes.length - this.#reader.at;
      if (there === 0) await this.#fetch(1);
      else {
        const part = this.#reader.take(Math.min(left, there));
        left -= part.length;
        yield part;
      }
    }
  }

  /** Skips this many bytes. */
  async pass(bytes: number): Promise<void> {
    for await (const _ of this.take(bytes));
  }

  /** Whether the source has ended. */
  async isAtEnd(): Promise<boolean> {
    if (this.#reader.at < this.#reader.bytes.length) return false;
    const next = await this.#source.next();
    if (next.done === true) return true;
    this.#forget();
    this.#reader = new DumpReader(next.value);
    return false;
  }

  /** Begins a checksum of all that is read from here on. */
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
    const { bytes, at } = this.#reader;
    this.#checksum?.add(bytes.subarray(0, at));
    this.#bytesBefore += at;
    const kept = bytes.subarray(at);
    this.#reader = new DumpReader(kept);
    return kept;
  }

  async #fetch(missingBytes: number, bytesMax = pieceBytesMax): Promise<void> {
    const kept = this.#forget();
    if (!(kept.length + missingBytes <= bytesMax)) {
      throw new PieceTooLong(
        `The input is corrupt, or has a piece of more than ${bytesMax} bytes, after byte ${this.position}.`,
      );
    }
    const parts = [kept];
    // Double the buffer, so that a large piece is not parsed again too often.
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
        this.#isLive ? 'The connection was closed.' : `The input is cut off: it ends after ${end} bytes.`,
      );
    }
    this.#reader = new DumpReader(Buffer.concat(parts));
  }
}
