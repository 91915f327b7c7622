/**
 * Parses Redis requests from a byte stream, in multibulk (`*2\r\n$3\r\nGET\r\n$1\r\na\r\n`) or inline format.
 *
 * The caller pushes bytes as they arrive, and reads complete requests one at a time. Bytes are not parsed until the caller asks for the
 * next request.
 *
 * Arguments are views into the pushed chunks, so a chunk must not be modified after it is pushed. An argument is copied only if it spans
 * chunks. While waiting for more bytes, the parser holds at most one partial request, whose size is bounded by `RequestLimits`. The result
 * does not depend on where the stream is split. The limits and error messages follow Redis (`networking.c`).
 *
 * `redis-parser` and `hiredis` parse replies, not requests. They support neither inline commands nor size limits, and cannot pause in the
 * middle of a received chunk.
 */

import { clientLimits } from '../../serving/client-limits.ts';
import { splitInlineArguments } from './inline-arguments.ts';
import { argumentOverheadBytes, type RequestLimits } from '../redis-limits.ts';
import { formatSize } from '../../core/text/format-size.ts';

/** Thrown when the input is not a valid request. The rest of the stream cannot be parsed. */
export class ProtocolError extends Error {}

const asterisk = 0x2a;
const dollar = 0x24;
const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const emptyBuffer: Buffer = Buffer.alloc(0);

/** A request with at most this many arguments is parsed without asking `tryAdmit`. */
const unmeteredArgumentsMax = 64;

export class RequestParser {
  readonly #limits: RequestLimits;
  #chunk = emptyBuffer;
  #offset = 0;
  /** The position at which the search for a line ending resumes. It prevents rescanning a line that arrives in many chunks. */
  #searchFrom = 0;
  #arguments: Buffer[] = [];
  /** The number of arguments of the current request that are still to be read; 0 between requests. */
  #remainingArguments = 0;
  /** Length of the current argument; -1 while it is unknown. */
  #argumentLength = -1;
  /** The pieces of the current argument that have arrived so far. */
  #fragments: Buffer[] = [];
  #fragmentBytes = 0;
  /** Size of the current request so far: its complete arguments, and the overhead of each. */
  #requestBytes = 0;
  /** The error for the current request, if it exceeds a size limit. The rest of the request is then skipped. */
  #refusal: string | undefined;
  /** The size in bytes of the last request returned, including a fixed overhead per argument. */
  lastRequestBytes = 0;
  /**
   * The error to send to the client if the last request exceeded a size limit. Such a request is returned without its trailing arguments.
   */
  lastRefusal: string | undefined = undefined;

  /** Whether the current request has many arguments, and has not been admitted yet. */
  isAwaitingAdmission = false;
  readonly #tryAdmit: (count: number) => boolean;

  /**
   * Each parsed argument takes heap. So before the arguments of a long request are parsed, `tryAdmit` is called with their number. If it
   * returns false, `next` returns undefined, and asks again at its next call.
   */
  constructor(limits: RequestLimits, tryAdmit: (count: number) => boolean = () => true) {
    this.#tryAdmit = tryAdmit;
    this.#limits = limits;
  }

  /** The number of bytes buffered for requests that have not been returned yet. */
  get bufferedBytes(): number {
    const fragmentBytes = this.#refusal === undefined ? this.#fragmentBytes : 0;
    return this.#chunk.length - this.#offset + this.#requestBytes + fragmentBytes;
  }

  /** Whether a request has begun but is incomplete. */
  get isPartial(): boolean {
    return this.#remainingArguments > 0 || this.#offset < this.#chunk.length;
  }

