/**
 * Removes strays.
 *
 * For each stray, a removal entry is appended to the log, so that a log replay also removes the stray. The removal entry stays in the log
 * while an older segment may hold the stray. Unreadable versions are not removed here; they are repaired from other replicas.
 */

import { keyBytes } from '../../core/record/key-bytes.ts';
import { isBelowFloor } from '../../core/floor/tombstone-floor.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { HashedVersion } from '../../core/merkle/range-hash.ts';
import type { Appender } from './appender.ts';
import type { EntryReader } from '../log/entry-reader.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { TombstoneFloors } from '../floor/tombstone-floors.ts';

export interface DropStraysOptions {
  readonly index: LogIndex;
  readonly entryReader: EntryReader;
  readonly appender: Appender;
  readonly floors: TombstoneFloors;
}

/** See `Store.dropStrays`. */
export async function dropStrays(
  options: DropStraysOptions,
  partition: number,
  strays: readonly HashedVersion[],
): Promise<number> {
  const drops = strays.map(async (stray) => await dropStray(options, partition, stray));
  const results = await Promise.all(drops);
  return results.filter(Boolean).length;
}

async function dropStray(
  { index, entryReader, appender, floors }: DropStraysOptions,
  partition: number,
  stray: HashedVersion,
): Promise<boolean> {
  const { token } = stray;
  const table = index.replicaSpace.table(token);
  const isInPartition = partitionOf(token, floors.partitions) === partition;
  for (let slot = table.find(token); isInPartition && slot >= 0; slot = table.findNext(slot)) {
    const dot = index.dotAt(table, slot);
    const isSameTimestamp = dot.wallMs === stray.wallMs && dot.counter === stray.counter;
    if (!isSameTimestamp || table.checksumAt(slot) !== stray.checksum) continue;
    if (!isBelowFloor({ dot }, floors.partitionFloor(partition))) return false;
    const key = entryReader.readKeySync(index.locationAt(table, slot), 0, token);
    if (key === undefined) return false;
    await appender.drop(index.replicaSpace, { ...keyBytes(key), token, ...dot });
    return true;
  }
  return false;
}
