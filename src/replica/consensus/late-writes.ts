/**
 * Incorporates a plain write that arrives late, from a hint, into the version on which a Paxos round builds (its base). See
 * core/consensus/late-write.ts, and rule W4 in docs/internals/consensus.md.
 */

import { adoptLateWrite } from '../../core/consensus/late-write.ts';
import type { Checksum } from '../../core/crc32.ts';
import { assert } from '../../core/errors.ts';
import { holdsGroup } from '../../core/groups/group-record.ts';
import { compareTimes } from '../../core/hybrid-logical-clock.ts';
import type { Dot } from '../../core/record/dot.ts';
import { writtenOf } from '../../core/record/history.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import type { Promised } from './paxos-phases.ts';
import type { NamedKey } from './pending-update.ts';

/** Returns `promised` unchanged if the write is superseded. */
export function withLateWrite(promised: Promised, late: StoredRecord, checksum: Checksum): Promised {
  const { newest: base, floorMs, cutoffMs = 0, isUnreadable = false } = promised;
  // The key's record may now hold a key group with the same name. The write is then replayed inside the group (groups/outside-keys.ts).
  if (isUnreadable || (base !== undefined && holdsGroup(base))) return promised;
  const { dot, value, contentType, expiresAtMs, tombstone } = late.version;
  const adopted = adoptLateWrite({ dot, tombstone }, { base, floorMs, cutoffMs });
  if (adopted === undefined) return promised;
  const written = writtenOf({ ...adopted.dot, history: adopted.history });
  assert(
    base === undefined || compareTimes(written, writtenOf(base)) >= 0,
    'the write time of a key never falls',
  );
  const fields = { key: late.key, value, contentType, expiresAtMs, tombstone, ...adopted };
  return { ...promised, newest: encodeRecord(fields, checksum) };
}

/**
 * A tombstone at the eviction cutoff, which a write intent uses as the before image of an absent key (C3). The key's real tombstone may
 * have been evicted, and late writes older than that delete must still lose.
 */
export function tombstoneAtCutoff(
  { source: key }: NamedKey,
  { cutoffMs = 0 }: Promised,
  { actor }: Dot,
  checksum: Checksum,
): StoredRecord | undefined {
  if (cutoffMs === 0) return undefined;
  return encodeRecord({ key, dot: { wallMs: cutoffMs, counter: 0, actor }, tombstone: true }, checksum);
}
