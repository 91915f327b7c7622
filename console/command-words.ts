/** Splits an input line into command arguments, following the quoting and escaping rules of `redis-cli`. */

import { base64Of } from './key-names.ts';
import type { Word } from './node.ts';

/** Matches one argument: unquoted text, optionally followed by one quoted part. */
const word = /([^ \t\r\n"']*)(?:"((?:\\.|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?:[ \t\r\n]+|$)/suy;
const letters: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\u0007' };

/** Splits a line into arguments. Throws if a quote is left open, or if a closing quote is directly followed by more text. */
export function wordsOf(line: string): readonly Word[] {
  const text = line.trimStart();
  const words: Word[] = [];
  for (word.lastIndex = 0; word.lastIndex < text.length;) {
    const match = word.exec(text);
    if (match === null)
      throw new Error(
        'Invalid argument(s): each quote must be closed, and the closing quote must end the argument',
      );
    const [, bare = '', double, single = ''] = match;
    words.push(
      double === undefined
        ? bare + single.replaceAll("\\'", "'")
        : wordOfBytes([...bytesOf(bare), ...unescaped(double)]),
    );
  }
  return words;
}

/** Decodes the escapes in a double-quoted string into bytes. `\xNN` denotes one byte, not one character. */
function unescaped(quoted: string): readonly number[] {
  return [...quoted.matchAll(/\\x([\da-fA-F]{2})|\\(.)|[^\\]+/gsu)].flatMap(([plain, hex, escaped]) => {
    if (hex !== undefined) return Number.parseInt(hex, 16);
    return [...bytesOf(escaped === undefined ? plain : (letters[escaped] ?? escaped))];
  });
}

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

function wordOfBytes(numbers: readonly number[]): Word {
  const bytes = Uint8Array.from(numbers);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return { base64: base64Of(bytes) };
  }
}
