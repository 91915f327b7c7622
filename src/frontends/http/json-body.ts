/**
 * Parses the JSON of a request within limits, and without rounding numbers.
 *
 * `JSON.parse` can be neither interrupted nor limited, and turns every number into a double. So one pass over the bytes comes
 * first: it counts values and nesting, and finds the numbers that a double would change. It does not validate the syntax.
 */

import { StoreError } from '../../core/errors.ts';
import { TimeSlices } from '../time-slices.ts';

export const jsonLimits = {
  /** Values and field names in a body: 1,000 updates with all their fields have 21,000. Each can cost a schema error. */
  valuesMax: 2 ** 15,
  /** The same limit for a body of Redis commands: enough for a pipeline of 250,000 `SET`s. Parsing it takes some tenths of a second. */
  commandValuesMax: 2 ** 20,
  /** The maximum nesting depth, far more than any route needs. */
  depthMax: 32,
} as const;

export interface JsonSurvey {
  /** Values and field names. An empty array or object counts twice. */
  readonly values: number;
  /** The start and end offset of each number that a double would change, alternately. */
  readonly inexact: readonly number[];
}

/** Throws `LIMIT_EXCEEDED` as soon as there are too many values, or they are nested too deeply. */
export async function surveyJson(bytes: Uint8Array, valuesMax: number): Promise<JsonSurvey> {
  const scanner = new JsonScanner(bytes);
  const slices = new TimeSlices();
  while (!scanner.isDone) {
    scanner.advance(16_384);
    if (scanner.values > valuesMax)
      throw new StoreError(
        'LIMIT_EXCEEDED',
        `the body has more than ${valuesMax} JSON values; split the request`,
      );
    if (slices.isOver) await slices.next();
  }
  return scanner;
}

/**
 * The numbers at the offsets `asText` become strings with the digits as sent. An empty body is null. Any Content-Type is read as
 * JSON, since `curl -d` labels JSON as a form. Throws `BAD_REQUEST`.
 */
export function parseJson(bytes: Uint8Array, asText: JsonSurvey['inexact'] = []): unknown {
  try {
    const text = utf8.decode(asText.length === 0 ? bytes : withQuotesAt(bytes, asText));
    return text === '' ? null : JSON.parse(text);
  } catch (cause) {
    // Decoding invalid UTF-8 leniently could turn one key into another.
    throw new StoreError('BAD_REQUEST', 'the body is not valid JSON in UTF-8', { cause });
  }
}

const utf8 = new TextDecoder('utf-8', { fatal: true });
const [quote, backslash, comma, colon, minus, plus, dot] = Buffer.from('"\\,:-+.');
const [openArray, closeArray, openObject, closeObject] = Buffer.from('[]{}');
/** A double preserves any decimal number of up to fifteen significant digits. */
const exactDigits = 15;

class JsonScanner implements JsonSurvey {
  values = 1;
  readonly inexact: number[] = [];
  readonly #bytes: Buffer;
  #at = 0;
  #depth = 0;
  #isInString = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get isDone(): boolean {
    return this.#at >= this.#bytes.length;
  }

  /** Scans about this many bytes. */
  advance(length: number): void {
    const bytes = this.#bytes;
    const end = Math.min(this.#at + length, bytes.length);
    let at = this.#at;
    while (at < end) {
      const byte = bytes[at++];
      if (byte === quote) this.#isInString = !this.#isInString;
      else if (this.#isInString) at += byte === backslash ? 1 : 0;
      else if (byte === comma || byte === colon) this.values++;
      else if (byte === openArray || byte === openObject) this.#open();
      else if (byte === closeArray || byte === closeObject) this.#depth--;
      else if (byte === minus || isDigit(byte)) at = this.#skipNumber(at - 1);
    }
    this.#at = at;
  }

  #open(): void {
    this.values++;
    if (++this.#depth <= jsonLimits.depthMax) return;
    throw new StoreError('LIMIT_EXCEEDED', `the body is nested more than ${jsonLimits.depthMax} levels deep`);
  }

  /** Returns the end of the number. */
  #skipNumber(start: number): number {
    const bytes = this.#bytes;
    let end = start;
    let hasExponent = false;
    for (; ; end++) {
      const byte = bytes[end];
      if (byte === 0x45 || byte === 0x65) hasExponent = true;
      else if (!isDigit(byte) && byte !== minus && byte !== plus && byte !== dot) break;
    }
    const mayChange = hasExponent || end - start > exactDigits;
    // Valid JSON has no more numbers than values.
    const hasRoom = this.inexact.length < 2 * this.values;
    if (mayChange && hasRoom && isInexact(bytes.toString('latin1', start, end)))
      this.inexact.push(start, end);
    return end;
  }
}

function isDigit(byte: number | undefined): boolean {
  return byte !== undefined && byte >= 0x30 && byte <= 0x39;
}

/** Whether the text is a JSON number that would have another value, or lose its integer form, as a double. */
function isInexact(text: string): boolean {
  if (!/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(text)) return false;
  // No double is written with so many characters.
  if (text.length > 400) return true;
  const number = Number(text);
  if (/^-?\d+$/.test(text)) return !Number.isSafeInteger(number);
  return significantDigits(text) !== significantDigits(String(number));
}

function significantDigits(text: string): string {
  return text
    .replace(/e.*/i, '')
    .replaceAll(/[-.]/g, '')
    .replaceAll(/^0+|0+$/g, '');
}

function withQuotesAt(bytes: Uint8Array, offsets: readonly number[]): Uint8Array {
  const quoted = Buffer.alloc(bytes.length + offsets.length, '"');
  let from = 0;
  for (const [quotes, to] of [...offsets, bytes.length].entries()) {
    quoted.set(bytes.subarray(from, to), from + quotes);
    from = to;
  }
  return quoted;
}
