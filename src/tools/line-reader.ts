/**
 * Reads the lines of a text file, which may be gzipped and may use any line endings.
 * Empty lines are skipped, but they count towards line numbers.
 *
 * `readline` has no limit on a line's length, and splits JSON at U+2028.
 */

import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';

import { errorMessageOf, isError } from '../core/errors.ts';
import { formatSize } from '../core/text/format-size.ts';
import { bomBytesMax, transcodeToUtf8 } from '../platform/text-file.ts';
import { CommandFailure } from '../program/command-failure.ts';

export interface InputLine {
  /** The line number, starting at 1. */
  readonly number: number;
  /** The line in UTF-8, without the line terminator. */
  readonly bytes: Buffer;
}

/** The gzip data are truncated or corrupt. */
class CorruptGzipError extends CommandFailure {}

export type Chunks = AsyncIterable<Buffer>;

const lineFeed = 0x0a;
const carriageReturn = 0x0d;

/**
 * Yields the non-empty lines. Throws `CommandFailure` as soon as a line exceeds `lineBytesMax`, or if the input is corrupt. `name` names
 * the input in that message.
 */
export async function* readLines(
  source: Chunks,
  lineBytesMax: number,
  name = 'The input',
): AsyncGenerator<InputLine> {
  let number = 1;
  let parts: Buffer[] = [];
  let length = 0;
  const flushLine = (): InputLine[] => {
    const bytes = parts.length === 1 ? (parts[0] ?? Buffer.alloc(0)) : Buffer.concat(parts);
    const isEmpty = bytes.every((byte) => byte === 0x20 || byte === 0x09);
    [parts, length] = [[], 0];
    return isEmpty ? [] : [{ number, bytes }];
  };
  const addPart = (part: Buffer): void => {
    parts.push(part);
    length += part.length;
    if (length <= lineBytesMax) return;
    throw new CommandFailure(`Line ${number} exceeds the maximum length of ${formatSize(lineBytesMax)}.`);
  };
  try {
    let isAfterCarriageReturn = false;
    const { head, all } = await peek(await gunzipIfNeeded(source), bomBytesMax);
    for await (const chunk of transcodeToUtf8(head, all)) {
      if (chunk.length === 0) continue;
      // A CR LF that spans two chunks is a single line terminator.
      let from = isAfterCarriageReturn && chunk[0] === lineFeed ? 1 : 0;
      isAfterCarriageReturn = chunk.at(-1) === carriageReturn;
      for (const end of lineEnds(chunk, from)) {
        if (end < from) continue;
        addPart(chunk.subarray(from, end));
        yield* flushLine();
        number++;
        from = end + (chunk[end] === carriageReturn && chunk[end + 1] === lineFeed ? 2 : 1);
      }
      if (from < chunk.length) addPart(chunk.subarray(from));
    }
  } catch (error) {
    if (error instanceof CommandFailure && !(error instanceof CorruptGzipError)) throw error;
    const cause = error instanceof CorruptGzipError ? error.cause : error;
    const position = number === 1 ? '' : ` after line ${number - 1}`;
    throw new CommandFailure(`${name} cannot be read${position}: ${errorMessageOf(cause)}`, { cause });
  }
  yield* flushLine();
}

/** The positions of all CR and LF bytes in a chunk, in order. */
function* lineEnds(chunk: Buffer, from: number): Generator<number> {
  let lineFeedIndex = chunk.indexOf(lineFeed, from);
  let carriageReturnIndex = chunk.indexOf(carriageReturn, from);
  while (lineFeedIndex >= 0 || carriageReturnIndex >= 0) {
    if (carriageReturnIndex < 0 || (lineFeedIndex >= 0 && lineFeedIndex < carriageReturnIndex)) {
      yield lineFeedIndex;
      lineFeedIndex = chunk.indexOf(lineFeed, lineFeedIndex + 1);
    } else {
      yield carriageReturnIndex;
      carriageReturnIndex = chunk.indexOf(carriageReturn, carriageReturnIndex + 1);
    }
  }
}

/**
 * Decompresses the input if it is in gzip format. Iterating over the result throws `CommandFailure` if the gzip data are truncated or
 * corrupt.
 */
export async function gunzipIfNeeded(source: Chunks): Promise<Chunks> {
  const { head, all } = await peek(source);
  if (head[0] !== 0x1f || head[1] !== 0x8b) return all;
  // Errors reach the caller when it iterates over the result.
  return mapZlibErrors(pipeline(Readable.from(all), createGunzip(), () => undefined));
}

/** Passes the chunks through, and converts zlib errors to `CorruptGzipError`. */
async function* mapZlibErrors(chunks: Chunks): AsyncGenerator<Buffer> {
  try {
    yield* chunks;
  } catch (error) {
    if (!isError(error) || !('errno' in error) || 'syscall' in error) throw error;
    throw new CorruptGzipError(`The compressed input is truncated or corrupt: ${error.message}.`, {
      cause: error,
    });
  }
}

/** Peeks at the input: `head` is its first `headBytes` bytes (fewer if it is shorter), and `all` still yields every byte. */
export async function peek(
  source: Chunks,
  headBytes = 3,
): Promise<{ readonly head: Buffer; readonly all: Chunks }> {
  const chunks = source[Symbol.asyncIterator]();
  const peekedChunks: Buffer[] = [];
  let length = 0;
  while (length < headBytes) {
    const next = await chunks.next();
    if (next.done === true) break;
    peekedChunks.push(next.value);
    length += next.value.length;
  }
  const allChunks = async function* (): AsyncGenerator<Buffer> {
    yield* peekedChunks;
    for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) yield next.value;
  };
  return { head: Buffer.concat(peekedChunks).subarray(0, headBytes), all: allChunks() };
}
