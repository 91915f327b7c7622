/**
 * Decodes a hand-edited text file, which an editor may have saved as UTF-8 or UTF-16.
 *
 * A byte order mark (BOM) selects the encoding. Without a BOM, a zero byte in the first character means UTF-16, since these files all begin
 * with an ASCII character. Other encodings are rejected, because a wrong guess would silently corrupt names.
 */

/** Decodes the file's bytes. On failure, throws an error whose message is meant to follow "cannot be read: " and includes the remedy. */
export function decodeTextFile(bytes: Uint8Array): string {
  const encoding = detectEncoding(bytes);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (error) {
    throw new Error(`it is not valid ${encoding.toUpperCase()}; save it as UTF-8`, { cause: error });
  }
}

function detectEncoding([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}
