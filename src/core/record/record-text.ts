/** The two strings in a record: the actor (the writer's id) and the media type of the value. Both are sent in HTTP headers. */

import { StoreError } from '../errors.ts';
import { SharedTexts } from './shared-text.ts';

export const shortTextMax = 255;

type IsAllowed = (code: number) => boolean;

/** Shared by all records and digests. */
export const actorTexts = new SharedTexts(isActorCharacter);
export const contentTypes = new SharedTexts(isPrintable);

/** Throws `RECORD_INVALID` for an invalid actor. */
export function checkActor(actor: string): void {
  if (actor.length === 0 || actor.length > shortTextMax) {
    throw new StoreError('RECORD_INVALID', `an actor has 1 to ${shortTextMax} bytes, not ${actor.length}`);
  }
  if (!isText(actor, isActorCharacter)) throw unprintable();
}

/** Throws `RECORD_INVALID` for an invalid content type. */
export function checkContentType(contentType: string): void {
  if (contentType.length > shortTextMax) {
    throw new StoreError(
      'RECORD_INVALID',
      `a content type has at most ${shortTextMax} bytes, not ${contentType.length}`,
    );
  }
  if (!isText(contentType, isPrintable)) throw unprintable();
}

function isText(text: string, isAllowed: IsAllowed): boolean {
  for (let index = 0; index < text.length; index++) if (!isAllowed(text.charCodeAt(index))) return false;
  return true;
}

/** Writes a checked text. */
export function writeText(bytes: Uint8Array, offset: number, text: string): void {
  for (let index = 0; index < text.length; index++) bytes[offset + index] = text.charCodeAt(index);
}

/** Throws `RECORD_INVALID` for a character that is not allowed; the caller has checked the bounds. */
export function readText(texts: SharedTexts, bytes: Uint8Array, offset: number, length: number): string {
  const text = texts.read(bytes, offset, length);
  if (text === undefined) throw unprintable();
  return text;
}

function unprintable(): StoreError {
  return new StoreError(
    'RECORD_INVALID',
    'actor and content type must be printable ASCII, the actor without spaces and quotes',
  );
}

/** Printable ASCII only: a line break would inject an HTTP header. */
function isPrintable(code: number): boolean {
  return code >= 0x20 && code <= 0x7e;
}

/** An actor is a part of the quoted ETag, so it has no quotes and no spaces. */
function isActorCharacter(code: number): boolean {
  return isPrintable(code) && code !== 0x20 && code !== 0x22;
}
