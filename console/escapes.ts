/** Shows binary data, and control characters, which browsers hide or draw as boxes, as escapes. The command line accepts the same `\x06`. */

import { isBinary, toBytes } from './key-names.ts';

const unprintablePattern = /[\p{Cc}\p{Cs}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** The result is only for display: it does not identify a key. */
export function escapeName(name: string): string {
  return name.replaceAll(unprintablePattern, (character) =>
    Array.from(toBytes(character), (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join(''),
  );
}

/** Like `escapeName`, but keeps what lays out a text: tabs, line breaks and bidirectional marks. */
export function escapeValue(text: string): string {
  return isBinary(text) ? escapeName(text) : text.replaceAll(/(?![\t\r\n])\p{Cc}/gu, escapeName);
}

/** Formats text as an argument of the command line. */
export function quote(text: string): string {
  return `"${escapeName(text.replaceAll(/["\\]/g, String.raw`\$&`))}"`;
}

/** Formats a key's name. A name that needs escapes is quoted, so that it can be copied into the command line. */
export function formatName(name: string): string {
  return escapeName(name) === name ? name : quote(name);
}
