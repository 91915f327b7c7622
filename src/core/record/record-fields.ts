/** Validates the fields of a new version. */

import type { Dot } from './dot.ts';
import { StoreError } from '../errors.ts';
import type { History } from './history.ts';
import { wallMsMax } from '../clock/hybrid-logical-clock.ts';
import { checkActor, checkContentType } from './record-text.ts';
import type { PlainWriteTimes } from './tagged-fields.ts';

const encodableKeyBytesMax = 0xffff;

/** A new version before it is encoded. */
export interface VersionFields {
  readonly key: Uint8Array;
  readonly dot: Dot;
  readonly value?: Uint8Array;
  readonly contentType?: string | undefined;
  readonly tombstone?: boolean;
  readonly expiresAtMs?: number | undefined;
  /** The version's ancestors. Only a consensus version has a history. */
  readonly history?: History | undefined;
  /** Only for a version without `history`. */
  readonly writeTimes?: PlainWriteTimes | undefined;
  /** True if the value is the root of a B+tree. Requires `history`. */
  readonly isTree?: boolean | undefined;
  /** True if the value is a transaction's write intent (write-intent.ts). Requires `history`. */
  readonly isIntent?: boolean | undefined;
}

/** Throws `RECORD_INVALID` for invalid fields. */
export function checkVersionFields({ key, dot, contentType, expiresAtMs }: VersionFields): void {
  const { actor, wallMs, counter } = dot;
  if (key.length === 0 || key.length > encodableKeyBytesMax) {
    throw new StoreError('RECORD_INVALID', `a key must be 1 to 65535 bytes long, not ${key.length}`);
  }
  checkActor(actor);
  if (!isInRange(wallMs, wallMsMax) || !isInRange(counter, 0xffff)) {
    throw new StoreError(
      'RECORD_INVALID',
      `timestamp ${wallMs}-${counter} is out of range: the milliseconds must fit in 48 bits and the counter in 16`,
    );
  }
  checkOptionalFields(contentType, expiresAtMs);
}

/** Validates the optional fields that a client may set. */
export function checkOptionalFields(contentType = '', expiresAtMs = 0): void {
  checkContentType(contentType);
  if (!isInRange(expiresAtMs, wallMsMax)) {
    throw new StoreError(
      'RECORD_INVALID',
      `expiry time ${expiresAtMs} must be a whole number of milliseconds that fits in 48 bits`,
    );
  }
}

function isInRange(value: number, max: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= max;
}
