/** The two strings in a record: the actor and the media type of the value. Both are sent in HTTP headers. */

import { StoreError } from '../errors.ts';
import { StringInterner } from './string-interner.ts';

export const shortTextMax = 255;

type CharacterFilter = (code: number) => boolean;

/** Intern tables for actors and content types, shared by all records and fingerprints. */
export const actorInterner = new StringInterner(isActorCharacter);
export const contentTypeInterner = new StringInterner(isPrintable);

/** Throws `RECORD_INVALID` for an invalid actor. */
export function checkActor(actor: string): void {
  if (actor.length === 0 || actor.length > shortTextMax) {
    throw new StoreError(
      'RECORD_INVALID',
      `a writer id (actor) must be 1 to ${shortTextMax} bytes long, not ${actor.length}`,
    );
  }
  if (!hasOnlyAllowedChars(actor, isActorCharacter)) throw unprintableError();
}

/** Throws `RECORD_INVALID` for an invalid content type. */
export function checkContentType(contentType: string): void {
  if (contentType.length > shortTextMax) {
    throw new StoreError(
      'RECORD_INVALID',
      `a content type must be at most ${shortTextMax} bytes long, not ${contentType.length}`,
    );
  }
  if (!hasOnlyAllowedChars(contentType, isPrintable)) throw unprintableError();
}

function hasOnlyAllowedChars(text: string, isAllowed: CharacterFilter): boolean {
  for (let index = 0; index < text.length; index++) if (!isAllowed(text.charCodeAt(index))) return false;
  return true;
}

/** Writes a string that has already been validated. */
export function writeText(bytes: Uint8Array, offset: number, text: string): void {
  for (let index = 0; index < text.length; index++) bytes[offset + index] = text.charCodeAt(index);
}

/** Reads and interns a string. Throws `RECORD_INVALID` if it contains an invalid character. The caller must check the bounds. */
export function readText(
  interner: StringInterner,
  bytes: Uint8Array,
  offset: number,
  length: number,
): string {
  const text = interner.read(bytes, offset, length);
  if (text === undefined) throw unprintableError();
  return text;
}

function unprintableError(): StoreError {
  return new StoreError(
    'RECORD_INVALID',
    'the content type and writer id (actor) must be printable ASCII, and the writer id must not contain spaces or double quotes',
  );
}

/** Only printable ASCII is allowed, because a line break would permit HTTP header injection. */
function isPrintable(code: number): boolean {
  return code >= 0x20 && code <= 0x7e;
}

/** An actor appears inside a quoted ETag, so it must not contain double quotes or spaces. */
function isActorCharacter(code: number): boolean {
  return isPrintable(code) && code !== 0x20 && code !== 0x22;
}
