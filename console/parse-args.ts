/** Splits an input line into command arguments, following the quoting and escaping rules of `redis-cli`. */

import { toBase64 } from './key-names.ts';
import type { Arg } from './api-client.ts';

/** Matches one argument: unquoted text, optionally followed by one quoted part. */
const argPattern = /([^ \t\r\n"']*)(?:"((?:\\.|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?:[ \t\r\n]+|$)/suy;
const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\u0007' };

/** Splits a line into arguments. Throws if a quote is left open, or if a closing quote is directly followed by more text. */
export function parseArgs(line: string): readonly Arg[] {
  const text = line.trimStart();
  const args: Arg[] = [];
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
        : bytesToArg([...encodeUtf8(bare), ...unescapeBytes(double)]),
    );
  }
  return args;
}

/** Decodes the escapes in a double-quoted string into bytes. `\xNN` denotes one byte, not one character. */
function unescapeBytes(quoted: string): readonly number[] {
  return [...quoted.matchAll(/\\x([\da-fA-F]{2})|\\(.)|[^\\]+/gsu)].flatMap(([plain, hex, escaped]) => {
    if (hex !== undefined) return Number.parseInt(hex, 16);
    return [...encodeUtf8(escaped === undefined ? plain : (escapes[escaped] ?? escaped))];
  });
}

function encodeUtf8(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

function bytesToArg(numbers: readonly number[]): Arg {
  const bytes = Uint8Array.from(numbers);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return { base64: toBase64(bytes) };
  }
}
