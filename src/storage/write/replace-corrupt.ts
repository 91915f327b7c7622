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
import type { CorruptVersion } from '../store.ts';

/** See `Store.replaceCorrupt`. The caller must write a checkpoint afterwards. */
export async function replaceCorrupt(
  dependencies: {
    readonly index: LogIndex;
    readonly reader: LogReader;
    readonly appender: Appender;
    readonly floors: TombstoneFloors;
  },
  version: CorruptVersion,
  records: readonly StoredRecord[],
): Promise<boolean> {
  const { index, reader, appender, floors } = dependencies;
  const { token } = version;
  const table = index.replicaSpace.table(token);
  const initialSlot = findCorruptSlot(table, version);
  if (
    initialSlot < 0 ||
    !(await reader.failsChecksum(index.replicaSpace, token, index.locationAt(table, initialSlot)))
  )
    return false;
  const slot = findCorruptSlot(table, version);
  if (slot < 0 || index.markedIntactCount !== version.markedIntactCount) return false;
  const floorMs = floors.tokenFloor(token);
  // A tombstone or expired value below the floor reads like an absent key, so it need not be restored.
  const candidates = records.filter(
    (record) => compareTokens(record.token, token) === 0 && !isCollectable(record.version, floorMs),
  );
  // Other keys with this token may be intact here. Only the lost key is replaced.
  const replacements = candidates.filter(
    (record) => index.find(index.replicaSpace, record.key, token) === slot,
  );
  if (replacements.length === 0) {
    index.removeSlot(index.replicaSpace, table, slot);
    return true;
  }
  const location = index.locationAt(table, slot);
  const results = await Promise.all(replacements.map((record) => appender.replaceCorrupt(record, location)));
  return results.every(Boolean) && findCorruptSlot(table, version) < 0;
}

/** Finds the index slot of a version. Returns -1 if the version is gone or no longer marked as corrupt. */
function findCorruptSlot(table: PartitionIndex, { token, wallMs, counter, checksum }: HashedVersion): number {
  for (let slot = table.find(token); slot >= 0; slot = table.findNext(slot)) {
    const isSameTimestamp = table.wallMsAt(slot) === wallMs && table.counterAt(slot) === counter;
    if (isSameTimestamp && table.checksumAt(slot) === checksum && table.isCorruptAt(slot)) return slot;
  }
  return -1;
}
