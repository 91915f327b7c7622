/**
 * Converts replies to JSON for HTTP clients, following their RESP2 structure. Bytes that are not UTF-8 become `{"base64":"…"}`, errors
 * become `{"error":"…"}`, and integers too large for a double become strings.
 */

import { encodeBase64, tryDecodeUtf8 } from '../../values/json-key.ts';
import type { Reply } from './reply.ts';
import { ReplyEncoder } from './reply-encoder.ts';

const lineFeed = 0x0a;

/**
 * Converts a reply by encoding it as RESP2 and parsing the result. This also handles replies from another region, which arrive already
 * encoded.
 */
export function replyToJson(reply: Reply): unknown {
  const encoder = new ReplyEncoder();
  encoder.encode(reply, 2);
  return parseReplyAsJson(Buffer.concat(encoder.take()));
}

/** Converts one complete reply in RESP2. */
export function parseReplyAsJson(bytes: Buffer): unknown {
  return new ReplyReader(bytes).next();
}

class ReplyReader {
  readonly #bytes: Buffer;
  #offset = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  next(): unknown {
    if (this.#offset >= this.#bytes.length) return null;
    const type = String.fromCharCode(this.#bytes[this.#offset] ?? 0);
    const end = this.#bytes.indexOf(lineFeed, this.#offset) - 1;
    const line = this.#bytes.toString('utf8', this.#offset + 1, end);
    this.#offset = end + 2;
    const integer = Number(line);
    if (type === '-') return { error: line };
    if (type === ':') return Number.isSafeInteger(integer) ? integer : line;
    if (type === '+') return line;
    if (integer < 0) return null;
    if (type === '*') return Array.from({ length: integer }, () => this.next());
    const value = this.#bytes.subarray(this.#offset, this.#offset + integer);
    this.#offset += integer + 2;
    return tryDecodeUtf8(value) ?? { base64: encodeBase64(value) };
  }
}
