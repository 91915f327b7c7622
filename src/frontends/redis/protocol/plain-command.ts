/**
 * A shortcut of the parser: recognises `GET key` and `SET key value` in the received bytes, in the form that client libraries send:
 *
 *   *2 CRLF $3 CRLF GET CRLF $<length> CRLF <key> CRLF
 *   *3 CRLF $3 CRLF SET CRLF $<length> CRLF <key> CRLF $<length> CRLF <value> CRLF
 *
 * These two commands make up most pipelines. Allocating an array of arguments and looking up the command name would cost more than the rest
 * of the frontend's work on such a request. The shortcut never rejects a request. Incomplete, oversized or differently encoded requests
 * fall back to the general parser in `request-parser.ts`. Both parsers must read the same key and value from the same bytes.
 */

import { argumentOverheadBytes, type RequestLimits } from '../redis-limits.ts';

const asterisk = 0x2a;
const dollar = 0x24;
const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const digitZero = 0x30;
/** ORing this bit into a byte converts an upper-case ASCII letter to lower case. It never turns a non-letter into a letter. */
const lowerCaseBit = 0x20;
const letters = { g: 0x67, s: 0x73, e: 0x65, t: 0x74 } as const;
const commandNames = {
  lowerCase: { read: [Buffer.from('get')], write: [Buffer.from('set')] },
  upperCase: { read: [Buffer.from('GET')], write: [Buffer.from('SET')] },
} as const;
const emptyBuffer: Buffer = Buffer.alloc(0);
/** The length of the fixed prefix: the array header and the command name. */
const headerBytes = '*2\r\n$3\r\nGET\r\n'.length;
const requestBytesMin = headerBytes + '$0\r\n\r\n'.length;
/** The maximum digits in an argument length. Longer numbers are left to the general parser, which rejects them. */
const digitsMax = 9;

/**
 * Reads `GET` and `SET` commands, one at a time. The reader's own fields describe the last command read, because allocating an object per
 * command would double the cost.
 */
export class PlainCommandReader {
  readonly #limits: RequestLimits;
  access: 'read' | 'write' = 'read';
  /** The command's name, in upper or lower case as it was sent. */
  nameArgs: readonly Buffer[] = commandNames.lowerCase.read;
  /** The received chunk, and the position of the key in it. */
  source = emptyBuffer;
  keyStart = 0;
  keyLength = 0;
  /** The position of the value in the chunk, for `SET`. */
  valueStart = 0;
  valueLength = 0;
  /** The position of the next request. */
  end = 0;
  /** The size of the request in bytes, including a fixed overhead per argument. */
  requestBytes = 0;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
  }

  /** Tries to read a complete `GET key` or `SET key value` at `start`, and returns whether it succeeded. */
  read(chunk: Buffer, start: number): boolean {
    if (chunk.length - start < requestBytesMin) return false;
    const isWrite = chunk[start + 1] === digitZero + 3;
    if (!matchesHeader(chunk, start, isWrite)) return false;
    this.end = start + headerBytes;
    this.requestBytes = 'GET'.length + argumentOverheadBytes;
    this.keyLength = this.#readArgument(chunk);
    if (this.keyLength < 0) return false;
    this.keyStart = this.end - 2 - this.keyLength;
    this.access = isWrite ? 'write' : 'read';
    this.nameArgs =
      commandNames[((chunk[start + 8] ?? 0) & lowerCaseBit) === 0 ? 'upperCase' : 'lowerCase'][this.access];
    this.source = chunk;
    if (!isWrite) return true;
    this.valueLength = this.#readArgument(chunk);
    this.valueStart = this.end - 2 - this.valueLength;
    return this.valueLength >= 0;
  }

  /**
   * Reads the argument at `end`, advances `end` past it, and returns its length. Returns -1 if the general parser must handle the request.
   */
  #readArgument(chunk: Buffer): number {
    const { argumentBytesMax, requestBytesMax } = this.#limits;
    const chunkLength = chunk.length;
    let index = this.end;
    if (index >= chunkLength || chunk[index] !== dollar) return -1;
    const digitsStart = ++index;
    let length = 0;
    for (; index < chunkLength && index - digitsStart < digitsMax; index++) {
      const digit = (chunk[index] ?? 0) - digitZero;
      if (digit < 0 || digit > 9) break;
      length = length * 10 + digit;
    }
    const hasLeadingZero = index - digitsStart > 1 && chunk[digitsStart] === digitZero;
    const end = index + 2 + length;
    if (index === digitsStart || hasLeadingZero || end + 2 > chunkLength) return -1;
    if (!isLineEnd(chunk, index) || !isLineEnd(chunk, end)) return -1;
    this.requestBytes += length + argumentOverheadBytes;
    if (length > argumentBytesMax || this.requestBytes > requestBytesMax) return -1;
    this.end = end + 2;
    return length;
  }
}

/** Whether the bytes at `start` begin a two-element `GET` or a three-element `SET` request. The name is case-insensitive. */
function matchesHeader(chunk: Buffer, start: number, isWrite: boolean): boolean {
  return (
    ((chunk[start + 8] ?? 0) | lowerCaseBit) === (isWrite ? letters.s : letters.g) &&
    ((chunk[start + 9] ?? 0) | lowerCaseBit) === letters.e &&
    ((chunk[start + 10] ?? 0) | lowerCaseBit) === letters.t &&
    chunk[start] === asterisk &&
    (isWrite || chunk[start + 1] === digitZero + 2) &&
    isLineEnd(chunk, start + 2) &&
    chunk[start + 4] === dollar &&
    chunk[start + 5] === digitZero + 3 &&
    isLineEnd(chunk, start + 6) &&
    isLineEnd(chunk, start + 11)
  );
}

function isLineEnd(chunk: Buffer, index: number): boolean {
  return chunk[index] === carriageReturn && chunk[index + 1] === lineFeed;
}
