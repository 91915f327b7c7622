/**
 * Keeps a merged hint from reviving a deleted value.
 *
 * A store has one hint per key and target, and the index never lowers its dot. The tombstone floor sees only that dot. If the hint took in
 * a much older value, the floor could pass the value's delete, and the replay would bring the value back. So the floor stays
 * `hintReorderMsMax` below the oldest hint, and a record that is older still is refused. Its coordinator then tries another node.
 *
 * Only the hint of a plain expiry update may carry an older value, because replicas check it when it is replayed (`checkValueNotPurged`).
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { hintReorderMsMax } from '../../core/floor/tombstone-floor.ts';
import { hasSameValueTime, mergeIntoHint } from '../../core/record/expiry-update.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { isCopy, type SiblingState } from '../../core/siblings/sibling-state.ts';

/** Returns the hint to append for a record without siblings. Throws `NOT_READY` if the record is too old for the stored hint. */
export function mergePlainHint(
  stored: StoredRecord | undefined,
  record: StoredRecord,
  checksum: Checksum,
): StoredRecord {
  if (stored === undefined) return record;
  const merged = mergeIntoHint(stored, record, checksum);
  if (isLate(record, stored) && !merged.tombstone && hasSameValueTime(merged, record)) throw lateHintError();
  return merged;
}

/** Throws `NOT_READY` if `state`, the join of a stored hint and a record, has a value that is too old for the stored hint's dot. */
export function checkJoinedHint(
  stored: StoredRecord,
  record: StoredRecord,
  { siblings }: SiblingState,
): void {
  const hasOlderCopy = siblings.some((sibling) => isCopy(sibling) && sibling.dot.wallMs < stored.wallMs);
  if (hasOlderCopy || isLate(record, stored)) throw lateHintError();
}

function isLate(record: StoredRecord, stored: StoredRecord): boolean {
  return record.wallMs < stored.wallMs - hintReorderMsMax;
}

function lateHintError(): StoreError {
  return new StoreError(
    'NOT_READY',
    'this node cannot store the hint until it has delivered its other hint for the key, which would hide the age of a value',
    { retryable: true },
  );
}
