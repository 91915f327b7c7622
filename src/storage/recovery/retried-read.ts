/** Reads for recovery, which retries a failed read before it gives up on the bytes. */

import { errorCodeOf } from '../../core/errors.ts';
import type { DiskFile } from '../../ports/disk.ts';
import { storageLimits } from '../storage-limits.ts';

/** Reads a range, which is filled up with zeros past the end of the file; undefined if it is unreadable. */
export async function tryRead(
  file: DiskFile,
  range: { readonly offset: number; readonly length: number },
): Promise<Uint8Array | undefined> {
  const bytes = new Uint8Array(range.length);
  for (let attempt = 1; attempt <= storageLimits.recoveryReadAttemptsMax; attempt++) {
    try {
      await file.read(bytes, range.offset);
      return bytes;
    } catch (error) {
      if (errorCodeOf(error) !== 'DISK_READ_FAILED') throw error;
    }
  }
  return undefined;
}
