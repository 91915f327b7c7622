/** Shows control characters, which browsers hide or draw as boxes, as escapes of their bytes. The command line accepts the same `\x06`. */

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

/** Reverses `escapeName`, so that a name can be searched as it is shown. */
export function unescapeName(text: string): string {
  return text.replaceAll(/(?:\\x[\da-f]{2})+/gi, (escapes) =>
    new TextDecoder().decode(
      Uint8Array.from(escapes.split(/\\x/i).slice(1), (hex) => Number.parseInt(hex, 16)),
    ),
  );
}
