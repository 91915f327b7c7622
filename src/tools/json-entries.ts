/**
 * Splits input into JSON objects. Besides JSON Lines, it accepts the typical output of formatters and database exports: objects that span
 * several lines, are enclosed in an array, or are separated by commas.
 *
 * The package `stream-json` cannot skip an invalid entry.
 */

import { CommandFailure } from '../program/command-failure.ts';
import type { InputLine } from './line-reader.ts';

const leadingSpace = /^\s*/;
const loneBracket = /^\s*[[\]],?\s*$/;
const loneOpenBrace = /^\s*\{\s*$/;
const trailingComma = /,\s*$/;
const firstBracket = /^\s*\[\s*(?=\{)/;
const lastBracket = /(?<=\})\s*\]\s*$/;
/**
 * Maximum length of a line that can be recognised as a lone bracket or brace. Also the number of bytes examined at each end of a longer
 * line.
 */
const bracketBytesMax = 256;

interface OpenEntry {
  readonly number: number;
  /** The line that closes the entry: a brace with the indentation of the opening brace. */
  readonly closingLine: string;
  readonly parts: Buffer[];
  length: number;
}

/** Yields each object with the number of its first line. Throws `CommandFailure` if a multi-line object exceeds `entryBytesMax`. */
export async function* splitJsonEntries(
  lines: AsyncIterable<InputLine>,
  entryBytesMax: number,
): AsyncGenerator<InputLine> {
  let openEntry: OpenEntry | undefined;
  for await (const { number, bytes } of lines) {
    const text = bytes.length > bracketBytesMax ? '' : bytes.toString('latin1');
    if (openEntry !== undefined) {
      openEntry.parts.push(bytes, lineFeed);
      openEntry.length += bytes.length + 1;
      if (openEntry.length > entryBytesMax) {
        throw new CommandFailure(
          `The entry that starts on line ${openEntry.number} is too large or has no closing brace.`,
        );
      }
      // Formatters indent an object's closing brace to match its opening brace.
      if (text.replace(trailingComma, '').trimEnd() !== openEntry.closingLine) continue;
      yield { number: openEntry.number, bytes: withoutComma(Buffer.concat(openEntry.parts)) };
      openEntry = undefined;
    } else if (loneOpenBrace.test(text)) {
      openEntry = {
        number,
        closingLine: `${leadingSpace.exec(text)?.[0] ?? ''}}`,
        parts: [bytes, lineFeed],
        length: 0,
      };
    } else if (!loneBracket.test(text)) {
      yield { number, bytes: withoutBracket(withoutComma(bytes)) };
    }
  }
  if (openEntry !== undefined) yield { number: openEntry.number, bytes: Buffer.concat(openEntry.parts) };
}

const lineFeed = Buffer.from('\n');

function withoutComma(bytes: Buffer): Buffer {
  const tail = bytes.subarray(-bracketBytesMax).toString('latin1');
  const comma = trailingComma.exec(tail);
  return comma === null ? bytes : bytes.subarray(0, bytes.length - comma[0].length);
}

/**
 * Strips the enclosing array's opening or closing bracket from an entry's line. If the whole array is on one line, it is left unchanged,
 * and the parser rejects it.
 */
function withoutBracket(bytes: Buffer): Buffer {
  const head = bytes.subarray(0, bracketBytesMax).toString('latin1');
  const tail = bytes.subarray(-bracketBytesMax).toString('latin1');
  const [prefixLength, suffixLength] = [
    firstBracket.exec(head)?.[0].length ?? 0,
    lastBracket.exec(tail)?.[0].length ?? 0,
  ];
  return prefixLength > 0 && suffixLength > 0
    ? bytes
    : bytes.subarray(prefixLength, bytes.length - suffixLength);
}
