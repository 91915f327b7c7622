/**
 * Reads a protocol of lines, some of which announce bytes, however they arrive.
 *
 * The bytes are counted; the caller says how many of them are kept as text, since copies are charged to the load generator.
 */

const lineBytesMax = 16 * 1024;
const noBytes = Buffer.alloc(0);

export interface LineProtocolOptions {
  /** Takes a line, without its end; returns how many bytes it announces, if any. Throws for an invalid line. */
  readonly onLine: (line: string) => number | undefined;
  /** Takes the bytes that a line announced: the start of it as text, and its whole length. */
  readonly onText: (text: string, bytes: number) => void;
  readonly keptBytesMax: number;
  /** The line end after a text, if the protocol has one there. */
  readonly textEnd: '\r\n' | '';
}

export class LineProtocolReader {
  /** The end of the next line. */
  lineEnd = '\r\n';
  readonly #options: LineProtocolOptions;
  /** The part of a line that came so far. */
  #partial = noBytes;
  /** Bytes of a text, its end included, that are still to come; undefined between texts. */
  #left: number | undefined;
  #textBytes = 0;
  #text = '';

  constructor(options: LineProtocolOptions) {
    this.#options = options;
  }

  /** Takes received bytes, which may be reused afterwards. Throws for lines that `onLine` refuses, and for lines without an end. */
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
