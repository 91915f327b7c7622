/**
 * `log-bound.json`: a lower bound on the log's sequence, kept outside the log. The end of a segment is proved by the header of the next
 * segment, or by its own doublewrite buffer. If the last segment is deleted or emptied, only this file shows that the log was longer.
 * RocksDB tracks its log files in the manifest for the same reason.
 *
 *   {"format":1,"crc":"<8 hex digits>","state":1234}
 *
 * The bound is raised once for each segment, after the first fsync of its batches. Under durability `always`, that precedes their
 * acknowledgement. Under the other modes, the loss of a segment that was never fsynced looks like a power cut.
 */

import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import {
  CorruptFileError,
  readChecksummed,
  writeChecksummed,
  type ChecksummedFile,
} from '../node-files/checksummed-file.ts';

export const logBoundFile: ChecksummedFile = {
  path: 'log-bound.json',
  format: 1,
  field: 'state',
  bytesMax: 128,
};

/** Reads the bound. It is 0 if the file is missing, corrupt, unreadable or of another format, since the log itself may be whole. */
export async function readLogBound(disk: Disk, observer: Observer): Promise<number> {
  try {
    return Number((await readChecksummed(disk, logBoundFile)) ?? 0);
  } catch (error) {
    if (!(error instanceof CorruptFileError) && errorCodeOf(error) !== 'DISK_READ_FAILED') throw error;
    const fields = { file: logBoundFile.path, error: errorMessageOf(error) };
    const message = `${logBoundFile.path} is corrupt or unreadable, and is written again; check the disk`;
    observer.log('warn', 'log.bound-unreadable', message, fields);
    return 0;
  }
}

/** Durably replaces the bound. The log must be durable up to `sequence`. Rejects with the disk's error. */
export function writeLogBound(disk: Disk, sequence: number): Promise<void> {
  return writeChecksummed(disk, logBoundFile, String(sequence));
}
