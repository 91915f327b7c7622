/** Encodes records as a run of consecutive log entries, as a peer would send them. */

import { crc32 } from '../../../src/core/bytes/crc32.ts';
import { buildRun as runWith, type EntryRun } from '../../../src/core/record/entry-run.ts';
import type { StoredRecord } from '../../../src/core/record/record.ts';

export function encodeRun(records: readonly StoredRecord[]): EntryRun {
  return runWith(records, crc32);
}
