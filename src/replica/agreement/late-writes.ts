/** Adds the late writes that a round carries to the version from which it starts (core/consensus/late-write.ts). */

import { adoptLateWrite } from '../../core/consensus/late-write.ts';
import type { Checksum } from '../../core/crc32.ts';
import { assert } from '../../core/errors.ts';
import { compareTimes } from '../../core/hybrid-logical-clock.ts';
import { writtenOf } from '../../core/record/history.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { holdsGroup } from '../groups/group-contents.ts';
import type { Grant } from './owner-rounds.ts';

/** Returns the same grant if the write is superseded. */
export function withLateWrite(grant: Grant, late: StoredRecord, checksum: Checksum): Grant {
  const { newest: base, floorMs, cutoffMs = 0, isUnreadable = false } = grant;
  // A key may have the name of the group that it has joined since.
  if (isUnreadable || (base !== undefined && holdsGroup(base))) return grant;
  const { dot, value, contentType, expiresAtMs, tombstone } = late.version;
  // The tombstone for an absent key may be from before its proposer knew the cutoff.
  if (base?.tombstone === true && dot.wallMs <= cutoffMs) return grant;
  const adopted = adoptLateWrite({ dot, tombstone }, { base, floorMs, cutoffMs });
  if (adopted === undefined) return grant;
  const written = writtenOf({ ...adopted.dot, history: adopted.history });
  assert(
    base === undefined || compareTimes(written, writtenOf(base)) >= 0,
    'the write time of a key never falls',
  );
  const fields = { key: late.key, value, contentType, expiresAtMs, tombstone, ...adopted };
  return { ...grant, newest: encodeRecord(fields, checksum) };
}
