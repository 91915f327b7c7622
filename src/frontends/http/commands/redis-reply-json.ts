/**
 * Converts replies from RESP2 to JSON, piece by piece. Building objects and one JSON string instead could take many times the size of the
 * replies on the heap, and stall the node.
 *
 * An integer beyond 2^53 becomes a string, since most JSON parsers would round it.
 */

import { isUtf8 } from 'node:buffer';
import { StringDecoder } from 'node:string_decoder';
import { TimeSlices } from '../../time-slices.ts';

/** Pieces of JSON text. */
export type JsonPieces = Iterable<string>;

/** How a route encodes Redis strings and errors as JSON. */
export interface ReplyForm {
  readonly string: (bytes: Buffer) => JsonPieces;
  readonly error: (text: Buffer) => JsonPieces;
}

/** A multiple of three, so that pieces in base64 can be joined. */
const pieceBytes = 48 * 1024;
const carriageReturn = 0x0d;

/** Reads replies one after the other. */
export class ReplyReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isDone(): boolean {
    return this.#at >= this.#bytes.length;
  }

  /** The first character of the next reply, such as `-` for an error. */
  get nextType(): string {
    return String.fromCharCode(this.#bytes[this.#at] ?? 0);
  }

  /** Reads the first line of the next reply, without its type. After an array's first line, its items are the next replies. */
  line(): Buffer {
    const [start, end] = [this.#at + 1, this.#bytes.indexOf(carriageReturn, this.#at)];
    this.#at = end < 0 ? this.#bytes.length : end + 2;
    return this.#bytes.subarray(start, end);
  }

  /** Reads the next reply. A script can nest arrays deeply, so there is no recursion. */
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

/** Bytes as a string. Those that are not UTF-8 become U+FFFD. */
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

/** An object with one field. */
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

/** The form of `/commands`: bytes that are not UTF-8 are `{"base64":"…"}`, and errors `{"error":"…"}`. */
export const losslessForm: ReplyForm = {
  string: (bytes) => (isUtf8(bytes) ? textJson(bytes) : fieldJson('base64', base64Json(bytes))),
  error: (text) => fieldJson('error', textJson(text)),
};

/** Joins the pieces outside the heap, and yields to the event loop meanwhile. */
export async function bytesOfJson(pieces: JsonPieces): Promise<Buffer> {
  const slices = new TimeSlices();
  const chunks: Buffer[] = [];
  let text = '';
  for (const piece of pieces) {
    text += piece;
    if (text.length < 16_384) continue;
    chunks.push(Buffer.from(text));
    text = '';
    if (slices.isOver) await slices.next();
  }
  return Buffer.concat([...chunks, Buffer.from(text)]);
}

function* stringInPieces(bytes: Buffer, encode: (piece: Buffer, isLast: boolean) => string): JsonPieces {
  yield '"';
  for (let at = 0; at < bytes.length; at += pieceBytes)
    yield encode(bytes.subarray(at, at + pieceBytes), at + pieceBytes >= bytes.length);
  yield '"';
}