  /** Adds received bytes. The parser takes ownership of the chunk, so the caller must not modify it. */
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
   * Consumes the next complete request and returns its arguments, starting with the command name. Returns undefined if more bytes are
   * needed. Empty requests are skipped. An oversized request is returned truncated, and `lastRefusal` is set. Throws `ProtocolError`, after
   * which the parser is unusable.
   */
  next(): Buffer[] | undefined {
    this.lastRefusal = undefined;
    for (;;) {
      if (this.#remainingArguments === 0) {
        if (this.#offset >= this.#chunk.length) return this.#releaseChunk();
        if (this.#chunk[this.#offset] !== asterisk) {
          const line = this.#readLine('too big inline request');
          if (line === undefined) return undefined;
          const args = this.#parseInline(line);
          if (args.length > 0) return args;
          continue;
        }
        const count = this.#readNumber('multibulk', 'too big mbulk count string');
        if (count === undefined) return undefined;
        if (count > this.#limits.argumentsMax) throw new ProtocolError('invalid multibulk length');
        if (count <= 0) continue;
        this.#remainingArguments = count;
        this.isAwaitingAdmission = count > unmeteredArgumentsMax;
      }
      if (this.isAwaitingAdmission) {
        if (!this.#tryAdmit(this.#remainingArguments)) return undefined;
        this.isAwaitingAdmission = false;
      }
      if (!this.#readArguments()) return undefined;
      const request = this.#arguments;
      this.#arguments = [];
      this.lastRequestBytes = this.#requestBytes;
      this.lastRefusal = this.#refusal;
      this.#requestBytes = 0;
      this.#refusal = undefined;
      return request;
    }
  }

  /** Refuses the request that awaits admission. Its arguments are skipped, and it is returned with `lastRefusal` set to `error`. */
  refuse(error: string): void {
    this.isAwaitingAdmission = false;
    this.#refusal = error;
  }

  /** Releases the buffered input. The parser is unusable afterwards. */
  discard(): void {
    this.#releaseChunk();
    this.#arguments = [];
    this.#fragments = [];
    this.#fragmentBytes = this.#requestBytes = 0;
  }

  /** Reads arguments until the request is complete. Returns false if more bytes are needed. */
  #readArguments(): boolean {
    while (this.#remainingArguments > 0) {
      if (this.#argumentLength < 0 && !this.#readLength()) return false;
      if (this.#refusal !== undefined) {
        if (!this.#skipArgument()) return false;
        continue;
      }
      const argument = this.#readArgument();
      if (argument === undefined) return false;
      this.#arguments.push(argument);
      this.#argumentLength = -1;
      this.#remainingArguments--;
    }
    return true;
  }

  #readLength(): boolean {
    const typeByte = this.#chunk[this.#offset];
    if (typeByte === undefined) {
      this.#releaseChunk();
      return false;
    }
    if (typeByte !== dollar) {
      throw new ProtocolError(`expected '$', got '${toPrintable(typeByte)}'`);
    }
    const length = this.#readNumber('bulk', 'too big bulk count string');
    if (length === undefined) return false;
    if (length < 0 || length > clientLimits.redisSkippedBytesMax)
      throw new ProtocolError('invalid bulk length');
    this.#argumentLength = length;
    if (this.#refusal !== undefined) return true;
    const { argumentBytesMax, requestBytesMax } = this.#limits;
    // Check the declared length against the limit now, but add it to `#requestBytes` only once the bytes have arrived.
    this.#requestBytes += argumentOverheadBytes;
    if (length > argumentBytesMax) {
      this.#refusal = `VALUE_TOO_LARGE a value of ${length} bytes exceeds the valueBytesMax limit`;
    } else if (this.#requestBytes + length > requestBytesMax) {
      this.#refusal =
        `ERR the arguments of the request exceed ${formatSize(requestBytesMax)} in total; ` +
        'split it into smaller requests';
    }
    return true;
  }

  /**
   * Skips the available bytes of the current argument, because the request was rejected. Returns true once the whole argument and its CRLF
   * have been skipped.
   */
  #skipArgument(): boolean {
    const missingBytes = this.#argumentLength + 2 - this.#fragmentBytes;
    const skippedBytes = Math.min(missingBytes, this.#chunk.length - this.#offset);
    this.#offset += skippedBytes;
    this.#searchFrom = this.#offset;
    this.#fragmentBytes += skippedBytes;
    if (skippedBytes < missingBytes) return false;
    this.#fragmentBytes = 0;
    this.#argumentLength = -1;
    this.#remainingArguments--;
    return true;
  }

  /** Returns the current argument, or undefined until both the argument and its CRLF have arrived. */
  #readArgument(): Buffer | undefined {
    const neededBytes = this.#argumentLength - this.#fragmentBytes;
    const availableBytes = this.#chunk.length - this.#offset;
    if (availableBytes < neededBytes + 2) {
      // A small partial argument is left in place, and `push` joins it to the next chunk. A large argument is collected in pieces instead,
      // so that no byte is copied twice.
      if (this.#argumentLength > this.#limits.lineBytesMax && availableBytes > 0) {
        const fragment = this.#chunk.subarray(
          this.#offset,
          this.#offset + Math.min(availableBytes, neededBytes),
        );
        this.#fragments.push(fragment);
        this.#fragmentBytes += fragment.length;
        this.#offset += fragment.length;
      }
      return undefined;
    }
    const end = this.#offset + neededBytes;
    if (this.#chunk[end] !== carriageReturn || this.#chunk[end + 1] !== lineFeed) {
      throw new ProtocolError('expected CRLF after an argument');
    }
    const lastFragment = this.#chunk.subarray(this.#offset, end);
    this.#offset = end + 2;
    this.#searchFrom = this.#offset;
    this.#requestBytes += this.#argumentLength;
    if (this.#fragments.length === 0) return lastFragment;
    const argument = Buffer.concat([...this.#fragments, lastFragment]);
    this.#fragments = [];
    this.#fragmentBytes = 0;
    return argument;
  }

  /** Reads the number in a `*` or `$` header line. Returns undefined while the line is incomplete. */
  #readNumber(kind: 'multibulk' | 'bulk', overflowMessage: string): number | undefined {
    const start = this.#offset + 1;
    // The number is short and its line is usually complete, so parse the digits without first searching for the line ending.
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
    const line = this.#readLine(overflowMessage)?.toString('latin1', 1);
    if (line === undefined) return undefined;
    // Only a missing, negative, zero-padded or overlong number reaches this point.
    if (/^-[1-9]\d{0,9}$/.test(line)) return Number(line);
    throw new ProtocolError(`invalid ${kind} length`);
  }

  /** Reads the next line, without its LF or CRLF ending. Returns undefined while the line is incomplete. */
  #readLine(overflowMessage: string): Buffer | undefined {
    const { lineBytesMax } = this.#limits;
    const end = this.#chunk.indexOf(lineFeed, this.#searchFrom);
    if (end < 0 || end - this.#offset > lineBytesMax) {
      if (end >= 0 || this.#chunk.length - this.#offset > lineBytesMax)
        throw new ProtocolError(overflowMessage);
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

  #parseInline(line: Buffer): Buffer[] {
    const args = splitInlineArguments(line);
    if (args === undefined) throw new ProtocolError('unbalanced quotes in request');
    this.lastRequestBytes = line.length + args.length * argumentOverheadBytes;
    return args;
  }

  /** Releases the fully consumed chunk. */
  #releaseChunk(): undefined {
    this.#chunk = emptyBuffer;
    this.#offset = 0;
    this.#searchFrom = 0;
    return undefined;
  }
}

function toPrintable(byte: number): string {
  return byte >= 0x20 && byte <= 0x7e ? String.fromCharCode(byte) : '?';
}
