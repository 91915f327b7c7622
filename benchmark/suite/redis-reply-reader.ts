/**
 * An incremental parser for RESP2 replies. It reports the length of a bulk string, and includes its contents only if `keepTexts` is set.
 * For an array, it reports only the number of bulk strings in it, at any depth.
 */

import { LineProtocolReader } from './line-protocol-reader.ts';

export type RedisReply =
  | { readonly kind: 'status' | 'error'; readonly text: string }
  | { readonly kind: 'integer'; readonly value: number }
  | { readonly kind: 'null' }
  | { readonly kind: 'text'; readonly bytes: number; readonly text: string }
  | { readonly kind: 'array'; readonly texts: number };

export class RedisReplyReader {
  readonly #onReply: (reply: RedisReply) => void;
  readonly #reader: LineProtocolReader;
  /** The number of array elements that have yet to arrive, including nested elements; 0 outside an array. */
  #elements = 0;
  #textsOfArray = 0;

  constructor(onReply: (reply: RedisReply) => void, options: { readonly keepTexts?: boolean } = {}) {
    this.#onReply = onReply;
    this.#reader = new LineProtocolReader({
      onLine: (line) => this.#takeLine(line),
      onText: (text, bytes) => this.#take({ kind: 'text', bytes, text }),
      keptBytesMax: options.keepTexts === true ? Infinity : 0,
      textEnd: '\r\n',
    });
  }

  /** Parses received bytes, and throws if they are not valid RESP2. The caller may reuse the buffer afterwards. */
  feed(bytes: Buffer): void {
    this.#reader.feed(bytes);
  }

  /** Parses one line. Returns the length of the bulk string that follows it, if any. */
  #takeLine(line: string): number | undefined {
    const rest = line.slice(1);
    switch (line[0]) {
      case '+':
        this.#take({ kind: 'status', text: rest });
        break;
      case '-':
        this.#take({ kind: 'error', text: rest });
        break;
      case ':':
        this.#take({ kind: 'integer', value: Number(rest) });
        break;
      case '$': {
        const length = lengthOf(rest);
        if (length >= 0) return length;
        this.#take({ kind: 'null' });
        break;
      }
      case '*':
        this.#startArray(lengthOf(rest));
        break;
      default:
        throw new Error(`no reply: ${JSON.stringify(line.slice(0, 60))}`);
    }
    return undefined;
  }

  #startArray(length: number): void {
    if (this.#elements > 0) {
      // A nested array is replaced in the count by its elements.
      this.#elements += Math.max(0, length) - 1;
    } else {
      this.#elements = Math.max(0, length);
      this.#textsOfArray = 0;
    }
    if (this.#elements === 0) this.#onReply({ kind: 'array', texts: this.#textsOfArray });
  }

  #take(reply: RedisReply): void {
    if (this.#elements === 0) {
      this.#onReply(reply);
      return;
    }
    if (reply.kind === 'text') this.#textsOfArray += 1;
    this.#elements -= 1;
    if (this.#elements === 0) this.#onReply({ kind: 'array', texts: this.#textsOfArray });
  }
}

function lengthOf(text: string): number {
  if (!/^(-1|\d{1,10})$/.test(text)) throw new Error(`no length: ${JSON.stringify(text.slice(0, 60))}`);
  return Number(text);
}
