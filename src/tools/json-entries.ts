/**
 * Splits input into JSON objects. Besides JSON Lines it accepts what formatters and database exports produce: objects over several
 * lines, in an array, separated by commas.
 */

import { CommandFailure } from '../program/command-failure.ts';
import type { WrittenLine } from './written-lines.ts';

const space = /^\s*/;
const onlyBracket = /^\s*[[\]],?\s*$/;
const openObject = /^\s*\{\s*$/;
const lastComma = /,\s*$/;
const firstBracket = /^\s*\[\s*(?=\{)/;
const lastBracket = /(?<=\})\s*\]\s*$/;
/** Longer lines are not checked for being a lone bracket with whitespace around it. */
const bracketBytesMax = 256;

interface OpenEntry {
  readonly number: number;
  /** The line that closes the entry: a brace with the indentation of the opening brace. */
  readonly end: string;
  readonly parts: Buffer[];
  length: number;
}

/** Each entry has the number of its first line. Throws `CommandFailure` for an entry over the limit. */
export async function* jsonEntries(
  lines: AsyncIterable<WrittenLine>,
  entryBytesMax: number,
): AsyncGenerator<WrittenLine> {
  let open: OpenEntry | undefined;
  for await (const { number, bytes } of lines) {
    const text = bytes.length > bracketBytesMax ? '' : bytes.toString('latin1');
    if (open !== undefined) {
      open.parts.push(bytes, lineFeed);
      open.length += bytes.length + 1;
      if (open.length > entryBytesMax) {
        throw new CommandFailure(`The entry that begins in line ${open.number} has no end.`);
      }
      // A formatter closes an object at the indentation at which it opened it.
      if (text.replace(lastComma, '').trimEnd() !== open.end) continue;
      yield { number: open.number, bytes: withoutComma(Buffer.concat(open.parts)) };
      open = undefined;
    } else if (openObject.test(text)) {
      open = { number, end: `${space.exec(text)?.[0] ?? ''}}`, parts: [bytes, lineFeed], length: 0 };
    } else if (!onlyBracket.test(text)) {
      yield { number, bytes: withoutBracket(withoutComma(bytes)) };
    }
  }
  if (open !== undefined) yield { number: open.number, bytes: Buffer.concat(open.parts) };
}

const lineFeed = Buffer.from('\n');

function withoutComma(bytes: Buffer): Buffer {
  const end = bytes.subarray(-bracketBytesMax).toString('latin1');
  const comma = lastComma.exec(end);
  return comma === null ? bytes : bytes.subarray(0, bytes.length - comma[0].length);
}

/**
 * Removes a bracket of the enclosing array from the line of an entry. An array on a single line is left as it is, and the parser
 * reports it.
 */
function withoutBracket(bytes: Buffer): Buffer {
  const start = bytes.subarray(0, bracketBytesMax).toString('latin1');
  const end = bytes.subarray(-bracketBytesMax).toString('latin1');
  const [first, last] = [firstBracket.exec(start)?.[0].length ?? 0, lastBracket.exec(end)?.[0].length ?? 0];
  return first > 0 && last > 0 ? bytes : bytes.subarray(first, bytes.length - last);
}
