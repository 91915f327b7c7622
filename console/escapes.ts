/** Shows control characters, which browsers hide or draw as boxes, as escapes of their bytes. The command line accepts the same `\x06`. */

import { toKeyBytes } from './key-names.ts';

const controlPattern = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** The result is only for display: it does not identify a key. */
export function escapeName(name: string): string {
  return name.replaceAll(controlPattern, (character) =>
    encodeURIComponent(character).toLowerCase().replaceAll('%', '\\x'),
  );
}

/** Like `escapeName`, but keeps what lays out a text: tabs, line breaks and bidirectional marks. */
export function escapeValue(text: string): string {
  return text.replaceAll(/(?![\t\r\n])\p{Cc}/gu, escapeName);
}

/** Decodes bytes as UTF-8 if they are valid. Otherwise escapes every byte that is not printable ASCII. */
export function escapeBytes(bytes: Uint8Array, escapeText = (text: string): string => text): string {
  try {
    return escapeName(escapeText(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)));
  } catch {
    return escapeText(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')).replaceAll(
      /[^ -~]/g,
      (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`,
    );
  }
}

/** Formats bytes as an argument of the command line. */
export function quoteBytes(bytes: Uint8Array): string {
  return `"${escapeBytes(bytes, (text) => text.replaceAll(/["\\]/g, String.raw`\$&`))}"`;
}

/** Formats a key's display name. A name that needs escapes is quoted, so that it can be copied into the command line. */
export function formatName(name: string): string {
  try {
    return name.startsWith('base64:') || escapeName(name) !== name ? quoteBytes(toKeyBytes(name)) : name;
  } catch {
    // The user has typed invalid base64, which the key's view reports.
    return name;
  }
}
