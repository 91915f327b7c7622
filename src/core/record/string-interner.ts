/**
 * Interns the short strings that nearly all records share, such as writer ids (actors) and content types. Creating these strings would
 * otherwise dominate the cost of decoding a small record. Interned strings also compare faster.
 */

import { outOfRange } from '../errors.ts';

type CharacterFilter = (code: number) => boolean;

const slotCount = 256;

export class StringInterner {
  readonly #isAllowed: CharacterFilter;
  /** The last string read for each hash slot. */
  readonly #texts = new Array<string>(slotCount).fill('');

  /** `isAllowed` selects the valid character codes. */
  constructor(isAllowed: CharacterFilter) {
    this.#isAllowed = isAllowed;
  }

  /** Returns the interned string for these bytes; undefined if they contain an invalid character. The caller must check the bounds. */
  read(bytes: Uint8Array, offset: number, length: number): string | undefined {
    if (length === 0) return '';
    const slot = hashSlot(bytes, offset, length);
    const cached = this.#texts[slot] ?? '';
    if (cached.length === length && equalsText(bytes, offset, cached)) return cached;
    let text = '';
    for (let index = 0; index < length; index++) {
      const code = bytes[offset + index] ?? outOfRange();
      if (!this.#isAllowed(code)) return undefined;
      text += String.fromCharCode(code);
    }
    this.#texts[slot] = text;
    return text;
  }
}

/** Hashes only the length, the last byte and the middle byte. Actors usually differ in their last bytes, and content types in length. */
function hashSlot(bytes: Uint8Array, offset: number, length: number): number {
  const last = offset + length - 1;
  return (
    ((bytes[last] ?? outOfRange()) * 31 + (bytes[last - (length >>> 1)] ?? outOfRange()) * 7 + length) &
    (slotCount - 1)
  );
}

function equalsText(bytes: Uint8Array, offset: number, text: string): boolean {
  for (let index = 0; index < text.length; index++) {
    if (bytes[offset + index] !== text.charCodeAt(index)) return false;
  }
  return true;
}
