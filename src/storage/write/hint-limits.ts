import { assert, StoreError } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import { entryHeaderBytes } from '../log/segment-format.ts';

export interface HintLimits {
  readonly index: LogIndex;
  readonly hintBytesPerTargetMax: number;
  readonly hintBytesMax: number;
}

/**
 * Throws `HINTS_FULL` if storing this hint would exceed a size limit. Staged hints count towards the limits. The hint that it replaces, of
 * `freedBytes`, does not.
 */
export function checkHintLimits(
  { index, hintBytesPerTargetMax, hintBytesMax }: HintLimits,
  space: KeySpace,
  record: StoredRecord,
  freedBytes: number,
): void {
  assert(space.stagedBytes >= 0, 'staged hints must not release more bytes than they took');
  const addedBytes = entryHeaderBytes + space.nameBytes.length + record.length - freedBytes;
  const targetBytes = space.bytes + space.stagedBytes + addedBytes;
  let totalBytes = addedBytes;
  for (const hints of index.hints.values()) totalBytes += hints.bytes + hints.stagedBytes;
  if (targetBytes > hintBytesPerTargetMax || totalBytes > hintBytesMax) {
    const limit = targetBytes > hintBytesPerTargetMax ? hintBytesPerTargetMax : hintBytesMax;
    throw new StoreError(
      'HINTS_FULL',
      `the limit of ${limit} bytes for hints is reached: hints for ${space.name} would take ${targetBytes} bytes, ` +
        `and all hints together ${totalBytes} bytes. ` +
        'Bring the unreachable node back; anti-entropy then sends it the writes that it missed.',
      { retryable: true },
    );
  }
}
