/**
 * Parses requests of the Redis protocol from a byte stream: multibulk (`*2\r\n$3\r\nGET\r\n$1\r\na\r\n`) and inline.
 *
 * Bytes are pushed as they arrive, and complete requests are taken out one at a time. A connection that may not start another request
 * leaves the rest unparsed. Arguments are views into the pushed chunks, and are copied only when they arrive in several pieces, so a pushed
 * chunk must not change. Between two chunks the parser keeps at most one request within the limits. The result doesn't depend on where the
 * stream is split. The limits and messages are those of Redis (`networking.c`).
 */

import { clientLimits } from '../../client-limits.ts';
import { splitInlineArguments } from './inline-arguments.ts';
import { PlainCommandReader } from './plain-command.ts';
import { argumentOverheadBytes, type RequestLimits } from '../redis-limits.ts';
import { sizeText } from '../../../core/size-text.ts';

/** The input is not a request, and nothing after it can be read. */
export class ProtocolError extends Error {}

const asterisk = 0x2a;
const dollar = 0x24;
const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const nothing: Buffer = Buffer.alloc(0);

export class RequestParser {
  readonly #limits: RequestLimits;
  readonly #plain: PlainCommandReader;
  #chunk = nothing;
  #offset = 0;
  /**
   * Position at which the search for a line end continues, so that a line in
   * many pieces is searched only once.
   */
  #searchFrom = 0;
  #arguments: Buffer[] = [];
  /** Missing arguments of the current request; 0 between requests. */
  #missing = 0;
  /** Length of the current argument; -1 while it is unknown. */
  #length = -1;
  /** The first pieces of an argument that has not fully arrived. */
  #pieces: Buffer[] = [];
  #piecesBytes = 0;
  /** Size of the current request so far: its complete arguments, and the overhead of each. */
  #requestBytes = 0;
  /** The reason for refusing the current request; the rest of its bytes is skipped. */
  #refusal: string | undefined;
  /** Size of the last request that `next` returned, with the overhead of its arguments. */
  lastRequestBytes = 0;
  /** Set if that request must be refused: the error for the client. The request's last arguments are then missing. */
  lastRefusal: string | undefined = undefined;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
    this.#plain = new PlainCommandReader(limits);
  }

  /** Bytes of requests that have not been taken out. */
  get bufferedBytes(): number {
    const piecesBytes = this.#refusal === undefined ? this.#piecesBytes : 0;
    return this.#chunk.length - this.#offset + this.#requestBytes + piecesBytes;
  }

  /** Whether a request has begun but is incomplete. */
  get isPartial(): boolean {
    return this.#missing > 0 || this.#offset < this.#chunk.length;
  }

  /** Adds received bytes. The parser owns the chunk from now on: it must not change. */
  push(chunk: Buffer): void {
    this.#searchFrom -= this.#offset;
    this.#chunk =
      this.#offset === this.#chunk.length
        ? chunk
        : Buffer.concat([this.#chunk.subarray(this.#offset), chunk]);
    this.#offset = 0;
    if (this.#searchFrom < 0) this.#searchFrom = 0;
  }

  /**
   * Takes out the next request if it is `GET key` or `SET key value`; the result is valid until the next call. Otherwise returns undefined,
   * and `next` reads the request.
   */
  nextPlain(): PlainCommandReader | undefined {
    if (this.#missing > 0 || this.#offset >= this.#chunk.length) return undefined;
    if (!this.#plain.read(this.#chunk, this.#offset)) return undefined;
    this.#offset = this.#plain.end;
    this.#searchFrom = this.#offset;
    this.lastRequestBytes = this.#plain.requestBytes;
    return this.#plain;
  }

  /**
   * Takes out the next complete request and returns its words, the command's name first; undefined when
   * more bytes are needed. Empty requests are skipped. A request that is too long comes without its
   * excess arguments: see `lastRefusal`. Throws `ProtocolError`, after which the parser is unusable.
   */
  next(): Buffer[] | undefined {
    this.lastRefusal = undefined;
    for (;;) {
      if (this.#missing === 0) {
        if (this.#offset >= this.#chunk.length) return this.#waitForMore();
        if (this.#chunk[this.#offset] !== asterisk) {
          const line = this.#line('too big inline request');
          if (line === undefined) return undefined;
          const words = this.#wordsOf(line);
          if (words.length > 0) return words;
          continue;
        }
        const count = this.#number('multibulk', 'too big mbulk count string');
        if (count === undefined) return undefined;
        if (count > this.#limits.argumentsMax) throw new ProtocolError('invalid multibulk length');
        if (count <= 0) continue;
        this.#missing = count;
      }
      if (!this.#readArguments()) return undefined;
      const taken = this.#arguments;
      this.#arguments = [];
      this.lastRequestBytes = this.#requestBytes;
      this.lastRefusal = this.#refusal;
      this.#requestBytes = 0;
      this.#refusal = undefined;
      return taken;
    }
  }

  /** Reads arguments until the request is complete; false when more bytes are needed. */
  #readArguments(): boolean {
    while (this.#missing > 0) {
      if (this.#length < 0 && !this.#readLength()) return false;
      if (this.#refusal !== undefined) {
        if (!this.#passOver()) return false;
        continue;
      }
      const argument = this.#readArgument();
      if (argument === undefined) return false;
      this.#arguments.push(argument);
      this.#length = -1;
      this.#missing--;
    }
    return true;
  }

  #readLength(): boolean {
    const first = this.#chunk[this.#offset];
    if (first === undefined) {
      this.#waitForMore();
      return false;
    }
    if (first !== dollar) {
      throw new ProtocolError(`expected '$', got '${printable(first)}'`);
    }
    const length = this.#number('bulk', 'too big bulk count string');
    if (length === undefined) return false;
    if (length < 0 || length > clientLimits.redisPassedOverBytesMax)
      throw new ProtocolError('invalid bulk length');
    this.#length = length;
    if (this.#refusal !== undefined) return true;
    const { argumentBytesMax, requestBytesMax } = this.#limits;
    // Only received bytes count as buffered, but the announced length is checked against the limit.
    this.#requestBytes += argumentOverheadBytes;
    if (length > argumentBytesMax) {
      this.#refusal = `VALUE_TOO_LARGE a value of ${length} bytes is longer than valueBytesMax allows`;
    } else if (this.#requestBytes + length > requestBytesMax) {
      this.#refusal =
        `ERR the arguments of a request have at most ${sizeText(requestBytesMax)} together; ` +
        'send fewer at once';
    }
    return true;
  }

  /** Skips the received part of a refused request's argument and its line end. Returns whether the whole argument has been skipped. */
  #passOver(): boolean {
    const missing = this.#length + 2 - this.#piecesBytes;
    const passed = Math.min(missing, this.#chunk.length - this.#offset);
    this.#offset += passed;
    this.#searchFrom = this.#offset;
    this.#piecesBytes += passed;
    if (passed < missing) return false;
    this.#piecesBytes = 0;
    this.#length = -1;
    this.#missing--;
    return true;
  }

  /** The argument, once it has arrived with its line end; undefined before. */
  #readArgument(): Buffer | undefined {
    const wanted = this.#length - this.#piecesBytes;
    const available = this.#chunk.length - this.#offset;
    if (available < wanted + 2) {
      // A short remainder is joined to the next chunk. A large argument is collected in pieces, so that no byte is copied twice.
      if (this.#length > this.#limits.lineBytesMax && available > 0) {
        const piece = this.#chunk.subarray(this.#offset, this.#offset + Math.min(available, wanted));
        this.#pieces.push(piece);
        this.#piecesBytes += piece.length;
        this.#offset += piece.length;
      }
      return undefined;
    }
    const end = this.#offset + wanted;
    if (this.#chunk[end] !== carriageReturn || this.#chunk[end + 1] !== lineFeed) {
      throw new ProtocolError('expected the line end that closes an argument');
    }
    const last = this.#chunk.subarray(this.#offset, end);
    this.#offset = end + 2;
    this.#searchFrom = this.#offset;
    this.#requestBytes += this.#length;
    if (this.#pieces.length === 0) return last;
    const whole = Buffer.concat([...this.#pieces, last]);
    this.#pieces = [];
    this.#piecesBytes = 0;
    return whole;
  }

  /** The number after the first byte of a line; undefined while the line is incomplete. */
  #number(what: 'multibulk' | 'bulk', tooLong: string): number | undefined {
    const start = this.#offset + 1;
    // Numbers are short and mostly complete, so read the digits before searching for the line end.
    let value = 0;
    let index = start;
    for (; index < this.#chunk.length && index - start < 10; index++) {
      const digit = (this.#chunk[index] ?? 0) - 0x30;
      if (digit < 0 || digit > 9) break;
      value = value * 10 + digit;
    }
    if (
      index > start &&
      this.#chunk[index] === carriageReturn &&
      this.#chunk[index + 1] === lineFeed &&
      (index === start + 1 || this.#chunk[start] !== 0x30)
    ) {
      this.#offset = index + 2;
      this.#searchFrom = this.#offset;
      return value;
    }
    const line = this.#line(tooLong)?.toString('latin1', 1);
    if (line === undefined) return undefined;
    // Only a missing, negative, padded or overlong number gets here.
    if (/^-[1-9]\d{0,9}$/.test(line)) return Number(line);
    throw new ProtocolError(`invalid ${what} length`);
  }

  /** The next line without its end: a line feed, with or without a carriage return before it. */
  #line(tooLong: string): Buffer | undefined {
    const { lineBytesMax } = this.#limits;
    const end = this.#chunk.indexOf(lineFeed, this.#searchFrom);
    if (end < 0 || end - this.#offset > lineBytesMax) {
      if (end >= 0 || this.#chunk.length - this.#offset > lineBytesMax) throw new ProtocolError(tooLong);
      this.#searchFrom = this.#chunk.length;
      return undefined;
    }
    const line = this.#chunk.subarray(
      this.#offset,
      end > this.#offset && this.#chunk[end - 1] === carriageReturn ? end - 1 : end,
    );
    this.#offset = end + 1;
    this.#searchFrom = this.#offset;
    return line;
  }

  #wordsOf(line: Buffer): Buffer[] {
    const words = splitInlineArguments(line);
    if (words === undefined) throw new ProtocolError('unbalanced quotes in request');
    this.lastRequestBytes = line.length + words.length * argumentOverheadBytes;
    return words;
  }

  /** Releases the chunk, which has been read completely. */
  #waitForMore(): undefined {
    this.#chunk = nothing;
    this.#offset = 0;
    this.#searchFrom = 0;
    return undefined;
  }
}

function printable(byte: number): string {
  return byte >= 0x20 && byte <= 0x7e ? String.fromCharCode(byte) : '?';
}
