/** Reads and writes the string value in a cell. */

import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError, nullReply, type Reply } from '../protocol/reply.ts';

const emptyBytes = new Uint8Array(0);

/** The bytes of the string; empty for a missing key. Throws `WRONGTYPE` for a value that is not a string. */
export function getStringBytes(cell: KeyCell): Uint8Array {
  return cell.as('string')?.bytes ?? emptyBytes;
}

/** The string as a reply; null for a missing key. */
export function stringReply(cell: KeyCell): Reply {
  const value = cell.as('string');
  return value === undefined ? nullReply : { kind: 'bulk', value: value.bytes };
}

/** Replaces the value with a string that has no content type. An `expiresAtMs` of 0 means no expiry. */
export function setString(cell: KeyCell, bytes: Uint8Array = emptyBytes, expiresAtMs = 0): void {
  cell.put({ kind: 'string', bytes, contentType: '' });
  cell.expireAt(expiresAtMs);
}

/** Throws `CommandError` if a string of this length would be too large. Call it before allocating the string. */
export function checkLength(cell: KeyCell, bytes: number): void {
  if (bytes > cell.valueBytesMax) {
    throw new CommandError(
      `ERR string exceeds maximum allowed size (proto-max-bulk-len): ${bytes} of ${cell.valueBytesMax} bytes`,
    );
  }
}
