/**
 * An incremental parser for line-based protocols in which a line may announce a payload of a given length. Input may be split anywhere.
 *
 * Only the first `keptBytesMax` bytes of a payload are copied, because copying slows down the load generator. The rest are only counted.
 */

const lineBytesMax = 16 * 1024;
const noBytes = Buffer.alloc(0);

export interface LineProtocolOptions {
  /**
   * Called with each line, without its terminator. Returns the length of the payload that follows, if any. Throws if the line is invalid.
   */
  readonly onLine: (line: string) => number | undefined;
  /** Called with each payload: its first `keptBytesMax` bytes as text, and its full length. */
  readonly onText: (text: string, bytes: number) => void;
  readonly keptBytesMax: number;
  /** The terminator that follows a payload; empty if the protocol has none. */
  readonly textEnd: '\r\n' | '';
}

export class LineProtocolReader {
  /** The terminator of the next line. */
  lineEnd = '\r\n';
  readonly #options: LineProtocolOptions;
  /** The incomplete line received so far. */
  #partial = noBytes;
  /** The bytes of the current payload that have yet to arrive, including its terminator; undefined between payloads. */
  #left: number | undefined;
  #textBytes = 0;
  #text = '';

  constructor(options: LineProtocolOptions) {
    this.#options = options;
  }

  /** Parses received bytes. Throws if a line is too long or `onLine` rejects it. The caller may reuse the buffer afterwards. */
  feed(read: Buffer): void {
    const bytes = this.#partial.length === 0 ? read : Buffer.concat([this.#partial, read]);
    this.#partial = noBytes;
    for (let offset = 0; offset < bytes.length;) {
      offset =
        this.#left === undefined ? this.#readLine(bytes, offset) : this.#readText(bytes, offset, this.#left);
    }
  }

  #readLine(bytes: Buffer, start: number): number {
    const end = bytes.indexOf(this.lineEnd, start, 'latin1');
    if (end < 0) {
      if (bytes.length - start > lineBytesMax) throw new Error('a line of an answer that is too long');
      this.#partial = Buffer.from(bytes.subarray(start));
      return bytes.length;
    }
    const next = end + this.lineEnd.length;
    const announced = this.#options.onLine(bytes.toString('latin1', start, end));
    if (announced !== undefined) {
      this.#textBytes = announced;
      this.#left = announced + this.#options.textEnd.length;
      this.#text = '';
    }
    return next;
  }

  #readText(bytes: Buffer, start: number, left: number): number {
    const taken = Math.min(left, bytes.length - start);
    const { textEnd, keptBytesMax, onText } = this.#options;
    const kept = Math.min(taken, left - textEnd.length, keptBytesMax - this.#text.length);
    if (kept > 0) this.#text += bytes.toString('latin1', start, start + kept);
    this.#left = left - taken;
    if (this.#left === 0) {
      this.#left = undefined;
      onText(this.#text, this.#textBytes);
    }
    return start + taken;
  }
}
