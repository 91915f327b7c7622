/**
 * Decodes a text file written by a person, in the encoding that the editor chose.
 *
 * A byte-order mark tells UTF-8 from UTF-16. Without a mark, a zero byte in the first character means UTF-16, since these files
 * all begin with an ASCII character. Any other encoding is refused, because a guess would silently change names.
 */

/** Throws an error whose message completes "cannot be read: " and tells the user the remedy. */
export function decodeWrittenText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (error) {
    throw new Error(`it is not valid ${encoding.toUpperCase()}; save it as UTF-8`, { cause: error });
  }
}

function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}
