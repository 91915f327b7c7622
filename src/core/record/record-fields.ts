/** Checks the fields of a new version. */

import type { Dot } from './dot.ts';
import { StoreError } from '../errors.ts';
import type { History } from './history.ts';
import { wallMsMax } from '../hybrid-logical-clock.ts';
import { checkActor, checkContentType } from './record-text.ts';

const keyBytesFormatMax = 0xffff;

/** A new version before it is encoded. */
export interface VersionFields {
  readonly key: Uint8Array;
  readonly dot: Dot;
  readonly value?: Uint8Array;
  readonly contentType?: string | undefined;
  readonly tombstone?: boolean;
  readonly expiresAtMs?: number | undefined;
  /** Only for a consensus version. */
  readonly history?: History | undefined;
  /** The value is the root of a tree; needs a history. */
  readonly isTree?: boolean | undefined;
  /** The value is a write intent (write-intent.ts); needs a history. */
  readonly isIntent?: boolean | undefined;
}

/** Throws `RECORD_INVALID` for invalid fields. */
export function checkFields({ key, dot, contentType, expiresAtMs }: VersionFields): void {
  const { actor, wallMs, counter } = dot;
  if (key.length === 0 || key.length > keyBytesFormatMax) {
    throw new StoreError('RECORD_INVALID', `key of ${key.length} bytes; allowed are 1 to 65535`);
  }
  checkActor(actor);
  if (!isWithin(wallMs, wallMsMax) || !isWithin(counter, 0xffff)) {
    throw new StoreError(
      'RECORD_INVALID',
      `dot ${wallMs}-${counter} does not fit 48 bits of milliseconds and 16 of counter`,
    );
  }
  checkExtras(contentType, expiresAtMs);
}

/** Checks the optional fields that a writer may set. */
export function checkExtras(contentType = '', expiresAtMs = 0): void {
  checkContentType(contentType);
  if (!isWithin(expiresAtMs, wallMsMax)) {
    throw new StoreError('RECORD_INVALID', `expiry ${expiresAtMs} does not fit 48 bits of milliseconds`);
  }
}

function isWithin(value: number, max: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= max;
}
