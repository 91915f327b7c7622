/** Splits an input line into command arguments, following the quoting and escaping rules of `redis-cli`. */

import { fromBytes, toBytes } from './key-names.ts';

/** Matches one argument: unquoted text, optionally followed by one quoted part. */
const argPattern = /([^ \t\r\n"']*)(?:"((?:\\.|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?:[ \t\r\n]+|$)/suy;
const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\u0007' };

/** Splits a line into arguments. Throws if a quote is left open, or if a closing quote is directly followed by more text. */
export function parseArgs(line: string): readonly string[] {
  const text = line.trimStart();
  const args: string[] = [];
  for (argPattern.lastIndex = 0; argPattern.lastIndex < text.length;) {
    const match = argPattern.exec(text);
    if (match === null)
      throw new Error(
        'Invalid argument(s): each quote must be closed, and the closing quote must end the argument',
      );
    const [, bare = '', double, single = ''] = match;
    args.push(
      double === undefined
        ? bare + single.replaceAll("\\'", "'")
        : fromBytes(Uint8Array.from([...toBytes(bare), ...unescapeBytes(double)])),
    );
  }
  return args;
}

/** Decodes the escapes in a double-quoted string into bytes. `\xNN` denotes one byte, not one character. */
function unescapeBytes(quoted: string): readonly number[] {
  return [...quoted.matchAll(/\\x([\da-fA-F]{2})|\\(.)|[^\\]+/gsu)].flatMap(([plain, hex, escaped]) => {
    if (hex !== undefined) return Number.parseInt(hex, 16);
    return [...toBytes(escaped === undefined ? plain : (escapes[escaped] ?? escaped))];
  });
}
