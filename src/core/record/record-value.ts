/** Reads properties of a record's value directly from the encoded bytes, so that callers can copy the value without creating a subarray. */

import { readUint32 } from '../bytes/bytes.ts';
import type { StoredRecord } from './record.ts';

/** Length of the value, which is the last field of the record; 0 for a tombstone. */
export function valueByteLength({ source, versionStart }: StoredRecord): number {
  return readUint32(source, versionStart + 4);
}

/** Whether the value has a content type. */
export function hasContentType({ source, versionStart }: StoredRecord): boolean {
  return source[versionStart + 24] !== 0;
}
