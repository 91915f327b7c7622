/**
 * Replaces a corrupt version with the records that other replicas hold for its token.
 *
 * The version's index slot stays until the new record is durable, and is then replaced atomically. If no replica holds a record, the slot
 * is simply removed.
 *
 * The removal cannot be written to the log, because the key of the corrupt entry may be unreadable. The removal survives a restart only
 * because the next checkpoint omits the slot. For that reason, an entry is replaced only if it could be read but failed its checksum. After
 * a disk read error the entry may still be intact, and a log replay would then bring it back.
 */

import { isCollectable } from '../../core/floor/tombstone-floor.ts';
import { compareTokens } from '../../core/ring/token.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { HashedVersion } from '../../core/merkle/range-hash.ts';
import type { Appender } from './appender.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { LogReader } from '../read/log-reader.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import type { TombstoneFloors } from '../floor/tombstone-floors.ts';
import type { DamagedVersion } from '../store.ts';

/** See `Store.replaceDamaged`. The caller must write a checkpoint afterwards. */
export async function replaceDamaged(
  parts: {
    readonly index: LogIndex;
    readonly reader: LogReader;
    readonly appender: Appender;
    readonly floors: TombstoneFloors;
  },
  damaged: DamagedVersion,
  records: readonly StoredRecord[],
): Promise<boolean> {
  const { index, reader, appender, floors } = parts;
  const { token } = damaged;
  const table = index.own.table(token);
  const listed = slotOf(table, damaged);
  if (listed < 0 || !(await reader.isCorrupt(index.own, token, index.placeOf(table, listed)))) return false;
  const slot = slotOf(table, damaged);
  if (slot < 0 || index.recoveries !== damaged.recoveries) return false;
  const floorMs = floors.floorFor(token);
  // A tombstone or expired value below the GC watermark reads like an absent key, so it need not be restored.
  const kept = records.filter(
    (record) => compareTokens(record.token, token) === 0 && !isCollectable(record.version, floorMs),
  );
  // Other keys with this token may be intact here. Only the lost key is replaced.
  const missing = kept.filter((record) => index.find(index.own, record.key, token) === slot);
  if (missing.length === 0) {
    index.removeSlot(index.own, table, slot);
    return true;
  }
  const place = index.placeOf(table, slot);
  const supplanted = await Promise.all(missing.map((record) => appender.supplant(record, place)));
  return supplanted.every(Boolean) && slotOf(table, damaged) < 0;
}

/** Finds the index slot of a version. Returns -1 if the version is gone or no longer marked as corrupt. */
function slotOf(table: PartitionIndex, { token, wallMs, counter, checksum }: HashedVersion): number {
  for (let slot = table.find(token); slot >= 0; slot = table.findNext(slot)) {
    const isSame = table.wallMsAt(slot) === wallMs && table.counterAt(slot) === counter;
    if (isSame && table.checksumAt(slot) === checksum && table.isDamagedAt(slot)) return slot;
  }
  return -1;
}
