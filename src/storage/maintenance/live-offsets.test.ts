/** The walk through the index finds all live entries, whatever changes meanwhile, and doesn't block the event loop. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createSlotEntry } from '../../../test/support/storage/slot-entry.ts';

import { crc32 } from '../../core/bytes/crc32.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { EntryReader } from '../log/entry-reader.ts';
import { findLiveOffsets } from './live-offsets.ts';
import { LogIndex } from '../index/log-index.ts';
import { testClock } from '../../../test/support/storage/log-store-harness.ts';
import { PartitionIndex } from '../index/partition-index.ts';
import { Segment, SegmentTable } from '../log/segment.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { CpuThrottle } from './cpu-throttle.ts';

interface Fixture {
  readonly index: LogIndex;
  readonly segments: readonly [Segment, Segment, Segment];
}

async function fixture(): Promise<Fixture> {
  const table = new SegmentTable();
  const segmentOf = async (id: number): Promise<Segment> => {
    const name = { firstId: id, lastId: id, generation: 1 };
    const file = await new SimDisk().open('segment', 'create');
    const segment = new Segment({ ...name, batchMark: 7, sequence: 0, file, end: 0 });
    table.add(segment);
    return segment;
  };
  const segments = [await segmentOf(1), await segmentOf(2), await segmentOf(3)] as const;
  const reader = new EntryReader({ checksum: crc32, partitioner: murmur3, onCorruption: () => undefined });
  return { index: new LogIndex({ segments: table, reader, partitions: 4 }), segments };
}

/** Gives a key an entry of ten bytes at a place. */
function location(index: LogIndex, space: string, key: string, segment: Segment, offset: number): void {
  const record = createRecord({ key });
  index.addToKeyCache(index.replicaSpace, record);
  index.applyRecord(index.space(space), record, { segment, offset, length: 10 });
}

const share = (): CpuThrottle => new CpuThrottle({ clock: testClock, signal: new AbortController().signal });

test('live offsets come in order, from the given segments and every space', async () => {
  const { index, segments } = await fixture();
  const [first, second, third] = segments;
  for (const [at, key] of ['d', 'a', 'c', 'b'].entries()) location(index, '', key, first, 100 + 10 * at);
  location(index, 'n2', 'a', first, 40);
  location(index, '', 'e', second, 500);
  const walk = { throttle: share(), clock: testClock };
  const found = await findLiveOffsets(index, [first, third], walk);
  assert.deepEqual([...found.keys()], [first, third]);
  assert.deepEqual([...(found.get(first) ?? [])], [40, 100, 110, 120, 130]);
  assert.deepEqual([...(found.get(third) ?? [])], []);
  assert.equal((await findLiveOffsets(index, [], walk)).size, 0);
});

test('a walk misses no remaining key, whichever keys are added and removed during its pauses [slow]', async () => {
  const { index, segments } = await fixture();
  const [first, second] = segments;
  const count = 4 * storageLimits.compactionScanSlotsPerTick;
  for (let key = 0; key < count; key++) location(index, '', `key ${key}`, first, 10 * key);
  const staying = new Set(Array.from({ length: count }, (_, key) => 10 * key));
  let ticks = 0;
  const clock: Pick<Clock, 'setImmediate'> = {
    setImmediate: (callback) => {
      // Slots before and after the position of the walk disappear, and other slots move.
      for (let change = 0; change < 300; change++) {
        const gone = (ticks * 300 + change) * 7;
        const { key, token } = createRecord({ key: `key ${gone}` });
        const table = index.replicaSpace.table(token);
        const slot = index.find(index.replicaSpace, key, token);
        if (slot >= 0) index.removeSlot(index.replicaSpace, table, slot);
        staying.delete(10 * gone);
        location(index, '', `new ${ticks} ${change}`, second, 10 * change);
      }
      ticks++;
      queueMicrotask(callback);
    },
  };
  const found =
    (await findLiveOffsets(index, [first], { throttle: share(), clock })).get(first) ?? new Uint32Array();
  assert.ok(ticks >= 4, `${ticks} turns`);
  for (const offset of found) staying.delete(offset);
  assert.equal(staying.size, 0, 'all that stayed was found');
  assert.deepEqual(found, Uint32Array.from(found).sort());
});

test('a walk finishes, however many keys share one token', async () => {
  const { index, segments } = await fixture();
  const [first] = segments;
  const table = index.replicaSpace.tables[0];
  assert.ok(table !== undefined);
  const one = createSlotEntry({
    tokenHigh: 5,
    tokenLow: 5,
    wallMs: 5,
    segmentOrdinal: first.ordinal,
    length: 10,
  });
  const count = 2 * storageLimits.compactionScanSlotsPerTick;
  const single = new PartitionIndex({ partitionBits: 2 });
  single.insert(one);
  const slot = single.dump();
  const packed = new Uint32Array(count * slot.length);
  for (let at = 0; at < packed.length; at += slot.length) packed.set(slot, at);
  table.loadSorted(packed, count);
  const found = await findLiveOffsets(index, [first], { throttle: share(), clock: testClock });
  assert.ok((found.get(first)?.length ?? 0) >= count);
});
