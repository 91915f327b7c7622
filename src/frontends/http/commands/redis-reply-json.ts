/**
 * Converts RESP2 replies to JSON incrementally. Parsing them into objects first could stall the node, and take many times their size on the
 * heap.
 *
 * An integer beyond 2^53 becomes a string, since most JSON parsers would round it.
 */

import { isUtf8 } from 'node:buffer';
import { StringDecoder } from 'node:string_decoder';
import { TimeSlices } from '../../operations/time-slices.ts';

/** Pieces of JSON text. */
export type JsonPieces = Iterable<string>;

/** How a route encodes Redis strings and errors as JSON. */
export interface ReplyForm {
  readonly string: (bytes: Buffer) => JsonPieces;
  readonly error: (text: Buffer) => JsonPieces;
}

/** The chunk size for encoding large strings. It is a multiple of three, so that base64 chunks can be concatenated without padding. */
const pieceBytes = 48 * 1024;
const carriageReturn = 0x0d;

/** Reads RESP2 replies sequentially from a buffer. */
export class ReplyReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isDone(): boolean {
    return this.#at >= this.#bytes.length;
  }

  /** The type marker of the next reply, such as `-` for an error. */
  get nextType(): string {
    return String.fromCharCode(this.#bytes[this.#at] ?? 0);
  }

  /**
   * Reads the first line of the next reply, without its type marker. For an array this consumes only the header, so its elements are read
   * next.
   */
  line(): Buffer {
    const [start, end] = [this.#at + 1, this.#bytes.indexOf(carriageReturn, this.#at)];
    this.#at = end < 0 ? this.#bytes.length : end + 2;
    return this.#bytes.subarray(start, end);
  }

  /** Reads the next reply as JSON. Avoids recursion, because a script can return deeply nested arrays. */
  *json(form: ReplyForm): JsonPieces {
    /** The number of items still to be read in each open array. */
    const lacking: number[] = [];
    do {
      const type = this.nextType;
      const line = this.line();
      const number = type === '+' || type === '-' ? 0 : Number(line.toString('latin1'));
      if (type === '*' && number > 0) {
        lacking.push(number);
        yield '[';
        continue;
      }
      yield* this.#scalar(type, line, number, form);
      for (let left = lacking.pop(); left !== undefined; left = lacking.pop()) {
        yield left > 1 ? ',' : ']';
        if (left === 1) continue;
        lacking.push(left - 1);
        break;
      }
    } while (lacking.length > 0);
  }

  #scalar(type: string, line: Buffer, number: number, form: ReplyForm): JsonPieces {
    if (type === '-') return form.error(line);
    if (type === ':' && Number.isSafeInteger(number)) return [String(number)];
    if (type === ':' || type === '+') return form.string(line);
    if (number < 0) return ['null'];
    if (type === '*') return ['[]'];
    const start = this.#at;
    this.#at += number + 2;
    return form.string(this.#bytes.subarray(start, start + number));
  }
}

/** Encodes bytes as a JSON string. Invalid UTF-8 sequences become U+FFFD. */
export function textJson(bytes: Buffer): JsonPieces {
  if (bytes.length <= pieceBytes) return [JSON.stringify(bytes.toString())];
  const decoder = new StringDecoder();
  return stringInPieces(bytes, (piece, isLast) =>
    JSON.stringify(isLast ? decoder.end(piece) : decoder.write(piece)).slice(1, -1),
  );
}

export function base64Json(bytes: Buffer): JsonPieces {
  return stringInPieces(bytes, (piece) => piece.toString('base64'));
}

/** Encodes a JSON object with a single field. */
export function* fieldJson(name: string, value: JsonPieces): JsonPieces {
  yield `{"${name}":`;
  yield* value;
  yield '}';
}

export function* arrayJson(items: Iterable<JsonPieces>): JsonPieces {
  let before = '[';
  for (const item of items) {
    yield before;
    yield* item;
    before = ',';
  }
  yield before === '[' ? '[]' : ']';
}

/** The encoding used by `/commands`: a string that is not valid UTF-8 becomes `{"base64":"…"}`, and an error becomes `{"error":"…"}`. */
export const losslessForm: ReplyForm = {
  string: (bytes) => (isUtf8(bytes) ? textJson(bytes) : fieldJson('base64', base64Json(bytes))),
  error: (text) => fieldJson('error', textJson(text)),
};

/** Concatenates the pieces into an off-heap buffer, yielding to the event loop periodically. */
export async function bytesOfJson(pieces: JsonPieces): Promise<Buffer> {
  const slices = new TimeSlices();
  const chunks: Buffer[] = [];
  let text = '';
  for (const piece of pieces) {
    text += piece;
    if (text.length < 16_384) continue;
    chunks.push(Buffer.from(text));
    text = '';
    if (slices.isExpired) await slices.next();
  }
  return Buffer.concat([...chunks, Buffer.from(text)]);
}

function* stringInPieces(bytes: Buffer, encode: (piece: Buffer, isLast: boolean) => string): JsonPieces {
  yield '"';
  for (let at = 0; at < bytes.length; at += pieceBytes)
    yield encode(bytes.subarray(at, at + pieceBytes), at + pieceBytes >= bytes.length);
  yield '"';
}
